# Example playbook: installs ftagent on the hosts in the group "hypervisors", using prepared files instead of ftctl join.
#
# First prepare the files on the machine that will hold the cluster's CA. Any machine with ftctl will do. Keep the CA's
# directory secret.
#   ftctl cluster init --config cluster/ftagent.toml --name lab --rack none --no-start
#   ftctl ca issue host-e --config cluster/ftagent.toml --address 10.88.0.15 --out files/host-e
#   ftctl ca issue host-e --config cluster/ftagent.toml --address 10.88.0.15 --libvirt --out files/host-e/libvirt
# Repeat the two ftctl ca issue commands for each host, and copy cluster/gossip.key to files/. Encrypt the keys with
# ansible-vault. Save the package as files/ftagent.deb.

# This play removes the hosts that are down. Without it, "serial" would end the whole run at the first of them.
- hosts: hypervisors
  gather_facts: false
  tasks:
    - name: Find the hosts that are reachable
      ansible.builtin.ping:
      tags: always

- hosts: hypervisors
  become: true
  serial: 1
  roles: [ftagent]

# This play comes last, because it needs a leader.
- import_playbook: guests.yml

- name: Check that all hosts have a rack, or none
  ansible.builtin.assert:
    that: ftagent_has_rack | bool or not ftagent_cluster_has_racks | bool
    fail_msg: other hosts have ftagent_rack, so this host needs it too
    quiet: true
- name: Install the hypervisor, which the package only recommends
  ansible.builtin.apt: {name: [libvirt-daemon-system, libvirt-clients, qemu-system-x86, qemu-utils]}
  tags: system
- ansible.builtin.import_tasks: package.yml
  tags: system
# Ansible installs only the initial certificates and keys. After that, ftctl ca install keeps them up to date, so every such
# task needs "force: false". Otherwise it would undo a rotation. "diff: false" keeps the keys out of the output of --diff.
- name: Install the agent's certificates and key
  ansible.builtin.copy: {src: "{{ ftagent_files }}/{{ item }}", dest: "{{ ftagent_etc }}/{{ item }}", owner: "{{ ftagent_owner }}", group: "{{ ftagent_group }}", mode: "0640", force: false}
  loop: [ca.pem, host.pem, host.key]
  diff: false
  notify: restart ftagent
- name: Install the cluster's gossip key
  ansible.builtin.copy: {src: "{{ ftagent_gossip_key }}", dest: "{{ ftagent_etc }}/gossip.key", owner: "{{ ftagent_owner }}", group: "{{ ftagent_group }}", mode: "0640", force: false}
  diff: false
  notify: restart ftagent
- name: Create the certificate directories for libvirt and QEMU
  ansible.builtin.file: {path: "{{ ftagent_pki }}/{{ item }}", state: directory, owner: "{{ ftagent_owner }}", mode: "0755"}
  loop: [CA, libvirt, libvirt/private, qemu]
- name: Install the certificates for libvirt and QEMU
  ansible.builtin.copy: {src: "{{ ftagent_files }}/libvirt/etc/pki/{{ item }}", dest: "{{ ftagent_pki }}/{{ item }}", owner: "{{ ftagent_owner }}", group: "{{ ftagent_owner_group }}", mode: "0644", force: false}
  loop: [CA/cacert.pem, libvirt/servercert.pem, libvirt/clientcert.pem, qemu/ca-cert.pem, qemu/server-cert.pem, qemu/client-cert.pem, qemu/dh-params.pem]
- name: Install libvirt's keys, readable only by root
  ansible.builtin.copy: {src: "{{ ftagent_files }}/libvirt/etc/pki/{{ item }}", dest: "{{ ftagent_pki }}/{{ item }}", owner: "{{ ftagent_owner }}", group: "{{ ftagent_owner_group }}", mode: "0600", force: false}
  loop: [libvirt/private/serverkey.pem, libvirt/private/clientkey.pem]
  diff: false
- name: Install QEMU's keys
  ansible.builtin.copy: {src: "{{ ftagent_files }}/libvirt/etc/pki/{{ item }}", dest: "{{ ftagent_pki }}/{{ item }}", owner: "{{ ftagent_owner }}", group: "{{ ftagent_qemu_group }}", mode: "0640", force: false}
  loop: [qemu/server-key.pem, qemu/client-key.pem]
  diff: false
- name: Write the agent configuration
  ansible.builtin.template:
    src: ftagent.toml.j2
    dest: "{{ ftagent_etc }}/ftagent.toml"
    owner: "{{ ftagent_owner }}"
    group: "{{ ftagent_group }}"
    mode: "0640"
    validate: ftagent validate --config %s
  notify: restart ftagent
- name: Prepare libvirt, so that it accepts TLS connections from the other hosts
  # The command looks at the state of the host, so it also completes a run that has failed.
  ansible.builtin.command: ftctl cluster prepare {{ ansible_check_mode | ternary("--dry-run", "--yes") }}
  register: ftagent_prepared
  check_mode: false
  changed_when: "'To prepare libvirt' in ftagent_prepared.stdout"
  when: not ftagent_package_is_pending | bool
  tags: [system, services]
- ansible.builtin.import_tasks: outdated.yml
  vars: {ftagent_unit: ftagent, ftagent_unit_file: "{{ ftagent_etc }}/ftagent.toml"}
  tags: [system, services]
- name: Enable and start ftagent, which also starts the relay
  ansible.builtin.systemd: {name: ftagent, enabled: true, state: started}
  when: not ftagent_package_is_pending | bool
  tags: system

- name: Install the hypervisor, which the package only recommends
  ansible.builtin.apt: {name: [libvirt-daemon-system, libvirt-clients, qemu-system-x86, qemu-utils]}
- ansible.builtin.import_tasks: package.yml
# Ansible installs only the initial certificates and keys. After that, ftctl ca install keeps them up to date.
- name: Install the agent's certificates and key
  ansible.builtin.copy: {src: "{{ ftagent_files }}/{{ item }}", dest: "/etc/ftagent/{{ item }}", owner: root, group: ftagent, mode: "0640", force: false}
  loop: [ca.pem, host.pem, host.key]
  notify: restart ftagent
- name: Install the cluster's gossip key
  ansible.builtin.copy: {src: files/gossip.key, dest: /etc/ftagent/gossip.key, owner: root, group: ftagent, mode: "0640"}
  notify: restart ftagent
- name: Create the certificate directories for libvirt and QEMU
  ansible.builtin.file: {path: "/etc/pki/{{ item }}", state: directory, owner: root, mode: "0755"}
  loop: [CA, libvirt, libvirt/private, qemu]
- name: Install the certificates for libvirt and QEMU
  ansible.builtin.copy: {src: "{{ ftagent_files }}/libvirt/etc/pki/{{ item }}", dest: "/etc/pki/{{ item }}", owner: root, group: root, mode: "0644", force: false}
  loop: [CA/cacert.pem, libvirt/servercert.pem, libvirt/clientcert.pem, qemu/ca-cert.pem, qemu/server-cert.pem, qemu/client-cert.pem, qemu/dh-params.pem]
  register: libvirt_pki
- name: Install libvirt's keys, readable only by root
  ansible.builtin.copy: {src: "{{ ftagent_files }}/libvirt/etc/pki/{{ item }}", dest: "/etc/pki/{{ item }}", owner: root, group: root, mode: "0600", force: false}
  loop: [libvirt/private/serverkey.pem, libvirt/private/clientkey.pem]
- name: Install QEMU's keys
  ansible.builtin.copy: {src: "{{ ftagent_files }}/libvirt/etc/pki/{{ item }}", dest: "/etc/pki/{{ item }}", owner: root, group: "{{ ftagent_qemu_group }}", mode: "0640", force: false}
  loop: [qemu/server-key.pem, qemu/client-key.pem]
- name: Write the agent configuration
  ansible.builtin.template:
    src: ftagent.toml.j2
    dest: /etc/ftagent/ftagent.toml
    owner: root
    group: ftagent
    mode: "0640"
    validate: ftagent validate --config %s
  notify: restart ftagent
- name: Make libvirt accept TLS connections from the other hosts
  # Stop the sockets first. Otherwise a running agent would start libvirt again through socket activation.
  # With modular daemons, as on RHEL, use the commands for virtproxyd from install.md instead.
  ansible.builtin.shell: systemctl stop 'libvirtd*.socket' && systemctl stop libvirtd.service && systemctl enable --now libvirtd-tls.socket
  when: libvirt_pki.changed
- name: Enable and start ftagent, which also starts the relay
  ansible.builtin.systemd: {name: ftagent, enabled: true, state: started}

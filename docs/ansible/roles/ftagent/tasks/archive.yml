- ansible.builtin.import_tasks: package.yml
  tags: system
- name: Install the QEMU tools
  ansible.builtin.apt: {name: qemu-utils}
  tags: system
- name: Create the configuration directory
  ansible.builtin.file: {path: "{{ ftagent_archive_etc }}", state: directory, mode: "0700"}
# Write the settings before the invitation, so that the service never runs with the default retention.
- name: Write the archive configuration
  ansible.builtin.template: {src: archive.toml.j2, dest: "{{ ftagent_archive_etc }}/archive.toml", mode: "0600", validate: ftagent validate --config %s}
  notify: restart ftagent-archive
- name: Copy the invitation
  ansible.builtin.copy: {src: "{{ ftagent_invitation }}", dest: "{{ ftagent_archive_etc }}/last.invitation", mode: "0600"}
  diff: false
  register: archive_invitation
- name: Join the cluster and start the service
  when: archive_invitation.changed
  block:
    - ansible.builtin.command:
        argv: [ftctl, archive, join, "{{ ftagent_archive_etc }}/last.invitation", --config, "{{ ftagent_archive_etc }}/archive.toml", --yes]
  rescue:
    - name: Remove the invitation so that the next run tries again
      ansible.builtin.file: {path: "{{ ftagent_archive_etc }}/last.invitation", state: absent}
    - ansible.builtin.fail: {msg: the archive could not join the cluster}
- ansible.builtin.import_tasks: outdated.yml
  vars: {ftagent_unit: ftagent-archive, ftagent_unit_file: "{{ ftagent_archive_etc }}/archive.toml"}
  tags: [system, services]

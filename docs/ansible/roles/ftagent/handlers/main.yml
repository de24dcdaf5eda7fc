- name: restart ftagent
  ansible.builtin.systemd: {name: ftagent, state: restarted}
  when:
    - not ftagent_package_is_pending | bool
    - "'system' not in ansible_skip_tags" # Tags do not apply to handlers.
- name: restart ftagent-archive
  ansible.builtin.command: systemctl try-restart ftagent-archive
  when: "'system' not in ansible_skip_tags"

- name: restart ftagent
  ansible.builtin.systemd: {name: ftagent, state: restarted}
  when:
    - not ftagent_package_is_pending | bool
    - "'system' not in ansible_skip_tags" # Tags do not apply to handlers.

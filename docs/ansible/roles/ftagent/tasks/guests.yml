- name: Apply the configuration of the cluster
  when: ftagent_sections.values() | select | list | length > 0
  block:
    - name: Find the agents that respond
      ansible.builtin.command: {argv: "{{ ftagent_ftctl + ['leader'] }}"}
      register: ftagent_probe
      check_mode: false
      changed_when: false
      failed_when: false
      ignore_unreachable: true
    - name: Apply the cluster's settings, standing rules and protected guests
      ftagent_apply:
        ftctl: "{{ ftagent_ftctl }}"
        sections: "{{ ftagent_sections }}"
        wait: "{{ ftagent_wait }}"
      vars:
        # If no agent responds yet, the module waits on a reachable host. If no host is reachable, the task fails.
        reachable: "{{ ansible_play_batch | map('extract', hostvars) | selectattr('ftagent_probe.rc', 'defined') | map(attribute='inventory_hostname') | list }}"
        responding: "{{ reachable | map('extract', hostvars) | selectattr('ftagent_probe.rc', 'eq', 0) | map(attribute='inventory_hostname') | list }}"
      when: inventory_hostname == (responding + reachable + ansible_play_batch) | first

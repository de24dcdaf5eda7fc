# Finds out whether the service ftagent_unit was started before ftagent_unit_file was written. Unlike the result of the task that
# writes the file, this is still known after a run that has failed in between.
- name: Compare the start of the service with its configuration
  ansible.builtin.shell: |
    systemctl is-active --quiet {{ ftagent_unit }} || exit 0
    started=$(TZ=UTC systemctl show --property ExecMainStartTimestamp --value {{ ftagent_unit }})
    [ "$(stat -c %Y {{ ftagent_unit_file | quote }})" -le "$(date -d "$started" +%s)" ] || echo outdated
  register: ftagent_unit_state
  check_mode: false
  changed_when: ftagent_unit_state.stdout == "outdated"
  notify: restart {{ ftagent_unit }}

- name: Apply the cluster's settings, standing rules and protected guests
  ftagent_apply:
    ftctl: "{{ ftagent_ftctl }}"
    settings: "{{ ftagent_cluster_settings }}"
    rules: "{{ ftagent_rules }}"
    exemptions: "{{ ftagent_exemptions }}"
    guests: "{{ ftagent_guests }}"
    wait: "{{ ftagent_wait }}"
  when: (ftagent_cluster_settings | list + ftagent_rules + ftagent_exemptions + ftagent_guests) | length > 0

# The settings that every host's ftagent.toml has, unless ftagent_settings overrides them.
ftagent_base_settings:
  host.name: "{{ inventory_hostname | string }}"
  host.labels.rack: "{{ ftagent_rack | default('') | string }}"
  cluster.join: "{{ ftagent_join | default([], true) }}"
  cluster.voters: "{{ ftagent_voters or [] }}"
  gossip.advertise: "{{ ftagent_address }}:7946"
  gossip.key_file: "{{ ftagent_etc }}/gossip.key"
  tls.ca: "{{ ftagent_etc }}/ca.pem"
  tls.cert: "{{ ftagent_etc }}/host.pem"
  tls.key: "{{ ftagent_etc }}/host.key"

# Without racks, each host is its own fault domain.
ftagent_rackless_settings: {host.labels.rack: null, policy.separation: host}
ftagent_has_rack: "{{ ftagent_rack | default(none) not in [none, ''] }}"
ftagent_cluster_has_racks: >-
  {{ groups.hypervisors | default([]) | map('extract', hostvars) | selectattr('ftagent_rack', 'defined')
     | map(attribute='ftagent_rack') | reject('in', [none, '']) | list | length > 0 }}

# The file for ftctl apply. A variable whose entries are all commented out is null, and counts as empty.
ftagent_sections:
  settings: "{{ ftagent_cluster_settings | default({}, true) }}"
  rules: "{{ ftagent_rules | default([], true) }}"
  exemptions: "{{ ftagent_exemptions | default([], true) }}"
  guests: "{{ ftagent_guests | default([], true) }}"
  groups: "{{ ftagent_groups | default([], true) }}"
  pairs: "{{ ftagent_pairs | default([], true) }}"

# With --check, a new package is not installed, so its files and its service may not exist.
ftagent_package_is_pending: "{{ ansible_check_mode and ftagent_package_copy.changed | default(false) }}"

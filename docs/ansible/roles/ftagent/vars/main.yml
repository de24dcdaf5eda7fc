# The settings that every host's ftagent.toml has, unless ftagent_settings overrides them.
ftagent_base_settings:
  host.name: "{{ inventory_hostname | string }}"
  host.labels.rack: "{{ ftagent_rack | string }}"
  cluster.join: "{{ ftagent_join }}"
  cluster.voters: "{{ ftagent_voters }}"
  gossip.advertise: "{{ ftagent_address }}:7946"
  gossip.key_file: "{{ ftagent_etc }}/gossip.key"
  tls.ca: "{{ ftagent_etc }}/ca.pem"
  tls.cert: "{{ ftagent_etc }}/host.pem"
  tls.key: "{{ ftagent_etc }}/host.key"

# With --check, a new package is not installed, so its files and its service may not exist.
ftagent_package_is_pending: "{{ ansible_check_mode and ftagent_package_copy.changed | default(false) }}"

ftagent_files: "files/{{ inventory_hostname }}"
ftagent_join: []
ftagent_new_defaults: true # sets policy.reserve and protect.keep_stale as for a new cluster; use false while hosts run version 0.6, or may be rolled back to it
ftagent_qemu_group: libvirt-qemu # on RHEL and Fedora: qemu

# Removing an entry from these lists does not change the cluster. Use ftctl unprotect or ftctl rule remove instead.
ftagent_guests: [] # each entry needs name; optional keys: replicas, priority and kind (default: mirror)
ftagent_rules: [] # each entry needs pattern; optional keys: replicas, priority and delay
ftagent_ftctl: [ftctl] # the ftctl command, including any global flags

ftagent_archive: {} # the settings for archive.toml; the key guest is a list of tables
ftagent_archive_etc: /etc/ftagent-archive
ftagent_invitation: "files/{{ inventory_hostname }}.invitation"

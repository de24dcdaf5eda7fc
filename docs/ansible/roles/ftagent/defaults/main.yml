ftagent_files: "files/{{ inventory_hostname }}"
ftagent_gossip_key: files/gossip.key # used only for a host that has no key yet
ftagent_join: []
ftagent_qemu_group: libvirt-qemu # on RHEL and Fedora: qemu

# Any settings for the host's ftagent.toml, with dotted or nested names. They override those in vars/main.yml. A list of tables,
# such as notify or fence, is a list of mappings. The agent is restarted if the file changes.
ftagent_settings: {}

# These six variables are the sections of the file for ftctl apply. Removing an entry does not change the cluster.
# To remove a setting, a rule, a guest's protection, a group or a pair, give it "state: absent".
ftagent_cluster_settings: {} # settings for the whole cluster, which override the hosts' files and need no restart
ftagent_rules: [] # each entry needs pattern
ftagent_exemptions: [] # names of unprotected guests, or patterns, that no rule may protect
ftagent_guests: [] # each entry needs name
ftagent_groups: [] # each entry needs name and members
ftagent_pairs: [] # each entry needs name, primary and secondary
ftagent_wait: true # whether the play waits until new replicas are complete
ftagent_ftctl: [ftctl] # the ftctl command, including any global flags

ftagent_archive: {} # the settings for archive.toml; the key guest is a list of tables
ftagent_archive_etc: /etc/ftagent-archive
ftagent_invitation: "files/{{ inventory_hostname }}.invitation"

# The locations and owners that the packages use.
ftagent_etc: /etc/ftagent
ftagent_pki: /etc/pki
ftagent_owner: root
ftagent_owner_group: root
ftagent_group: ftagent

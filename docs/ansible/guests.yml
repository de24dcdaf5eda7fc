# Applies ftagent_cluster_settings, ftagent_rules, ftagent_exemptions, ftagent_guests, ftagent_groups and ftagent_pairs with
# ftctl apply. That runs on the first host whose agent responds, and applies to the whole cluster.
- hosts: hypervisors
  become: true
  gather_facts: false
  tasks:
    - ansible.builtin.import_role: {name: ftagent, tasks_from: guests}

# Applies ftagent_cluster_settings, ftagent_rules, ftagent_exemptions and ftagent_guests with ftctl apply. The task runs on one
# host and applies to the whole cluster.
- hosts: hypervisors
  become: true
  gather_facts: false
  tasks:
    - ansible.builtin.import_role: {name: ftagent, tasks_from: guests}
      run_once: true

hypervisors:
  vars:
    ftagent_package: files/ftagent.deb
    ftagent_voters: [host-a, host-c, host-e]
    ftagent_join: ["10.88.0.11:7946", "10.88.0.13:7946", "10.88.0.15:7946"]
    ftagent_cluster_settings:
      protect.warn_unprotected: true
    ftagent_guests:
      - {name: shop, replicas: 2, priority: 10}
    ftagent_rules:
      - {pattern: "web-*"}
  hosts:
    host-a: {ftagent_address: 10.88.0.11, ftagent_rack: r1}
    host-b: {ftagent_address: 10.88.0.12, ftagent_rack: r1}
    host-c: {ftagent_address: 10.88.0.13, ftagent_rack: r2}
    host-d: {ftagent_address: 10.88.0.14, ftagent_rack: r2}
    host-e: {ftagent_address: 10.88.0.15, ftagent_rack: r3}
    host-f: {ftagent_address: 10.88.0.16, ftagent_rack: r3}
archives:
  hosts:
    far:
      ftagent_package: files/ftagent.deb
      ftagent_archive:
        directory: /srv/points
        keep_monthly: 24
        guest:
          - {pattern: "db-*", every: 5m, skip_disks: [vdb]}

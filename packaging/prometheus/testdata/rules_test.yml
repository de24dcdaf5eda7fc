# Input for "promtool test rules". Checks that each alert fires when it should, and resolves afterwards.
rule_files: [../ftagent.rules.yml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster raises no alerts
    interval: 1m
    input_series:
      - {series: 'ftagent_leads{instance="a"}', values: '1x60'}
      - {series: 'ftagent_leads{instance="b"}', values: '0x60'}
      - {series: 'ftagent_host_state{host="b",state="alive"}', values: '1x60'}
      - {series: 'ftagent_pair_status{pair="vm-1",status="compliant"}', values: '1x60'}
      - {series: 'ftagent_pair_exposed{pair="vm-1"}', values: '0x60'}
      - {series: 'ftagent_pair_suspended{pair="vm-1"}', values: '0x60'}
      - {series: 'ftagent_pair_status{pair="vm-2",status="unprotected"}', values: '1x60'} # during its backup
      - {series: 'ftagent_pair_suspended{pair="vm-2"}', values: '1x60'}
      - {series: 'ftagent_pair_status{pair="vm-3",status="unknown"}', values: '1x60'} # operators have stopped these guests
      - {series: 'ftagent_pair_off{pair="vm-3"}', values: '1x60'}
      - {series: 'ftagent_pair_status{pair="vm-4",status="unprotected"}', values: '1x60'}
      - {series: 'ftagent_pair_off{pair="vm-4"}', values: '1x60'}
      - {series: 'ftagent_pair_lost{pair="vm-5",half="both"}', values: '1x60'}
      - {series: 'ftagent_pair_off{pair="vm-5"}', values: '1x60'}
      - {series: 'ftagent_pair_exposed{pair="vm-6"}', values: '1x60'}
      - {series: 'ftagent_pair_off{pair="vm-6"}', values: '1x60'}
      - {series: 'ftagent_group_status{group="db",status="compliant"}', values: '1x60'}
      - {series: 'ftagent_fault_domain_expendable{fault_domain="rack=fd1"}', values: '1x60'}
      - {series: 'ftagent_plan_held', values: '0x60'}
      - {series: 'ftagent_certificate_expiry_timestamp_seconds{instance="a",certificate="host"}', values: '9999999999x60'}
    alert_rule_test: 
      - {eval_time: 60m, alertname: FtagentNoLeader}
      - {eval_time: 60m, alertname: FtagentHostDead}
      - {eval_time: 60m, alertname: FtagentPairUnprotected}
      - {eval_time: 60m, alertname: FtagentPairLost}
      - {eval_time: 60m, alertname: FtagentPairConflict}
      - {eval_time: 60m, alertname: FtagentPairExposed}
      - {eval_time: 60m, alertname: FtagentGroupLost}
      - {eval_time: 60m, alertname: FtagentPairsNotCompliant}
      - {eval_time: 60m, alertname: FtagentNPlusOneLost}
      - {eval_time: 60m, alertname: FtagentPlanHeld}
      - {eval_time: 60m, alertname: FtagentAlarm}
      - {eval_time: 60m, alertname: FtagentCertificateEnds}

  - name: each alert fires and resolves
    interval: 1m
    input_series:
      - {series: 'ftagent_leads{cluster="c1",instance="a"}', values: '0x20 1x60'}
      - {series: 'ftagent_leads{cluster="c2",instance="z"}', values: '1x80'} # the leader of another cluster does not count for this one
      - {series: 'ftagent_host_state{host="b",state="dead"}', values: '1x30 stale'}
      - {series: 'ftagent_pair_status{pair="vm-1",status="unprotected"}', values: '1x30 stale'}
      - {series: 'ftagent_pair_suspended{pair="vm-1"}', values: '0x30 stale'}
      - {series: 'ftagent_pair_off{pair="vm-1"}', values: '0x30 stale'}
      - {series: 'ftagent_pair_status{pair="vm-2",status="non-compliant"}', values: '1x20 stale'}
      - {series: 'ftagent_pair_status{pair="vm-3",status="unknown"}', values: '1x20 stale'}
      - {series: 'ftagent_pair_lost{pair="vm-3",half="secondary"}', values: '1x20 stale'}
      - {series: 'ftagent_pair_status{pair="vm-4",status="unknown"}', values: '1x20 stale'}
      - {series: 'ftagent_pair_lost{pair="vm-4",half="both"}', values: '1x20 stale'}
      - {series: 'ftagent_pair_status{pair="vm-5",status="conflict"}', values: '1x20 stale'}
      - {series: 'ftagent_pair_exposed{pair="vm-6"}', values: '1x20 0x60'}
      - {series: 'ftagent_group_status{group="db",status="unprotected"}', values: '1x20 stale'}
      - {series: 'ftagent_fault_domain_expendable{fault_domain="rack=fd1"}', values: '0x30 1x60'}
      - {series: 'ftagent_plan_held', values: '1x30 0x60'}
      - {series: 'ftagent_alarms{code="voters"}', values: '1x30 stale'}
      - {series: 'ftagent_certificate_expiry_timestamp_seconds{cluster="c1",instance="a",certificate="host"}', values: '864000x70 9999999999x10'}
    alert_rule_test:
      - eval_time: 5m
        alertname: FtagentNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster: c1}
            exp_annotations:
              summary: No leader in cluster c1
              description: Guests keep running, but they cannot be moved or failed over. Run ftctl doctor to see which voters are down.
      - eval_time: 5m
        alertname: FtagentHostDead
        exp_alerts:
          - exp_labels: {severity: warning, host: b}
            exp_annotations:
              summary: Host b is dead
              description: Run ftctl status to list the affected guests, and ftctl failover --all to start those that can run on other hosts. If the host is permanently lost, run ftctl forget b.
      - {eval_time: 4m, alertname: FtagentPairUnprotected} # a move may leave a pair unprotected for a moment
      - eval_time: 6m
        alertname: FtagentPairUnprotected
        exp_alerts:
          - exp_labels: {severity: critical, pair: vm-1}
            exp_annotations:
              summary: Guest vm-1 has no replica
              description: If the guest's host fails, the guest stops. Run ftctl explain vm-1 to see why no host can take a replica.
      - eval_time: 2m
        alertname: FtagentPairLost
        exp_alerts:
          - exp_labels: {severity: critical, pair: vm-4}
            exp_annotations:
              summary: Guest vm-4 and its replica are both lost
              description: No host reports the guest or its replica, so the guest is down. Run ftctl status to see which hosts must come back online.
      - eval_time: 2m
        alertname: FtagentPairConflict
        exp_alerts:
          - exp_labels: {severity: critical, pair: vm-5}
            exp_annotations:
              summary: Guest vm-5 is in conflict
              description: The guest may be running on two hosts, or two guests claim the same role. ftagent takes no action on this guest. Run ftctl status to see how to resolve the conflict.
      - eval_time: 2m
        alertname: FtagentGroupLost
        exp_alerts:
          - exp_labels: {severity: critical, group: db}
            exp_annotations:
              summary: Group db has too few running members
              description: The group's service is probably down. Run ftctl status to see which members are missing.
      - eval_time: 16m
        alertname: FtagentPairExposed
        exp_alerts:
          - exp_labels: {severity: warning, pair: vm-6}
            exp_annotations:
              summary: Guest vm-6 is currently not protected
              description: The replica is not ready for a failover, for example because disks are still being copied. Run ftctl status vm-6 to see the cause.
      - eval_time: 16m
        alertname: FtagentPairsNotCompliant
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "Guests that are not compliant: 2"
              description: A guest and its replica share a fault domain, or one of them is not reported as running. Run ftctl status to see the cause, and ftctl rebalance --dry-run to see the moves that would fix it.
      - eval_time: 16m
        alertname: FtagentNPlusOneLost
        exp_alerts:
          - exp_labels: {severity: warning, fault_domain: rack=fd1}
            exp_annotations:
              summary: The cluster cannot tolerate the loss of rack=fd1
              description: If this fault domain failed, guests would stop or be left without a replica. Run ftctl drill rack=fd1 to list these guests and the missing capacity.
      - eval_time: 16m
        alertname: FtagentPlanHeld
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A plan has been on hold for 15 minutes
              description: The plan's moves are blocked by an operator's pause, by lost hosts or by a host that is not responding. Run ftctl plan show to see the cause.
      - eval_time: 16m
        alertname: FtagentAlarm
        exp_alerts:
          - exp_labels: {severity: warning, code: voters}
            exp_annotations:
              summary: "ftctl status reports an alarm: voters"
              description: Run ftctl status for details. The section "Alarms" in troubleshooting.md explains what to do.
      - eval_time: 65m
        alertname: FtagentCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, cluster: c1, instance: a, certificate: host}
            exp_annotations:
              summary: The certificate of a (host) expires in 9d 22h 55m 0s
              description: Once the certificate has expired, migrations and new replicas to and from this host fail. Run ftctl ca renew on the host that has the CA; see "Certificates and keys" in access.md.
      - {eval_time: 80m, alertname: FtagentNoLeader}
      - {eval_time: 80m, alertname: FtagentHostDead}
      - {eval_time: 80m, alertname: FtagentPairUnprotected}
      - {eval_time: 80m, alertname: FtagentPairLost}
      - {eval_time: 80m, alertname: FtagentPairConflict}
      - {eval_time: 80m, alertname: FtagentPairExposed}
      - {eval_time: 80m, alertname: FtagentGroupLost}
      - {eval_time: 80m, alertname: FtagentPairsNotCompliant}
      - {eval_time: 80m, alertname: FtagentNPlusOneLost}
      - {eval_time: 80m, alertname: FtagentPlanHeld}
      - {eval_time: 80m, alertname: FtagentAlarm}
      - {eval_time: 80m, alertname: FtagentCertificateEnds}

  - name: the relay is down, and then blocks writes
    interval: 1m
    input_series:
      - {series: 'ftagent_relay_up{instance="a"}', values: 1 0 0 0 1 1 1}
      - {series: 'ftagent_relay_waiting_seconds{instance="a",pair="db"}', values: 0 _ _ _ 9 69 0}
    alert_rule_test:
      - eval_time: 3m
        alertname: FtagentRelayDown
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: The relay on a is not responding
              description: The writes of this host's mirrored guests are blocked. Run systemctl status ftagent-relay on the host.
      - {eval_time: 4m, alertname: FtagentRelayDown}
      - {eval_time: 4m, alertname: FtagentWritesHeld}
      - eval_time: 5m
        alertname: FtagentWritesHeld
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, pair: db}
            exp_annotations:
              summary: The writes of db are waiting for a lost replica
              description: The replica could not be marked as outdated, for example because the cluster has no leader. To let the guest continue without the replica, run ftctl standalone on the guest's host. The command explains the risk.

  - name: no agent answers at all
    interval: 1m
    alert_rule_test:
      - eval_time: 5m
        alertname: FtagentNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No leader
              description: Guests keep running, but they cannot be moved or failed over. Run ftctl doctor to see which voters are down.

  - name: only a protected guest that is down is critical
    interval: 1m
    input_series:
      - {series: 'ftagent_guest_status{guest="web",state="down",protection="degraded"}', values: '1x10 stale'}
      - {series: 'ftagent_guest_status{guest="build",state="down",protection="none"}', values: '1x30'}
      - {series: 'ftagent_guest_status{guest="mail",state="off",protection="protected"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 5m
        alertname: FtagentGuestDown
        exp_alerts:
          - exp_labels: {guest: web, severity: critical}
            exp_annotations:
              summary: Guest web is down
              description: This protected guest should be in service but is not. Run ftctl status to see the cause and the command that fixes it.
      - {eval_time: 20m, alertname: FtagentGuestDown}

  - name: stopped guests, and guests of standing rules
    interval: 1m
    input_series:
      - {series: 'ftagent_stopped_guest_copies{pair="vm-0"}', values: '2x40'}
      - {series: 'ftagent_stopped_guest_copies_wanted{pair="vm-0"}', values: '2x40'}
      - {series: 'ftagent_stopped_guest_copies{pair="vm-1"}', values: '1x40'}
      - {series: 'ftagent_stopped_guest_copies_wanted{pair="vm-1"}', values: '2x40'}
      - {series: 'ftagent_pair_status{pair="vm-2",status="unprotected"}', values: '1x370'}
      - {series: 'ftagent_rule_first_copy{pair="vm-2"}', values: '1x370'}
      - {series: 'ftagent_pair_status{pair="vm-3",status="unprotected"}', values: '1x40'}
      - {series: 'ftagent_first_copy{pair="vm-3"}', values: '1x40'}
      - {series: 'ftagent_rule_guests{stage="refused"}', values: '1x40'}
    alert_rule_test:
      - eval_time: 31m
        alertname: FtagentStoppedGuestLacksCopy
        exp_alerts:
          - exp_labels: {severity: warning, pair: vm-1}
            exp_annotations:
              summary: Guest vm-1 is shut off and is missing a copy of its data
              description: Run ftctl status vm-1 to see which hosts have the guest's data.
      - eval_time: 31m
        alertname: FtagentRuleCannotProtect
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A guest matches a standing rule but cannot be protected
              description: Run ftctl rule list to see the cause.
      - eval_time: 31m
        alertname: FtagentPairUnprotected
      - eval_time: 361m
        alertname: FtagentFirstCopyLasts
        exp_alerts:
          - exp_labels: {severity: warning, pair: vm-2}
            exp_annotations:
              summary: Guest vm-2 does not have its first replica yet
              description: Run ftctl status vm-2 to see the progress of the initial copy.

  - name: a guest with some of its replicas
    interval: 1m
    input_series:
      - {series: 'ftagent_pair_replicas_wanted{pair="vm-0"}', values: '2x40'}
      - {series: 'ftagent_pair_replicas_in_sync{pair="vm-0"}', values: '0x40'}
      - {series: 'ftagent_pair_replicas_wanted{pair="vm-1"}', values: '2x40'}
      - {series: 'ftagent_pair_replicas_in_sync{pair="vm-1"}', values: '1x40'}
      - {series: 'ftagent_pair_replicas_wanted{pair="vm-2"}', values: '2x40'}
      - {series: 'ftagent_pair_replicas_in_sync{pair="vm-2"}', values: '2x40'}
    alert_rule_test:
      - eval_time: 31m
        alertname: FtagentReplicaMissing
        exp_alerts:
          - exp_labels: {severity: warning, pair: vm-1}
            exp_annotations:
              summary: Guest vm-1 is missing a replica
              description: Another replica still protects the guest. Run ftctl status vm-1 to see what the missing replica is waiting for.

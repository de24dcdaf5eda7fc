# ftagent alerting rules for Prometheus 2.42 or newer. List this file under rule_files. The label "cluster" comes from
# "ftctl hosts -o prometheus-sd". Without this label, all hosts are treated as one cluster. The documents that the alerts
# refer to are in /usr/share/doc/ftagent.
groups:
  - name: ftagent
    rules:
      - alert: FtagentNoLeader
        expr: max by (cluster) (ftagent_leads) == 0 or absent(ftagent_leads)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No leader{{ with $labels.cluster }} in cluster {{ . }}{{ end }}
          description: Guests keep running, but they cannot be moved or failed over. Run ftctl doctor to see which voters are down.

      - alert: FtagentHostDead
        expr: max by (cluster, host) (ftagent_host_state{state="dead"}) == 1
        for: 1m
        keep_firing_for: 2m # a new leader needs a few seconds before it reports metrics
        labels: {severity: warning} # a protected guest that it leaves down or without a replica has a critical alert of its own
        annotations:
          summary: Host {{ $labels.host }} is dead
          description: Run ftctl status to list the affected guests, and ftctl failover --all to start those that can run on other hosts. If the host is permanently lost, run ftctl forget {{ $labels.host }}.

      - alert: FtagentGuestDown
        expr: max by (cluster, guest) (ftagent_guest_status{state="down",protection!="none"}) == 1
        for: 1m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: Guest {{ $labels.guest }} is down
          description: This protected guest should be in service but is not. Run ftctl status to see the cause and the command that fixes it.

      - alert: FtagentPairLost
        expr: |
          max by (cluster, pair) (ftagent_pair_lost{half="both"}) == 1
          unless on (cluster, pair) ftagent_pair_off == 1
        for: 1m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: Guest {{ $labels.pair }} and its replica are both lost
          description: No host reports the guest or its replica, so the guest is down. Run ftctl status to see which hosts must come back online.

      - alert: FtagentPairConflict
        expr: max by (cluster, pair) (ftagent_pair_status{status="conflict"}) == 1
        for: 1m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: Guest {{ $labels.pair }} is in conflict
          description: The guest may be running on two hosts, or two guests claim the same role. ftagent takes no action on this guest. Run ftctl status to see how to resolve the conflict.

      - alert: FtagentPairUnprotected
        expr: |
          max by (cluster, pair) (ftagent_pair_status{status="unprotected"}) == 1
          unless on (cluster, pair) max by (cluster, pair) (ftagent_pair_suspended) == 1
          unless on (cluster, pair) ftagent_pair_off == 1
          unless on (cluster, pair) ftagent_first_copy == 1
          unless on (cluster, pair) ftagent_rule_first_copy == 1
        for: 5m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: Guest {{ $labels.pair }} has no replica
          description: If the guest's host fails, the guest stops. Run ftctl explain {{ $labels.pair }} to see why no host can take a replica.

      - alert: FtagentPairExposed
        expr: |
          max by (cluster, pair) (ftagent_pair_exposed) == 1
          unless on (cluster, pair) ftagent_pair_off == 1
        for: 15m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: Guest {{ $labels.pair }} is currently not protected
          description: The replica is not ready for a failover, for example because disks are still being copied. Run ftctl status {{ $labels.pair }} to see the cause.

      - alert: FtagentReplicaMissing
        expr: |
          (max by (cluster, pair) (ftagent_pair_replicas_in_sync) > 0)
          < max by (cluster, pair) (ftagent_pair_replicas_wanted)
        for: 30m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: Guest {{ $labels.pair }} is missing a replica
          description: Another replica still protects the guest. Run ftctl status {{ $labels.pair }} to see what the missing replica is waiting for.

      - alert: FtagentStoppedGuestLacksCopy
        expr: |
          max by (cluster, pair) (ftagent_stopped_guest_copies)
          < max by (cluster, pair) (ftagent_stopped_guest_copies_wanted)
        for: 30m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: Guest {{ $labels.pair }} is shut off and is missing a copy of its data
          description: Run ftctl status {{ $labels.pair }} to see which hosts have the guest's data.

      - alert: FtagentFirstCopyLasts
        expr: max by (cluster, pair) (ftagent_first_copy or ftagent_rule_first_copy) == 1
        for: 6h
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: Guest {{ $labels.pair }} does not have its first replica yet
          description: Run ftctl status {{ $labels.pair }} to see the progress of the initial copy.

      - alert: FtagentRuleCannotProtect
        expr: max by (cluster) (ftagent_rule_guests{stage="refused"}) > 0
        for: 30m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: A guest matches a standing rule but cannot be protected
          description: Run ftctl rule list to see the cause.

      - alert: FtagentPairsNotCompliant
        expr: |
          count by (cluster) (
            max by (cluster, pair) (ftagent_pair_status{status=~"non-compliant|unknown"})
            unless on (cluster, pair) ftagent_pair_lost{half="both"}
            unless on (cluster, pair) ftagent_pair_off == 1
          )
        for: 15m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Guests that are not compliant: {{ $value }}"
          description: A guest and its replica share a fault domain, or one of them is not reported as running. Run ftctl status to see the cause, and ftctl rebalance --dry-run to see the moves that would fix it.

      - alert: FtagentGroupLost
        expr: max by (cluster, group) (ftagent_group_status{status="unprotected"}) == 1
        for: 1m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: Group {{ $labels.group }} has too few running members
          description: The group's service is probably down. Run ftctl status to see which members are missing.

      - alert: FtagentNPlusOneLost
        expr: min by (cluster, fault_domain) (ftagent_fault_domain_expendable) == 0
        for: 15m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: The cluster cannot tolerate the loss of {{ $labels.fault_domain }}
          description: If this fault domain failed, guests would stop or be left without a replica. Run ftctl drill {{ $labels.fault_domain }} to list these guests and the missing capacity.

      - alert: FtagentPlanHeld
        expr: max by (cluster) (ftagent_plan_held) == 1
        for: 15m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: A plan has been on hold for 15 minutes
          description: The plan's moves are blocked by an operator's pause, by lost hosts or by a host that is not responding. Run ftctl plan show to see the cause.

      - alert: FtagentAlarm
        expr: sum by (cluster, code) (ftagent_alarms{code!="certificate"}) > 0
        for: 15m
        keep_firing_for: 2m
        labels: {severity: warning}
        annotations:
          summary: "ftctl status reports an alarm: {{ $labels.code }}"
          description: Run ftctl status for details. The section "Alarms" in troubleshooting.md explains what to do.

      - alert: FtagentRelayDown
        expr: ftagent_relay_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The relay on {{ $labels.instance }} is not responding
          description: The writes of this host's mirrored guests are blocked. Run systemctl status ftagent-relay on the host.

      - alert: FtagentWritesHeld
        expr: ftagent_relay_waiting_seconds > 30
        labels: {severity: critical}
        annotations:
          summary: The writes of {{ $labels.pair }} are waiting for a lost replica
          description: The replica could not be marked as outdated, for example because the cluster has no leader. To let the guest continue without the replica, run ftctl standalone on the guest's host. The command explains the risk.

      - alert: FtagentCertificateEnds
        expr: ftagent_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }} ({{ $labels.certificate }}) expires in {{ $value | humanizeDuration }}
          description: Once the certificate has expired, migrations and new replicas to and from this host fail. Run ftctl ca renew on the host that has the CA; see "Certificates and keys" in access.md.

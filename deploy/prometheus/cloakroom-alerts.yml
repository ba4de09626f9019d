# Alerts for Cloakroom. The labels job and cluster keep clusters apart.
# After a change, run: promtool test rules cloakroom-alerts.test.yml
#
# increase() misses what a node counted before its first scrape. Rules about single
# events therefore also read the counter itself in the first hour of a process.

groups:
  - name: cloakroom-availability
    rules:
      # This fires before cluster.handover_window (10 minutes) ends.
      - alert: CloakroomNodeDown
        expr: up{job=~"cloakroom.*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is down, or the scrape fails because of its token or certificate."
          runbook: docs/operate/alerts.md#cloakroomnodedown

      - alert: CloakroomNodeNotReady
        expr: cloakroom_ready == 0 unless cloakroom_sealed == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is running but does not serve requests."
          runbook: docs/operate/alerts.md#cloakroomnodenotready

      # "up" stands in for nodes that are down, or give no metrics.
      - alert: CloakroomNoNodeReady
        expr: max by (job, cluster) (cloakroom_ready or up{job=~"cloakroom.*"}) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No node of cluster {{ $labels.cluster }} is ready, or all refuse the metrics token."
          runbook: docs/operate/alerts.md#cloakroomnonodeready

      # The best view counts, because a node that is cut off sees no majority anywhere.
      - alert: CloakroomNoMajority
        expr: count by (job, cluster) (max by (job, cluster, shard) (cloakroom_shard_majority) == 0)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A shard or the directory of cluster {{ $labels.cluster }} has no majority."
          runbook: docs/operate/alerts.md#cloakroomnomajority

      # Callers avoid a node that is not ready. One that is ready gives them pages with people missing.
      - alert: CloakroomPeopleUnavailable
        expr: count by (job, cluster) (cloakroom_shards_unavailable > 0 and cloakroom_ready == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Some people are unavailable at a ready node of cluster {{ $labels.cluster }}."
          runbook: docs/operate/alerts.md#cloakroompeopleunavailable

      # The condition holds during most of a rolling restart. Raise "for" if yours takes longer.
      - alert: CloakroomToleratesNoLoss
        expr: |
          count by (job, cluster) (
            max by (job, cluster, shard) (cloakroom_shard_tolerates) == 0
            and max by (job, cluster, shard) (cloakroom_shard_majority) == 1
          )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Parts of cluster {{ $labels.cluster }} stop if one more node fails."
          runbook: docs/operate/alerts.md#cloakroomtoleratesnoloss

      - alert: CloakroomSealed
        expr: cloakroom_stage{stage="sealed"} == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is sealed, and no other node gives it the keys."
          runbook: docs/operate/alerts.md#cloakroomsealed

      # A new node has no certificate that Prometheus accepts, so the others report it.
      - alert: CloakroomWaitsForAdmission
        expr: max by (job, cluster) (cloakroom_nodes_waiting or cloakroom_stage{stage="pending"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A node of cluster {{ $labels.cluster }} waits for a custodian to admit it."
          runbook: docs/operate/alerts.md#cloakroomwaitsforadmission

      - alert: CloakroomDataLost
        expr: |
          max by (job, cluster) (
            cloakroom_shards_with_loss > 0
            or increase(cloakroom_shards_refounded_total[1h]) > 0
            or (cloakroom_shards_refounded_total > 0 and on (job, cluster, instance) time() - process_start_time_seconds < 3600)
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A shard of cluster {{ $labels.cluster }} may have lost subjects."
          runbook: docs/operate/alerts.md#cloakroomdatalost

      - alert: CloakroomRequestsFail
        expr: |
          sum by (job, cluster, instance) (rate(cloakroom_requests_total{route!~"livez|readyz|metrics", status=~"5.."}[5m]))
          / sum by (job, cluster, instance) (rate(cloakroom_requests_total{route!~"livez|readyz|metrics"}[5m]))
          > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} fails more than 5% of its requests."
          runbook: docs/operate/alerts.md#cloakroomrequestsfail

  - name: cloakroom-resources
    rules:
      - alert: CloakroomShedsRequests
        expr: |
          max by (job, cluster, instance) (
            rate(cloakroom_requests_shed_total[5m]) > 0
            or rate(cloakroom_connections_shed_total{reason="limit"}[5m]) > 0
            or rate(cloakroom_event_streams_shed_total[5m]) > 0
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps refusing requests, connections or streams because it has reached a limit."
          runbook: docs/operate/alerts.md#cloakroomshedsrequests

      - alert: CloakroomDiskFailed
        expr: cloakroom_disk_failed == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The folder of {{ $labels.instance }} was deleted, or its disk has failed or is frozen. Keep the node running."
          runbook: docs/operate/alerts.md#cloakroomdiskfailed

      - alert: CloakroomDiskSlow
        expr: histogram_quantile(0.5, rate(cloakroom_disk_fsync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "An fsync usually takes over 100 ms on {{ $labels.instance }}."
          runbook: docs/operate/alerts.md#cloakroomdiskslow

      - alert: CloakroomDiskLow
        expr: cloakroom_disk_free_bytes < 2 * 1024^3 or cloakroom_disk_full == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has less than 2 GiB of free disk space."
          runbook: docs/operate/alerts.md#cloakroomdisklow

      - alert: CloakroomMemoryLow
        expr: (cloakroom_arena_available_bytes + cloakroom_arena_reclaimable_bytes) / cloakroom_arena_room_bytes <= 0.2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has used at least 80% of its room for deposits, and compaction will not change that."
          runbook: docs/operate/alerts.md#cloakroommemorylow

      - alert: CloakroomCapacityLow
        expr: max by (job, cluster) (cloakroom_capacity_shortage_bytes) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} lacks room for its replicas, now or after the loss of one node."
          runbook: docs/operate/alerts.md#cloakroomcapacitylow

      - alert: CloakroomFlagsNearlyFull
        expr: max by (job, cluster) (cloakroom_flags_used_ratio) > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} has used more than 80% of the capacity for one kind of flag."
          runbook: docs/operate/alerts.md#cloakroomflagsnearlyfull

      - alert: CloakroomLedgerNearlyFull
        expr: max by (job, cluster) (cloakroom_ledger_erasures / cloakroom_ledger_limit) > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The ledger of erasures of cluster {{ $labels.cluster }} is more than 80% full."
          runbook: docs/operate/alerts.md#cloakroomledgernearlyfull

      # Automatic renewal is usually due when a third of the lifetime is left. Without a known lifetime, the notice is 14 days.
      - alert: CloakroomCertificateEnds
        expr: |
          cloakroom_certificate_expiry_timestamp_seconds - time() < (
            clamp_max(cloakroom_certificate_lifetime_seconds / 4, 14 * 86400)
            or cloakroom_certificate_expiry_timestamp_seconds * 0 + 14 * 86400
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires soon, or has expired."
          runbook: docs/operate/alerts.md#cloakroomcertificateends

      - alert: CloakroomAuditLogNearLimit
        expr: cloakroom_audit_near_limit == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The audit log of {{ $labels.instance }} is close to the limit that its disk or audit.keep sets."
          runbook: docs/operate/alerts.md#cloakroomauditlognearlimit

      - alert: CloakroomBackupOverdue
        expr: min by (job, cluster) (cloakroom_backup_overdue) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} has changes that should have been backed up by now."
          runbook: docs/operate/alerts.md#cloakroombackupoverdue

      # This also fires for a cluster that has never had a backup.
      - alert: CloakroomBackupOld
        expr: time() - max by (job, cluster) (cloakroom_backup_timestamp_seconds{kind="full"}) > 26 * 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no backup from the last 26 hours."
          runbook: docs/operate/alerts.md#cloakroombackupold

      # This covers Prometheus's own token too.
      - alert: CloakroomGrantEnds
        expr: max by (job, cluster, principal) (cloakroom_grant_expiry_timestamp_seconds > 0) - time() < 7 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The grant of {{ $labels.principal }} in cluster {{ $labels.cluster }} expires within 7 days."
          runbook: docs/operate/alerts.md#cloakroomgrantends

      - alert: CloakroomClockOff
        expr: abs(cloakroom_clock_offset_seconds) > 10 or cloakroom_clock_skew == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} disagrees with the other nodes."
          runbook: docs/operate/alerts.md#cloakroomclockoff

  - name: cloakroom-security
    rules:
      - alert: CloakroomAuditLogFails
        expr: |
          max by (job, cluster, instance) (
            cloakroom_audit_denying == 1
            or increase(cloakroom_audit_failures_total[10m]) > 0
            or increase(cloakroom_audit_denied_total[10m]) > 0
            or increase(cloakroom_audit_lost_total[10m]) > 0
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} fails to write its audit log."
          runbook: docs/operate/alerts.md#cloakroomauditlogfails

      - alert: CloakroomCanaryRead
        expr: |
          max by (job, cluster) (
            increase(cloakroom_canary_alarms_total[1h]) > 0
            or (cloakroom_canary_alarms_total > 0 and on (job, cluster, instance) time() - process_start_time_seconds < 3600)
          )
        labels:
          severity: critical
        annotations:
          summary: "A caller read a canary in cluster {{ $labels.cluster }}. A token may be stolen."
          runbook: docs/operate/alerts.md#cloakroomcanaryread

      - alert: CloakroomSecretUsedTwice
        expr: |
          max by (job, cluster) (
            cloakroom_codes_reused > 0
            or increase(cloakroom_entries_total{verdict="used-token"}[1h]) > 0
            or (cloakroom_entries_total{verdict="used-token"} > 0 and on (job, cluster, instance) time() - process_start_time_seconds < 3600)
          )
        labels:
          severity: critical
        annotations:
          summary: "A single-use code or a join token of cluster {{ $labels.cluster }} was used twice."
          runbook: docs/operate/alerts.md#cloakroomsecretusedtwice

      - alert: CloakroomBudgetExceeded
        expr: |
          max by (job, cluster, principal) (
            increase(cloakroom_budget_refused_total[1h]) > 0
            or (cloakroom_budget_refused_total > 0 and on (job, cluster, instance) time() - process_start_time_seconds < 3600)
          )
        labels:
          severity: warning
        annotations:
          summary: "The principal {{ $labels.principal }} of cluster {{ $labels.cluster }} asked for more people than its budget allows."
          runbook: docs/operate/alerts.md#cloakroombudgetexceeded

      - alert: CloakroomUnusualWrites
        expr: max by (job, cluster, principal) (cloakroom_unusual_writes) > 0
        labels:
          severity: warning
        annotations:
          summary: "The principal {{ $labels.principal }} of cluster {{ $labels.cluster }} has changed or erased unusually many people."
          runbook: docs/operate/alerts.md#cloakroomunusualwrites

      - alert: CloakroomValuesExpire
        expr: max by (job, cluster, field) (cloakroom_expiring_values) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $value | humanize }} values of the field {{ $labels.field }} of cluster {{ $labels.cluster }} expire within 30 days."
          runbook: docs/operate/alerts.md#cloakroomvaluesexpire

      - alert: CloakroomClaimsStopped
        expr: max by (job, cluster) (cloakroom_claims_stopped) > 0
        labels:
          severity: warning
        annotations:
          summary: "Nearly none of the latest sign-ups of cluster {{ $labels.cluster }} was claimed, so those people will expire."
          runbook: docs/operate/alerts.md#cloakroomclaimsstopped

  # A gateway's job does not begin with "cloakroom", or the rules above would take it for a node.
  - name: cloakroom-gateway
    rules:
      - alert: CloakroomGatewayDown
        expr: up{job=~"gateway-cloakroom.*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The gateway {{ $labels.instance }} is down."
          runbook: docs/operate/alerts.md#cloakroomgatewaydown

      # Any visitor can cause a provider's error, so those count only while nobody signs in.
      - alert: CloakroomGatewayFails
        expr: |
          sum by (job, cluster, instance) (rate(cloakroom_gateway_cluster_errors_total[5m])) > 0
          or (
            sum by (job, cluster, instance) (rate(cloakroom_gateway_sign_ins_total{outcome="provider-error"}[5m])) > 0
            unless sum by (job, cluster, instance) (rate(cloakroom_gateway_sign_ins_total{outcome="ok"}[5m])) > 0
          )
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "The calls of the gateway {{ $labels.instance }} to the cluster or to a provider keep failing."
          runbook: docs/operate/alerts.md#cloakroomgatewayfails

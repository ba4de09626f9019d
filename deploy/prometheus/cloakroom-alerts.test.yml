# promtool test rules cloakroom-alerts.test.yml
#
# Each check lists all alerts that fire at that time, so an unexpected one fails it too.
# Series have one value a minute.

rule_files: [cloakroom-alerts.yml]
evaluation_interval: 1m

tests:
  - name: one node dies, beside a healthy cluster
    interval: 1m
    input_series:
      - series: up{job="cloakroom", cluster="a", instance="n1"}
        values: 1x20
      - series: up{job="cloakroom", cluster="a", instance="n2"}
        values: 0x20
      - series: cloakroom_shard_majority{job="cloakroom", cluster="a", instance="n1", shard="0"}
        values: 1x20
      - series: cloakroom_shard_tolerates{job="cloakroom", cluster="a", instance="n1", shard="0"}
        values: 0x20
      - series: cloakroom_shard_majority{job="cloakroom", cluster="b", instance="n1", shard="0"}
        values: 1x20
      - series: cloakroom_shard_tolerates{job="cloakroom", cluster="b", instance="n1", shard="0"}
        values: 1x20
    promql_expr_test:
      - expr: &firing count without (job, alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - labels: '{alertname="CloakroomNodeDown", cluster="a", instance="n2"}'
            value: 1
          - labels: '{alertname="CloakroomToleratesNoLoss", cluster="a"}'
            value: 1

  - name: the majority is gone, beside a healthy cluster
    interval: 1m
    input_series:
      - series: cloakroom_ready{job="cloakroom", cluster="a", instance="n1"}
        values: 0x20
      - series: cloakroom_shard_majority{job="cloakroom", cluster="a", instance="n1", shard="0"}
        values: 0x20
      - series: cloakroom_shard_tolerates{job="cloakroom", cluster="a", instance="n1", shard="0"}
        values: 0x20
      - series: cloakroom_ready{job="cloakroom", cluster="b", instance="n1"}
        values: 1x20
      - series: cloakroom_shard_majority{job="cloakroom", cluster="b", instance="n1", shard="0"}
        values: 1x20
      - series: cloakroom_shard_tolerates{job="cloakroom", cluster="b", instance="n1", shard="0"}
        values: 1x20
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - labels: '{alertname="CloakroomNoMajority", cluster="a"}'
            value: 1
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="CloakroomNoMajority", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomNoNodeReady", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomNodeNotReady", cluster="a", instance="n1"}'
            value: 1

  - name: a ready node reaches no leader of some shards, beside an election and a node that callers avoid
    interval: 1m
    input_series:
      - series: cloakroom_ready{job="cloakroom", cluster="a", instance="n1"}
        values: 1x5
      - series: cloakroom_shards_unavailable{job="cloakroom", cluster="a", instance="n1"}
        values: 6x5
      - series: cloakroom_ready{job="cloakroom", cluster="b", instance="n1"}
        values: 1x5
      - series: cloakroom_shards_unavailable{job="cloakroom", cluster="b", instance="n1"}
        values: 0 6 0x3
      - series: cloakroom_ready{job="cloakroom", cluster="b", instance="n2"}
        values: 0x5
      - series: cloakroom_shards_unavailable{job="cloakroom", cluster="b", instance="n2"}
        values: 16x5
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - labels: '{alertname="CloakroomPeopleUnavailable", cluster="a"}'
            value: 1

  - name: a disk fails, and another is frozen for a moment
    interval: 1m
    input_series:
      - series: cloakroom_disk_failed{job="cloakroom", cluster="a", instance="n1"}
        values: 1x5
      - series: cloakroom_disk_failed{job="cloakroom", cluster="a", instance="n2"}
        values: 0 1 0x3
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - labels: '{alertname="CloakroomDiskFailed", cluster="a", instance="n1"}'
            value: 1

  - name: one node is cut off
    interval: 1m
    input_series:
      - series: cloakroom_ready{job="cloakroom", cluster="a", instance="n1"}
        values: 0x20
      - series: cloakroom_shard_majority{job="cloakroom", cluster="a", instance="n1", shard="0"}
        values: 0x20
      - series: cloakroom_ready{job="cloakroom", cluster="a", instance="n2"}
        values: 1x20
      - series: cloakroom_shard_majority{job="cloakroom", cluster="a", instance="n2", shard="0"}
        values: 1x20
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="CloakroomNodeNotReady", cluster="a", instance="n1"}'
            value: 1

  - name: a power cut leaves the cluster sealed
    interval: 1m
    input_series:
      - series: up{job="cloakroom", cluster="a", instance="n1"}
        values: 1x20
      - series: cloakroom_ready{job="cloakroom", cluster="a", instance="n1"}
        values: 0x20
      - series: cloakroom_sealed{job="cloakroom", cluster="a", instance="n1"}
        values: 1x20
      - series: cloakroom_stage{job="cloakroom", cluster="a", instance="n1", stage="sealed"}
        values: 1x20
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - labels: '{alertname="CloakroomSealed", cluster="a", instance="n1", stage="sealed"}'
            value: 1
          - labels: '{alertname="CloakroomNoNodeReady", cluster="a"}'
            value: 1
    alert_rule_test:
      - alertname: CloakroomSealed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: cloakroom, cluster: a, instance: n1, stage: sealed, severity: critical}
            exp_annotations:
              summary: n1 is sealed, and no other node gives it the keys.
              runbook: docs/operate/alerts.md#cloakroomsealed

  - name: the token is refused, beside a cluster that gives no metrics
    interval: 1m
    input_series:
      - series: up{job="cloakroom", cluster="a", instance="n1"}
        values: 0x5
      - series: up{job="cloakroom", cluster="b", instance="n1"}
        values: 1x5
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - labels: '{alertname="CloakroomNoNodeReady", cluster="a"}'
            value: 1

  - name: a node waits for admission, by its own word or that of another
    interval: 1m
    input_series:
      - series: cloakroom_stage{job="cloakroom", cluster="a", instance="n1", stage="pending"}
        values: 1x5
      - series: cloakroom_nodes_waiting{job="cloakroom", cluster="b", instance="n1"}
        values: 1x5
      - series: cloakroom_nodes_waiting{job="cloakroom", cluster="c", instance="n1"}
        values: 0x5
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - labels: '{alertname="CloakroomWaitsForAdmission", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomWaitsForAdmission", cluster="b"}'
            value: 1

  - name: data is lost
    interval: 1m
    input_series:
      - series: cloakroom_shards_with_loss{job="cloakroom", cluster="a", instance="n1"}
        values: 0 1x5
      - series: cloakroom_shards_refounded_total{job="cloakroom", cluster="b", instance="n1"}
        values: 0 1x5
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - labels: '{alertname="CloakroomDataLost", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomDataLost", cluster="b"}'
            value: 1

  - name: requests fail, and failed health checks do not count
    interval: 1m
    input_series:
      - series: cloakroom_requests_total{job="cloakroom", cluster="a", instance="n1", route="resolve", status="200"}
        values: 0+90x15
      - series: cloakroom_requests_total{job="cloakroom", cluster="a", instance="n1", route="resolve", status="503"}
        values: 0+10x15
      - series: cloakroom_requests_total{job="cloakroom", cluster="a", instance="n2", route="resolve", status="200"}
        values: 0+90x15
      - series: cloakroom_requests_total{job="cloakroom", cluster="a", instance="n2", route="readyz", status="503"}
        values: 0+60x15
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - labels: '{alertname="CloakroomRequestsFail", cluster="a", instance="n1"}'
            value: 1

  - name: shedding lasts on three nodes, and is one burst on the fourth
    interval: 1m
    input_series:
      - series: cloakroom_requests_shed_total{job="cloakroom", cluster="a", instance="n1", reason="limit"}
        values: 0+9x15
      - series: cloakroom_connections_shed_total{job="cloakroom", cluster="a", instance="n2", reason="limit"}
        values: 0+9x15
      - series: cloakroom_event_streams_shed_total{job="cloakroom", cluster="a", instance="n3", reason="limit"}
        values: 0+9x15
      - series: cloakroom_requests_shed_total{job="cloakroom", cluster="a", instance="n4", reason="limit"}
        values: 0 900x15
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - labels: '{alertname="CloakroomShedsRequests", cluster="a", instance="n1"}'
            value: 1
          - labels: '{alertname="CloakroomShedsRequests", cluster="a", instance="n2"}'
            value: 1
          - labels: '{alertname="CloakroomShedsRequests", cluster="a", instance="n3"}'
            value: 1

  - name: disk, memory and ledger fill up
    interval: 1m
    input_series:
      - series: cloakroom_disk_free_bytes{job="cloakroom", cluster="a", instance="n1"}
        values: 3e9x15 1e9x15
      - series: cloakroom_arena_available_bytes{job="cloakroom", cluster="a", instance="filling"}
        values: 21x15 19x15
      - series: cloakroom_arena_reclaimable_bytes{job="cloakroom", cluster="a", instance="filling"}
        values: 0x30
      - series: cloakroom_arena_room_bytes{job="cloakroom", cluster="a", instance="filling"}
        values: 100x30
      - series: cloakroom_arena_available_bytes{job="cloakroom", cluster="a", instance="compacting"}
        values: 0x30
      - series: cloakroom_arena_reclaimable_bytes{job="cloakroom", cluster="a", instance="compacting"}
        values: 50x30
      - series: cloakroom_arena_room_bytes{job="cloakroom", cluster="a", instance="compacting"}
        values: 100x30
      - series: cloakroom_capacity_shortage_bytes{job="cloakroom", cluster="a", instance="n1"}
        values: 0x15 1e6x15
      - series: cloakroom_flags_used_ratio{job="cloakroom", cluster="a", instance="n1"}
        values: 0.79x15 0.81x15
      - series: cloakroom_ledger_erasures{job="cloakroom", cluster="a", instance="n1"}
        values: 79x15 81x15
      - series: cloakroom_ledger_limit{job="cloakroom", cluster="a", instance="n1"}
        values: 100x30
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: []
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - labels: '{alertname="CloakroomDiskLow", cluster="a", instance="n1"}'
            value: 1
          - labels: '{alertname="CloakroomMemoryLow", cluster="a", instance="filling"}'
            value: 1
          - labels: '{alertname="CloakroomCapacityLow", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomFlagsNearlyFull", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomLedgerNearlyFull", cluster="a"}'
            value: 1

  - name: a certificate and a grant end tomorrow
    interval: 1m
    input_series:
      - series: cloakroom_certificate_expiry_timestamp_seconds{job="cloakroom", cluster="a", instance="n1", certificate="api"}
        values: 86400x10
      - series: cloakroom_certificate_expiry_timestamp_seconds{job="cloakroom", cluster="a", instance="n1", certificate="node"}
        values: 2592000x10
      - series: cloakroom_grant_expiry_timestamp_seconds{job="cloakroom", cluster="a", instance="n1", principal="prometheus"}
        values: 86400x10
      - series: cloakroom_grant_expiry_timestamp_seconds{job="cloakroom", cluster="a", instance="n1", principal="app"}
        values: 2592000x10
      - series: cloakroom_grant_expiry_timestamp_seconds{job="cloakroom", cluster="a", instance="n1", principal="operator"}
        values: 0x10
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="CloakroomCertificateEnds", cluster="a", instance="n1", certificate="api"}'
            value: 1
          - labels: '{alertname="CloakroomGrantEnds", cluster="a", principal="prometheus"}'
            value: 1

  - name: of two certificates for a week, one has missed its renewal
    interval: 1m
    input_series:
      - series: cloakroom_certificate_expiry_timestamp_seconds{job="cloakroom", cluster="a", instance="n1", certificate="api"}
        values: 200000x10
      - series: cloakroom_certificate_lifetime_seconds{job="cloakroom", cluster="a", instance="n1", certificate="api"}
        values: 604800x10
      - series: cloakroom_certificate_expiry_timestamp_seconds{job="cloakroom", cluster="a", instance="n2", certificate="api"}
        values: 140000x10
      - series: cloakroom_certificate_lifetime_seconds{job="cloakroom", cluster="a", instance="n2", certificate="api"}
        values: 604800x10
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - labels: '{alertname="CloakroomCertificateEnds", cluster="a", instance="n2", certificate="api"}'
            value: 1

  - name: only the directory has a recent backup, beside a cluster with a full one
    interval: 1m
    input_series:
      - series: cloakroom_backup_timestamp_seconds{job="cloakroom", cluster="a", instance="n1", kind="full"}
        values: -100000x15
      - series: cloakroom_backup_timestamp_seconds{job="cloakroom", cluster="a", instance="n1", kind="directory"}
        values: -3600x15
      - series: cloakroom_backup_timestamp_seconds{job="cloakroom", cluster="b", instance="n1", kind="full"}
        values: -86400x15
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - labels: '{alertname="CloakroomBackupOld", cluster="a"}'
            value: 1

  - name: a backup is overdue, and an audit log nears its limit
    interval: 1m
    input_series:
      - series: cloakroom_backup_overdue{job="cloakroom", cluster="a", instance="n1"}
        values: 1x15
      - series: cloakroom_backup_overdue{job="cloakroom", cluster="b", instance="n1"}
        values: 0x15
      - series: cloakroom_audit_near_limit{job="cloakroom", cluster="b", instance="n1"}
        values: 1x15
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - labels: '{alertname="CloakroomBackupOverdue", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomAuditLogNearLimit", cluster="b", instance="n1"}'
            value: 1

  - name: clocks disagree
    interval: 1m
    input_series:
      - series: cloakroom_clock_offset_seconds{job="cloakroom", cluster="a", instance="n1"}
        values: -90x5
      - series: cloakroom_clock_offset_seconds{job="cloakroom", cluster="a", instance="n2"}
        values: 0.2x5
      - series: cloakroom_clock_skew{job="cloakroom", cluster="a", instance="n3"}
        values: 1x5
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - labels: '{alertname="CloakroomClockOff", cluster="a", instance="n1"}'
            value: 1
          - labels: '{alertname="CloakroomClockOff", cluster="a", instance="n3"}'
            value: 1

  - name: the audit log fails and recovers
    interval: 1m
    input_series:
      - series: cloakroom_audit_denying{job="cloakroom", cluster="a", instance="n1"}
        values: 1x3 0x20
      - series: cloakroom_audit_failures_total{job="cloakroom", cluster="a", instance="n2", operation="sync"}
        values: 0 1x20
      - series: cloakroom_audit_denied_total{job="cloakroom", cluster="a", instance="n3"}
        values: 0 1x20
      - series: cloakroom_audit_lost_total{job="cloakroom", cluster="a", instance="n4"}
        values: 0 1x20
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - labels: '{alertname="CloakroomAuditLogFails", cluster="a", instance="n1"}'
            value: 1
          - labels: '{alertname="CloakroomAuditLogFails", cluster="a", instance="n2"}'
            value: 1
          - labels: '{alertname="CloakroomAuditLogFails", cluster="a", instance="n3"}'
            value: 1
          - labels: '{alertname="CloakroomAuditLogFails", cluster="a", instance="n4"}'
            value: 1
      - expr: *firing
        eval_time: 15m
        exp_samples: []

  - name: a canary is read, in cluster b before the first scrape
    interval: 1m
    input_series:
      - series: cloakroom_canary_alarms_total{job="cloakroom", cluster="a", instance="n1"}
        values: 0 1x70
      - series: cloakroom_canary_alarms_total{job="cloakroom", cluster="b", instance="n1"}
        values: 1x70
      - series: process_start_time_seconds{job="cloakroom", cluster="b", instance="n1"}
        values: 0x70
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - labels: '{alertname="CloakroomCanaryRead", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomCanaryRead", cluster="b"}'
            value: 1
      - expr: *firing
        eval_time: 65m
        exp_samples: []

  - name: values expire soon, and claims stop
    interval: 1m
    input_series:
      - series: cloakroom_expiring_values{job="cloakroom", cluster="a", instance="n1", field="email"}
        values: 0 12
      - series: cloakroom_claims_stopped{job="cloakroom", cluster="a", instance="n1"}
        values: 0 1
    promql_expr_test:
      - expr: *firing
        eval_time: 0m
        exp_samples: []
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - labels: '{alertname="CloakroomClaimsStopped", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomValuesExpire", cluster="a", field="email"}'
            value: 1

  - name: secrets are used twice, and a budget is exceeded
    interval: 1m
    input_series:
      - series: cloakroom_codes_reused{job="cloakroom", cluster="a", instance="n1"}
        values: 0 1
      - series: cloakroom_entries_total{job="cloakroom", cluster="b", instance="n1", verdict="used-token"}
        values: 0 1
      - series: cloakroom_budget_refused_total{job="cloakroom", cluster="a", instance="n1", principal="app"}
        values: 0 1
      - series: cloakroom_unusual_writes{job="cloakroom", cluster="a", instance="n1", principal="app"}
        values: 0 1
    promql_expr_test:
      - expr: *firing
        eval_time: 0m
        exp_samples: []
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - labels: '{alertname="CloakroomSecretUsedTwice", cluster="a"}'
            value: 1
          - labels: '{alertname="CloakroomSecretUsedTwice", cluster="b"}'
            value: 1
          - labels: '{alertname="CloakroomBudgetExceeded", cluster="a", principal="app"}'
            value: 1
          - labels: '{alertname="CloakroomUnusualWrites", cluster="a", principal="app"}'
            value: 1

  # Each node in turn is down for two minutes, sealed for one, and loads its data for one.
  - name: a slow rolling restart never fires
    interval: 1m
    input_series:
      - series: up{job="cloakroom", cluster="a", instance="n1"}
        values: 1x1 0 0 1 1 1x23
      - series: cloakroom_ready{job="cloakroom", cluster="a", instance="n1"}
        values: 1x1 stale _ 0 0 1x23
      - series: cloakroom_sealed{job="cloakroom", cluster="a", instance="n1"}
        values: 0x1 stale _ 1 0 0x23
      - series: cloakroom_stage{job="cloakroom", cluster="a", instance="n1", stage="sealed"}
        values: 0x1 stale _ 1 0 0x23
      - series: cloakroom_shard_majority{job="cloakroom", cluster="a", instance="n1", shard="0"}
        values: 1x1 stale _ _ 0 1x23
      - series: cloakroom_shard_tolerates{job="cloakroom", cluster="a", instance="n1", shard="0"}
        values: 1 1 stale _ _ 0 0 0 0 0 0 0 0 0 1x15
      - series: up{job="cloakroom", cluster="a", instance="n2"}
        values: 1x5 0 0 1 1 1x19
      - series: cloakroom_ready{job="cloakroom", cluster="a", instance="n2"}
        values: 1x5 stale _ 0 0 1x19
      - series: cloakroom_sealed{job="cloakroom", cluster="a", instance="n2"}
        values: 0x5 stale _ 1 0 0x19
      - series: cloakroom_stage{job="cloakroom", cluster="a", instance="n2", stage="sealed"}
        values: 0x5 stale _ 1 0 0x19
      - series: cloakroom_shard_majority{job="cloakroom", cluster="a", instance="n2", shard="0"}
        values: 1x5 stale _ _ 0 1x19
      - series: cloakroom_shard_tolerates{job="cloakroom", cluster="a", instance="n2", shard="0"}
        values: 1 1 0 0 0 0 stale _ _ 0 0 0 0 0 1x15
      - series: up{job="cloakroom", cluster="a", instance="n3"}
        values: 1x9 0 0 1 1 1x15
      - series: cloakroom_ready{job="cloakroom", cluster="a", instance="n3"}
        values: 1x9 stale _ 0 0 1x15
      - series: cloakroom_sealed{job="cloakroom", cluster="a", instance="n3"}
        values: 0x9 stale _ 1 0 0x15
      - series: cloakroom_stage{job="cloakroom", cluster="a", instance="n3", stage="sealed"}
        values: 0x9 stale _ 1 0 0x15
      - series: cloakroom_shard_majority{job="cloakroom", cluster="a", instance="n3", shard="0"}
        values: 1x9 stale _ _ 0 1x15
      - series: cloakroom_shard_tolerates{job="cloakroom", cluster="a", instance="n3", shard="0"}
        values: 1 1 0 0 0 0 0 0 0 0 stale _ _ 0 1x15
      - series: cloakroom_audit_failures_total{job="cloakroom", cluster="a", instance="n1", operation="sync"}
        values: 3 3 stale _ _ 0x24
      - series: cloakroom_requests_total{job="cloakroom", cluster="a", instance="n1", route="resolve", status="200"}
        values: 0 900 stale _ _ _ 0+900x23
      - series: cloakroom_requests_total{job="cloakroom", cluster="a", instance="n1", route="resolve", status="503"}
        values: _ _ _ _ _ 10 500x23
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[30m])
        eval_time: 29m
        exp_samples: []

  - name: gateways are down, lose the cluster, lose the provider, and have a few errors
    interval: 1m
    input_series:
      - series: up{job="gateway-cloakroom", cluster="a", instance="g1"}
        values: 0x20
      - series: cloakroom_gateway_cluster_errors_total{job="gateway-cloakroom", cluster="a", instance="g2", call="probe"}
        values: 0+6x20
      - series: cloakroom_gateway_sign_ins_total{job="gateway-cloakroom", cluster="a", instance="g3", outcome="provider-error"}
        values: 0+1x20
      - series: cloakroom_gateway_sign_ins_total{job="gateway-cloakroom", cluster="a", instance="g3", outcome="ok"}
        values: 9x20
      - series: cloakroom_gateway_sign_ins_total{job="gateway-cloakroom", cluster="a", instance="g4", outcome="provider-error"}
        values: 0+1x20
      - series: cloakroom_gateway_sign_ins_total{job="gateway-cloakroom", cluster="a", instance="g4", outcome="ok"}
        values: 0+5x20
      - series: cloakroom_gateway_cluster_errors_total{job="gateway-cloakroom", cluster="a", instance="g4", call="resolve"}
        values: 0x7 3x12
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - labels: '{alertname="CloakroomGatewayDown", cluster="a", instance="g1"}'
            value: 1
          - labels: '{alertname="CloakroomGatewayFails", cluster="a", instance="g2"}'
            value: 1
          - labels: '{alertname="CloakroomGatewayFails", cluster="a", instance="g3"}'
            value: 1

  - name: one disk is slow, and another only now and then
    interval: 1m
    input_series:
      - series: cloakroom_disk_fsync_seconds_bucket{job="cloakroom", cluster="a", instance="n1", le="0.1"}
        values: 0+5x20
      - series: cloakroom_disk_fsync_seconds_bucket{job="cloakroom", cluster="a", instance="n1", le="0.5"}
        values: 0+60x20
      - series: cloakroom_disk_fsync_seconds_bucket{job="cloakroom", cluster="a", instance="n1", le="+Inf"}
        values: 0+60x20
      - series: cloakroom_disk_fsync_seconds_bucket{job="cloakroom", cluster="a", instance="n2", le="0.1"}
        values: 0+55x20
      - series: cloakroom_disk_fsync_seconds_bucket{job="cloakroom", cluster="a", instance="n2", le="0.5"}
        values: 0+60x20
      - series: cloakroom_disk_fsync_seconds_bucket{job="cloakroom", cluster="a", instance="n2", le="+Inf"}
        values: 0+60x20
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CloakroomDiskSlow", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - labels: '{instance="n1"}'
            value: 1

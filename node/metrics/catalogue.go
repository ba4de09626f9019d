package metrics

import (
	"math"
	"runtime"

	"github.com/prometheus/client_golang/prometheus"

	"cloakroom/cluster"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/stage"
)

const (
	gauge   = prometheus.GaugeValue
	counter = prometheus.CounterValue
)

// Page.Observe updates these two metrics at the end of each request.
var (
	fsyncSeconds = metric{name: "cloakroom_disk_fsync_seconds",
		help: "Time of the fsync with which the node checks the disk of node.data, once a second."}
	requestSeconds = metric{name: "cloakroom_request_seconds", source: source{labels: []string{"route"}},
		help: "Time from the header of a request to the last byte of its answer."}
	requestsTotal = metric{counter, "cloakroom_requests_total", source{labels: []string{"route", "status"}},
		"Requests answered."}
)

// topic is one section of docs/reference/metrics.md.
type topic struct {
	title   string
	metrics []metric
}

// public lists the metrics that a node also shows when it cannot check a bearer token.
var public = topic{"State of the node", []metric{
	{gauge, "cloakroom_stage", source{[]string{"stage"}, stages},
		"1 for the node's stage: joining, sealed, pending (waits for admission), starting, ready, stopping or removed."},
	{gauge, "cloakroom_sealed", one(func(s *Sample) int { return oneIf(s.Stage == stage.Sealed || s.Stage == stage.Pending) }),
		"1 while the node waits for its keys, in the stages sealed and pending."},
	{gauge, "cloakroom_ready", one(func(s *Sample) int { return oneIf(s.Ready) }),
		"1 if /readyz answers 200. In the stage ready it is 0 without a majority, or while the audit log denies requests."},
}}

// catalogue lists the metrics that are read from a sample.
var catalogue = []topic{
	public,
	{"Load and shedding", []metric{
		{gauge, "cloakroom_requests_in_flight", one(func(s *Sample) int { return s.API.InFlight }),
			"Requests that the API is serving."},
		{gauge, "cloakroom_api_connections", one(func(s *Sample) int { return s.API.Connections }),
			"Open connections at the API port."},
		{counter, "cloakroom_requests_shed_total", source{[]string{"reason"}, shedRequests},
			"Requests refused as overloaded. limit: over limits.requests. congested: the buffer pool or a queue of writes was full, for the request or a part of a batch, or a large request got no turn."},
		{counter, "cloakroom_connections_shed_total", source{[]string{"port", "reason"}, shedConnections},
			"Connections closed at the limit of the api or operator port. limit: a new connection was refused. evicted: a connection without a token, or an idle one of the principal that had most, was closed to make room for a new one."},
		{counter, "cloakroom_event_streams_shed_total", source{[]string{"reason"}, shedStreams},
			"Streams of events that were refused. limit: over limits.streams. principal: over limits.streams_each."},
	}},
	{"Process and memory", []metric{
		{gauge, "cloakroom_info", source{[]string{"version", "backend", "lock", "erasure"}, info},
			"Always 1. The labels say how this node protects its memory."},
		{gauge, "cloakroom_hardening", source{[]string{"check"}, hardening},
			"1 if the hardening step is in force, 0 if it failed."},
		{gauge, "cloakroom_goroutines", one(func(*Sample) int { return runtime.NumGoroutine() }),
			"Goroutines of the process. The number should fall again when requests end."},
		{gauge, "cloakroom_memory_locked_bytes", by("purpose", func(s *Sample) map[string]int64 { return s.Memory.Locked }),
			"Bytes locked into RAM."},
		{gauge, "cloakroom_memory_mapped_bytes", by("purpose", func(s *Sample) map[string]int64 { return s.Memory.Mapped }),
			"Bytes mapped outside the Go heap."},
		{gauge, "cloakroom_arena_limit_bytes", one(func(s *Sample) int64 { return s.Arena.Limit }),
			"The most bytes that encrypted records and their index may take."},
		{gauge, "cloakroom_arena_used_bytes", one(func(s *Sample) int64 { return s.Arena.Used }),
			"Bytes of live records and index pages."},
		{gauge, "cloakroom_arena_available_bytes", one(func(s *Sample) int64 { return s.Own.Memory }),
			"Bytes of record memory that deposits may still fill."},
		{gauge, "cloakroom_arena_room_bytes", one(func(s *Sample) int64 { return s.Room }),
			"Bytes of record memory that deposits may fill in all. The node's fill is the part of it that is not available."},
		{gauge, "cloakroom_arena_reclaimable_bytes", one(func(s *Sample) int64 { return s.Own.Reclaimable }),
			"Bytes of record memory that compaction is about to free."},
		{gauge, "cloakroom_arena_mapped_bytes", one(func(s *Sample) int64 { return s.Arena.Mapped }),
			"Bytes of record memory that are allocated to shards, whether used or not."},
		{gauge, "cloakroom_capacity_shortage_bytes", one(func(s *Sample) int64 { return s.Shortage }),
			"Bytes of replicas for which the cluster has no room, now or after the loss of one node. `cloakroom health` says what helps."},
		{gauge, "cloakroom_requests_waiting", one(func(s *Sample) int { return s.Turns.Waiting }),
			"Large requests that are waiting for their turn."},
		{counter, "cloakroom_requests_wait_seconds_total", one(func(s *Sample) float64 { return s.Turns.Waited.Seconds() }),
			"Time that large requests have waited for their turn."},
		{gauge, "cloakroom_pool_bytes", one(func(s *Sample) int { return s.Pool.Total }),
			"Size of the pool of guarded request and reply buffers."},
		{gauge, "cloakroom_pool_used_bytes", one(func(s *Sample) int { return s.Pool.InUse }),
			"Bytes of the buffer pool that requests are using."},
		{counter, "cloakroom_pool_refused_total", one(func(s *Sample) uint64 { return s.Pool.Refused }),
			"Requests that were refused because the pool was empty."},
	}},
	{"Budgets", []metric{
		{counter, "cloakroom_budget_refused_total", by("principal", func(s *Sample) map[string]uint64 { return s.Budgets.Refused }),
			"Requests that this node refused because they were over a budget."},
		{gauge, "cloakroom_budget_used_ratio", by("principal", func(s *Sample) map[string]float64 { return s.BudgetsUsed }),
			"The fraction of the principal's fullest budget that is used or reserved, in the whole cluster. 0 without a budget."},
		{gauge, "cloakroom_unusual_writes", by("principal", func(s *Sample) map[string]int { return s.WriteAlarms }),
			"Above 0 for a day after the principal has changed or erased unusually many people, or has used up its budget for changes or erasures."},
		{counter, "cloakroom_budget_unavailable_total", one(func(s *Sample) uint64 { return s.Budgets.Unavailable }),
			"Requests that this node refused because it could not check a budget."},
		{counter, "cloakroom_budget_claims_total", one(func(s *Sample) uint64 { return s.Budgets.Debits }),
			"Writes to the directory in which this node reserved a part of a budget, or reported how much of it was used."},
	}},
	{"Shards", []metric{
		{gauge, "cloakroom_shard_subjects", perShard(func(s *cluster.ShardStatus) int { return s.Subjects }),
			"Subjects in this node's replica that are not erased."},
		{gauge, "cloakroom_shard_erased", perShard(func(s *cluster.ShardStatus) int { return s.Erased }),
			"Tombstones of erased subjects in this node's replica."},
		{gauge, "cloakroom_shard_queue_bytes", perShard(func(s *cluster.ShardStatus) int { return s.QueueBytes }),
			"Bytes of the write commands that are queued on this node."},
		{gauge, "cloakroom_shard_lease_seconds", perShard(func(s *cluster.ShardStatus) float64 { return s.Lease.Valid.Seconds() }),
			"How long this node's replica may still answer reads by itself. At 0, reads go to the leader."},
		{gauge, "cloakroom_shard_leases", perShard(func(s *cluster.ShardStatus) int { return s.Lease.Granted }),
			"Replicas that hold a read lease from this node's replica."},
		{gauge, "cloakroom_shard_read_replica", perShard(func(s *cluster.ShardStatus) int { return oneIf(s.ReadReplica) }),
			"1 if this node's replica is a read replica. Its role is then absent."},
		{counter, "cloakroom_lease_failures_total", one(func(s *Sample) uint64 { return s.Traffic.LeaseFailures }),
			"Read leases that this node asked for and did not get."},
	}},
	{"Raft groups: the shards and the directory", []metric{
		{gauge, "cloakroom_shard_role", source{[]string{"shard", "role"}, roles},
			"1 for the role of this node's replica. The directory appears as the shard \"directory\"."},
		{gauge, "cloakroom_shard_leading", perGroup(func(g *cluster.GroupStatus) int { return oneIf(g.Role == cluster.Leader) }),
			"1 if this node's replica leads."},
		{gauge, "cloakroom_shard_leader_known", perGroup(func(g *cluster.GroupStatus) int { return oneIf(g.Leader != "") }),
			"1 if this node knows a leader, 0 during an election or without a majority."},
		{gauge, "cloakroom_shard_majority", perGroup(func(g *cluster.GroupStatus) int { return oneIf(g.Majority) }),
			"1 if this node recently heard from a majority of the voters. Without a majority, the shard answers no request."},
		{gauge, "cloakroom_shards_unavailable", one(func(s *Sample) int { return s.Cluster.Unavailable }),
			"Shards for which this node can reach no leader. Their people are unavailable at this node."},
		{gauge, "cloakroom_shard_tolerates", perGroup(func(g *cluster.GroupStatus) int { return g.Tolerates }),
			"How many more replicas the shard can lose and still answer. Only replicas that work count."},
		{gauge, "cloakroom_shard_term", perGroup(func(g *cluster.GroupStatus) uint64 { return g.Term }),
			"Term of this node's replica. It grows with every election."},
		{gauge, "cloakroom_shard_applied_index", perGroup(func(g *cluster.GroupStatus) uint64 { return g.Applied }),
			"Log index of the newest applied command."},
		{gauge, "cloakroom_shard_lag_entries", perGroup(func(g *cluster.GroupStatus) uint64 { return g.Lag }),
			"Committed entries that this node has not applied yet."},
		{gauge, "cloakroom_shard_log_bytes", perGroup(func(g *cluster.GroupStatus) int { return g.LogBytes }),
			"Bytes of the log. With logs on disk, only the newest entries are in memory."},
		{counter, "cloakroom_shard_compactions_total", perGroup(func(g *cluster.GroupStatus) uint64 { return g.Compactions }),
			"Snapshots taken to shorten the log."},
		{counter, "cloakroom_snapshots_opened_total", one(func(s *Sample) uint64 { return s.SnapshotsOpened }),
			"Encrypted snapshots that this node has opened and verified."},
		{counter, "cloakroom_hashed_bytes_total", one(func(s *Sample) uint64 { return s.HashedBytes }),
			"Bytes of Raft logs, snapshots and backups that this process has hashed with SHA-256."},
	}},
	{"Directory", []metric{
		{gauge, "cloakroom_directory_lease_seconds", one(func(s *Sample) float64 { return s.Cluster.View.Valid.Seconds() }),
			"How long this node may still use its copy of the directory to authorize requests. At 0 it refuses them as directory-stale."},
		{counter, "cloakroom_directory_lease_failures_total", one(func(s *Sample) uint64 { return s.Traffic.ViewFailures }),
			"Failed attempts of this node to renew the lease on its copy of the directory."},
		{gauge, "cloakroom_principals", by("state", func(s *Sample) map[string]int { return s.Principals }),
			"Principals in the directory."},
		{gauge, "cloakroom_grant_expiry_timestamp_seconds", by("principal", func(s *Sample) map[string]int64 { return s.GrantEnds }),
			"When the grant of a live principal expires, in Unix time. 0: never."},
		{gauge, "cloakroom_approvals_waiting", one(func(s *Sample) int { return s.ApprovalsWaiting }),
			"Actions that wait for a second person."},
		{gauge, "cloakroom_codes_reused", one(func(s *Sample) int { return s.CodesReused }),
			"Principals whose single-use code was used twice. Alert above 0: a token may be stolen."},
		{gauge, "cloakroom_principal_requests", one(func(s *Sample) int { return s.PrincipalRequests }),
			"Requests for principals that wait for approval."},
		{gauge, "cloakroom_ledger_erasures", one(func(s *Sample) int { return s.Cluster.Erasures }),
			"Erasures in this node's replica of the ledger."},
		{gauge, "cloakroom_flags", by("kind", func(s *Sample) map[string]int { return s.Flags }),
			"Restrictions, objections, legal holds, blocked sources, scheduled erasures, and links from further pseudonyms."},
		{gauge, "cloakroom_flags_used_ratio", one(func(s *Sample) float64 { return s.FlagsUsed }),
			"Each kind of flag has its own limit. This is the used fraction of the kind that is closest to its limit."},
		{gauge, "cloakroom_ledger_limit", one(func(s *Sample) int { return s.LedgerLimit }),
			"Erasures that the ledger can hold. When it is full, no erasure of a field is acknowledged."},
	}},
	{"Disk and loss", []metric{
		{gauge, "cloakroom_disk_free_bytes", one(diskFree),
			"Free bytes on the disk of node.data. +Inf if the node has no folder or cannot tell."},
		{gauge, "cloakroom_disk_failed", one(func(s *Sample) int { return oneIf(s.DiskFailed) }),
			"1 if this node's folder was deleted, or its disk has failed or is frozen."},
		{gauge, "cloakroom_disk_full", one(func(s *Sample) int { return oneIf(s.Cluster.DiskFull) }),
			"1 if the disk of the directory's log is nearly full. If this node leads the directory, it then accepts only erasures and repairs of the cluster."},
		{counter, "cloakroom_shards_refounded_total", one(func(s *Sample) uint64 { return s.Refounded }),
			"Shards that this node, as leader of the directory, restarted empty because all their copies were gone."},
		{gauge, "cloakroom_shards_with_loss", one(func(s *Sample) int { return len(s.Losses) }),
			"Shards that wait for an operator because they may have lost subjects. `cloakroom status` says what to do."},
		{gauge, "cloakroom_subjects_lost", one(lost),
			"Subjects that these shards have lost, as far as that is known."},
		{gauge, "cloakroom_backup_timestamp_seconds", source{[]string{"kind"}, lastBackups},
			"When the last verified backup began, in Unix time. full: a backup that contains the people. directory: any backup. 0: never."},
		{gauge, "cloakroom_backup_overdue", one(func(s *Sample) int { return oneIf(s.BackupOverdue) }),
			"1 while saving to a folder has failed or stopped, or changes have not been backed up for three intervals of `backup save --every`. Without that command: while they have waited for 15 minutes and the last backup is over 26 hours old."},
		{gauge, "cloakroom_restore_unaccepted", one(func(s *Sample) int { return oneIf(s.Backups.Restore != nil && !s.Backups.Restore.Accepted) }),
			"1 while a restored cluster shows and stores no value, until custodians accept that later erasures are unknown."},
	}},
	{"Other nodes", []metric{
		{gauge, "cloakroom_nodes", by("alive", func(s *Sample) map[string]int { return map[string]int{"yes": s.NodesAlive, "no": s.NodesGone} }),
			"Registered nodes, by whether this node has recently seen them alive."},
		{gauge, "cloakroom_nodes_waiting", one(func(s *Sample) int { return s.NodesWaiting }),
			"Nodes that wait for a custodian to admit them, as far as this node knows."},
		{gauge, "cloakroom_clock_skew", one(func(s *Sample) int { return oneIf(s.Cluster.ClockSkew) }),
			"1 if a shard that this node leads has no majority of agreeing clocks, or has only one clock and that clock was changed. Nothing expires in such a shard."},
		{gauge, "cloakroom_clock_offset_seconds", one(func(s *Sample) float64 { return s.ClockOffset }),
			"How far this node's clock is ahead of the median of the others. Negative: behind. 0 if no other node answers."},
		{gauge, "cloakroom_clock_ahead_seconds", source{[]string{"node"}, clocks},
			"How far another node's clock was ahead of this one when it last answered."},
		{gauge, "cloakroom_cluster_connections", one(func(s *Sample) int { return s.Traffic.Connections }),
			"Open connections at the cluster port."},
		{counter, "cloakroom_cluster_calls_total", by("method", func(s *Sample) map[string]uint64 { return s.Traffic.Calls }),
			"Calls to other nodes. propose, read and change go to leaders; confirm checks before a read that a node is still the leader."},
		{counter, "cloakroom_cluster_refused_total", by("reason", func(s *Sample) map[string]uint64 { return s.Traffic.Refused }),
			"Handshakes that the cluster port refused."},
		{gauge, "cloakroom_gossip_alive_nodes", one(func(s *Sample) int { return s.Traffic.GossipAlive }),
			"Other nodes that are alive according to the gossip. This is only a hint."},
		{counter, "cloakroom_gossip_dropped_total", one(func(s *Sample) uint64 { return s.Traffic.GossipDropped }),
			"Gossip packets that did not reach their node."},
	}},
	{"Keys and certificates", []metric{
		{gauge, "cloakroom_key_epoch", one(func(s *Sample) int { return s.Keys.Epoch }),
			"The epoch of the data key that this node encrypts under."},
		{gauge, "cloakroom_key_rotation_running", one(func(s *Sample) int { return oneIf(s.Keys.Phase != sysapi.PhaseIdle) }),
			"1 while the data key is being rotated."},
		{gauge, "cloakroom_key_rotation_stuck", one(func(s *Sample) int { return oneIf(s.Keys.Stuck) }),
			"1 if a phase of the rotation has lasted an hour longer than its work takes, or the rotation has waited for a backup for two days. `cloakroom keys show` says why."},
		{gauge, "cloakroom_key_rotation_timestamp_seconds", one(func(s *Sample) int64 { return s.Keys.Rotated.Unix() }),
			"When the latest rotation began, or the cluster was founded, in Unix time."},
		{counter, "cloakroom_entries_total", by("verdict", func(s *Sample) map[string]uint64 { return s.Entries }),
			"Requests to join with a token. The verdict used-token means that somebody tried a token that was already used, so it may have leaked."},
		{counter, "cloakroom_key_handovers_total", by("verdict", func(s *Sample) map[string]uint64 { return s.Handovers }),
			"Requests of other nodes for the keys. Investigate any granted request that you did not expect."},
		{gauge, "cloakroom_certificate_expiry_timestamp_seconds", source{[]string{"certificate"}, certificates},
			"When a certificate expires, in Unix time. node: the node renews it 30 days before. api: the one in api.tls.cert, which you must replace."},
		{gauge, "cloakroom_certificate_lifetime_seconds", by("certificate", func(s *Sample) map[string]int64 { return s.CertificateLifetimes }),
			"How long a certificate is valid, from its start to its expiry."},
	}},
	{"Retention", []metric{
		{gauge, "cloakroom_expiring_values", by("field", func(s *Sample) map[string]int { return s.Expiring }),
			"Values in the whole cluster that expire within 30 days, by this node's last count. 0 before the first count."},
		{gauge, "cloakroom_unclaimed_subjects", one(func(s *Sample) int { return s.Unclaimed }),
			"Provisional people in the whole cluster who still have a value, by the same count."},
		{gauge, "cloakroom_claims_stopped", one(func(s *Sample) int { return oneIf(s.ClaimsStopped) }),
			"1 if nearly none of a domain's latest sign-ups was claimed."},
		{counter, "cloakroom_expired_subjects_total", one(func(s *Sample) uint64 { return s.ExpiredSubjects }),
			"Expired subjects that were wiped while this node led their shard."},
		{counter, "cloakroom_expired_values_total", one(func(s *Sample) uint64 { return s.ExpiredValues }),
			"Expired values that were wiped while this node led their shard, alone or with their subject."},
	}},
	{"Slow fields", []metric{
		{gauge, "cloakroom_slow_waiting", one(func(s *Sample) int { return s.SlowWaiting }),
			"Slow values whose key derivation is waiting or running."},
		{counter, "cloakroom_slow_derivations_total", one(func(s *Sample) uint64 { return s.SlowDerived }),
			"Keys of slow values that this node has derived."},
		{counter, "cloakroom_slow_refused_total", one(func(s *Sample) uint64 { return s.SlowRefused }),
			"Requests that got 503 because the queue of slow values was full, or because they timed out in that queue."},
	}},
	{"Events and audit", []metric{
		{gauge, "cloakroom_event_streams", one(func(s *Sample) int { return s.API.Streams }),
			"Open streams of events."},
		{counter, "cloakroom_event_streams_dropped_total", one(func(s *Sample) uint64 { return s.API.Dropped }),
			"Streams of events that this node ended because the subscriber did not read."},
		{counter, "cloakroom_event_gaps_total", one(func(s *Sample) uint64 { return s.EventGaps }),
			"How often a subscriber had missed changes and was told to drop all its cached values."},
		{counter, "cloakroom_audit_entries_total", one(func(s *Sample) uint64 { return s.Audit.Entries }),
			"Audit entries written."},
		{counter, "cloakroom_canary_alarms_total", one(func(s *Sample) uint64 { return s.CanaryAlarms }),
			"Alarms because a caller read a canary. Alert on any increase."},
		{gauge, "cloakroom_audit_near_limit", one(func(s *Sample) int { return oneIf(s.AuditNearLimit) }),
			"1 while the audit log is larger than the free disk space, will soon delete a file for the first time, or will cover less time than the backups are kept."},
		{gauge, "cloakroom_audit_denying", one(func(s *Sample) int { return oneIf(s.AuditDenies) }),
			"1 while the node denies requests because it cannot write the audit log."},
		{counter, "cloakroom_audit_failures_total", source{[]string{"operation"}, auditFailures},
			"Failures of the audit log's file: a write, a sync, or a wait that took too long."},
		{counter, "cloakroom_audit_denied_total", one(func(s *Sample) uint64 { return s.Audit.Denied }),
			"Requests denied because the audit log could not be written."},
		{counter, "cloakroom_audit_lost_total", one(func(s *Sample) uint64 { return s.Audit.Lost }),
			"Requests answered although their audit entry may be lost (on_failure: count)."},
		{counter, "cloakroom_audit_stdout_dropped_total", one(func(s *Sample) uint64 { return s.Audit.NotCopied }),
			"Audit lines that are in the file, but that standard output did not take (audit.stdout)."},
	}},
}

func stages(s *Sample, put emit) {
	for at := stage.Joining; at <= stage.Removed; at++ {
		put(float64(oneIf(!s.Stopping && at.String() == s.Stage.String())), at.String()) // Opening has the name of Starting
	}
	put(float64(oneIf(s.Stopping)), "stopping")
}

func shedRequests(s *Sample, put emit) {
	put(float64(s.API.Shed), "limit")
	put(float64(s.API.Congested), "congested")
}

func shedConnections(s *Sample, put emit) {
	put(float64(s.API.Refused), "api", "limit")
	put(float64(s.API.Evicted), "api", "evicted")
	put(float64(s.OperatorRefused), "operator", "limit")
	put(float64(s.OperatorEvicted), "operator", "evicted")
}

func shedStreams(s *Sample, put emit) {
	put(float64(s.API.StreamsOverLimit), "limit")
	put(float64(s.API.StreamsOverEach), "principal")
}

func diskFree(s *Sample) float64 {
	if s.Own.FreeDisk == math.MaxUint64 {
		return math.Inf(1)
	}
	return float64(s.Own.FreeDisk)
}

func lastBackups(s *Sample, put emit) {
	var full, directory int64
	if b := s.Backups.Backup; b != nil {
		full = b.Time.Unix()
	}
	if b := s.Backups.DirectoryBackup; b != nil {
		directory = b.Time.Unix()
	}
	put(float64(full), "full")
	put(float64(max(full, directory)), "directory")
}

func certificates(s *Sample, put emit) {
	if s.Certificate != 0 {
		put(float64(s.Certificate), "node")
	}
	if s.APICertificate != 0 {
		put(float64(s.APICertificate), "api")
	}
}

func auditFailures(s *Sample, put emit) {
	put(float64(s.Audit.WriteFailures), "write")
	put(float64(s.Audit.SyncFailures), "sync")
	put(float64(s.Audit.Stalls), "wait")
}

func info(s *Sample, put emit) { put(1, s.Version, s.Memory.Backend, s.Memory.Lock, s.Memory.Erasure) }

func hardening(s *Sample, put emit) {
	for _, check := range s.Memory.Hardening {
		put(float64(oneIf(check.OK)), check.Name)
	}
}

func roles(s *Sample, put emit) {
	s.eachGroup(func(name string, g *cluster.GroupStatus) {
		for _, role := range []cluster.Role{cluster.Absent, cluster.CatchingUp, cluster.Follower, cluster.Leader, cluster.Parked} {
			put(float64(oneIf(g.Role == role)), name, string(role))
		}
	})
}

func lost(s *Sample) (subjects int) {
	for _, l := range s.Losses {
		subjects += max(l.Had-l.Kept, 0)
	}
	return subjects
}

func clocks(s *Sample, put emit) {
	for _, clock := range s.Traffic.Clocks {
		put(clock.Ahead.Seconds(), clock.Node)
	}
}

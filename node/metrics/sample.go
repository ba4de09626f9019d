// Package metrics serves the Prometheus metrics of one node.
//
// The node passes [New] a function that returns a [Sample] of its counters, which the [Page] calls at each
// scrape. The API server calls [Page.Observe] for each request.
//
// catalogue.go declares each metric once, and docs/reference/metrics.md is generated from it. Labels hold only names
// from this program, the schema and the directory.
package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"cloakroom/cluster"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/budget"
	"cloakroom/node/internal/stage"
	"cloakroom/securemem"
)

// Public is the part of a sample that any caller can learn from /readyz.
type Public struct {
	Stage           stage.Stage
	Stopping, Ready bool
}

// Sample holds the counters of all components at one moment.
type Sample struct {
	Public

	Version string
	Memory  securemem.Status
	Arena   securemem.ArenaStats
	Pool    securemem.PoolStats
	Turns   api.TurnStats
	Audit   audit.Stats
	API     api.Stats

	CanaryAlarms uint64
	AuditDenies  bool

	BackupOverdue, AuditNearLimit bool

	DiskFailed bool
	Shortage   int64 // bytes
	Room       int64 // record memory that deposits may fill in all

	OperatorRefused, OperatorEvicted uint64 // numbers of connections

	ClockOffset float64 // seconds

	Cluster   cluster.Status
	Own       cluster.State
	Traffic   cluster.Traffic
	Losses    []cluster.Loss
	Refounded uint64
	Flags     map[string]int // number of flags by kind
	FlagsUsed float64
	Expiring  map[string]int // values, by field

	Unclaimed     int
	ClaimsStopped bool
	LedgerLimit   int
	Backups       sysapi.BackupStatus

	Budgets     budget.Stats
	WriteAlarms map[string]int     // by principal
	BudgetsUsed map[string]float64 // keyed by principal

	NodesAlive, NodesGone int
	NodesWaiting          int
	Principals            map[string]int   // number of principals by state
	GrantEnds             map[string]int64 // when each live principal's grant ends, in unix seconds
	CodesReused           int
	PrincipalRequests     int
	ApprovalsWaiting      int
	Entries, Handovers    map[string]uint64 // requests to join, and requests for the keys, by verdict

	Keys sysapi.KeysStatus

	SlowWaiting              int
	SlowDerived, SlowRefused uint64

	ExpiredSubjects             uint64
	ExpiredValues               uint64
	EventGaps, SnapshotsOpened  uint64
	HashedBytes                 uint64
	Certificate, APICertificate int64 // when each expires, in unix seconds

	CertificateLifetimes map[string]int64 // in seconds
}

// metric is one line of the catalogue.
type metric struct {
	kind prometheus.ValueType
	name string
	source
	help string
}

// source names the labels of a metric and reads its series from a sample.
type source struct {
	labels []string
	read   func(*Sample, emit)
}

// emit outputs one series.
type emit func(value float64, labels ...string)

type number interface {
	~int | ~int64 | ~uint64 | ~float64
}

// one is the source of a metric without labels.
func one[N number](read func(*Sample) N) source {
	return source{nil, func(s *Sample, put emit) { put(float64(read(s))) }}
}

// by is the source of a metric with one series for each key of a map.
func by[N number](label string, read func(*Sample) map[string]N) source {
	return source{[]string{label}, func(s *Sample, put emit) {
		for key, value := range read(s) {
			put(float64(value), key)
		}
	}}
}

// perShard is the source of a metric with one series for each shard.
func perShard[N number](read func(*cluster.ShardStatus) N) source {
	return source{[]string{"shard"}, func(s *Sample, put emit) {
		for i := range s.Cluster.Shards {
			put(float64(read(&s.Cluster.Shards[i])), strconv.Itoa(i))
		}
	}}
}

// perGroup is like perShard, with one more series for the directory.
func perGroup[N number](read func(*cluster.GroupStatus) N) source {
	return source{[]string{"shard"}, func(s *Sample, put emit) {
		s.eachGroup(func(name string, g *cluster.GroupStatus) { put(float64(read(g)), name) })
	}}
}

func (s *Sample) eachGroup(visit func(name string, g *cluster.GroupStatus)) {
	visit("directory", &s.Cluster.Directory)
	for i := range s.Cluster.Shards {
		visit(strconv.Itoa(i), &s.Cluster.Shards[i].GroupStatus)
	}
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

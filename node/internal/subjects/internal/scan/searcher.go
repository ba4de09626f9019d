// Package scan searches the indexes of all shards, on this node where it has a replica and on other nodes otherwise.
//
// Build a query with [Searcher.NewQuery], and page through its hits with a [Scan] from [Searcher.NewScan]. A hit
// is only a candidate: the caller must read the subject and check the rights.
package scan

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/search"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// Config holds the dependencies of a Searcher. Every field is required.
type Config struct {
	Cluster *cluster.Cluster
	Records *record.Codec
	Memory  *securemem.Memory
	Access  *access.Control
	Queues  *search.Queues
	Reads   *wait.Reads
	Logger  *slog.Logger
	Uptime  func() time.Duration
}

// Searcher owns the search index of a node. It is safe for concurrent use.
type Searcher struct {
	Config
	index   *search.Index
	serving sync.RWMutex  // held for reading by the searches of other nodes, and by checks
	sorting chan struct{} // holds a value while a request sorts this node's shards
	checks  openChecks
}

// New returns a Searcher with an empty index. Run [Searcher.UpdateIndex] to fill it.
func New(cfg Config) (*Searcher, error) {
	index, err := search.New(search.Config{
		Memory: cfg.Memory, Records: cfg.Records, Queues: cfg.Queues, HasFreeMemory: cfg.Cluster.HasFreeMemory,
		Reads: cfg.Reads, Logger: cfg.Logger, Uptime: cfg.Uptime,
		Fields: func() []search.Field { return cfg.Access.Rules().Indexed },
		Replica: func(id cloakroom.ShardID) search.Replica {
			if replica, there := cfg.Cluster.LocalReplica(id); there {
				return replica
			}
			return nil
		},
	})
	if err != nil {
		return nil, err
	}
	s := &Searcher{Config: cfg, index: index, sorting: make(chan struct{}, 1)}
	s.checks.newest = map[search.Field]*Check{}
	return s, nil
}

// Close waits for the searches of other nodes, and wipes the index. Call it once.
func (s *Searcher) Close() {
	s.serving.Lock() // never unlocked
	s.index.Close()
}

// NewQuery returns a query for up to n values, for a request that already holds guarded memory.
func (s *Searcher) NewQuery(ctx context.Context, f search.Field, n int, more ...search.Field) (*search.Query, error) {
	return s.index.NewQuery(ctx, s.Memory.Pool().More, f, n, more...)
}

// UpdateIndex keeps the search index up to date until ctx ends.
func (s *Searcher) UpdateIndex(ctx context.Context) { s.index.Run(ctx) }

// SearchStatus returns the size and build progress of this node's search index.
func (s *Searcher) SearchStatus() sysapi.SearchStatus {
	rules, status := s.Access.Rules(), sysapi.SearchStatus{SearchBytes: s.index.Bytes()}
	loading := s.Cluster.LoadingReplicas() // first, so that a replica that starts meanwhile is not missed
	for _, f := range rules.Indexed {
		p, state := s.index.Progress(f), "ready"
		p.Shards += loading
		if p.NoMemory {
			state = "no-memory"
		} else if p.Indexed < p.Shards {
			state = "building"
		}
		status.Search = append(status.Search, sysapi.FieldIndex{Field: rules.ByNumber[f.Number].Name, Shards: p.Shards, Indexed: p.Indexed, State: state})
	}
	return status
}

// Building reports whether this node is building the index of a field.
func (s *Searcher) Building() bool {
	return slices.ContainsFunc(s.SearchStatus().Search, func(f sysapi.FieldIndex) bool { return f.State == "building" })
}

// UnindexedShards returns, in order, the shards with a replica on this node whose index lacks a searchable field.
func (s *Searcher) UnindexedShards() (shards []cloakroom.ShardID) {
	for _, f := range s.Access.Rules().Indexed {
		shards = append(shards, s.index.Missing(f)...)
	}
	slices.Sort(shards)
	return slices.Compact(shards)
}

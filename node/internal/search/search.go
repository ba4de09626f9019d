// Package search finds the subjects of this node's replicas by a value. It keeps an encrypted index in record
// memory, which each replica derives from its own records. DESIGN.md explains the structure.
//
// Replicas report changed subjects to [Queues]. A node creates an [Index] with [New] and runs [Index.Run] to keep
// it up to date. To search, call [Index.NewQuery], then [Query.SetWords] or [Query.AddValue], then [Query.Find]
// for each shard, and close the query. An Index is safe for concurrent use, and a Query is not.
//
// Find returns the record tokens of subjects whose stored value matches. The package knows no callers, domains, flags or
// expiries, so its user must check those. Values and queries exist only in guarded memory.
package search

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/wait"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// ErrBuilding means that a shard's index on this node does not cover a field yet.
var ErrBuilding = cloakroom.Because(cloakroom.ErrUnavailable, "the search index is still being built")

// Field is a field to index or to search.
type Field struct {
	Number    cloakroom.FieldNumber
	Partial   bool // the index also serves [Query.SetWords]
	Email     bool // the values are e-mail addresses
	Canonical bool // equal values have the same canonical form
	MaxBytes  int
}

// Replica is this node's copy of a shard. Two Replica values must be == exactly if they are the same copy.
type Replica interface {
	// Living returns, in order, at most limit tokens after the given one. They include all living subjects in
	// that range, and may include other records.
	Living(after cloakroom.RecordToken, limit int) ([]cloakroom.RecordToken, error)
	// Read appends one span for each token to dst.
	Read(tokens []cloakroom.RecordToken, dst *command.Records) error
}

// Config holds the dependencies of an Index. Every field is required.
type Config struct {
	Memory  *securemem.Memory
	Records *record.Codec
	Queues  *Queues

	Fields        func() []Field                  // returns the searchable fields of the newest schema, ascending by number
	Replica       func(cloakroom.ShardID) Replica // nil if this node has none
	HasFreeMemory func(bytes int) bool            // reports whether the index may take that much record memory

	Reads  *wait.Reads // building an index yields to them; may be nil
	Logger *slog.Logger
	Uptime func() time.Duration
}

// Index is the search index of one node. It is safe for concurrent use.
type Index struct {
	cfg    Config
	store  store
	seed   maphash.Seed
	cipher *securemem.Block // encrypts the hash of a value, which makes it a keyed hash
	grams  uint64           // seed of the hash that maps a gram to its signature bits
	wake   chan struct{}
	pacer  wait.Pacer // only Run uses it
	shards [cloakroom.MaxShards]shardIndex
}

// shardIndex is the index of one replica. Only [Index.Run] changes it, except for recent.
type shardIndex struct {
	mu       sync.RWMutex
	replica  Replica // nil: there is no index
	epoch    uint64  // the queue's epoch when the first segment was built
	fields   []Field
	segments []*segment // oldest first
	noMemory bool       // the last update failed for lack of memory

	recentMu sync.Mutex // lets a query, which holds mu for reading, extend recent
	recent   [][]uint64 // for each field, the hashes of the first queued subjects; see [Query.queuedEqual]

	outdated    rowSet        // the rows of the first segment whose subjects have changed or gone
	staleSince  time.Duration // uptime of the first change since the first segment was built; 0: none
	pausedUntil time.Duration // uptime
}

// New returns an empty index under new random keys. Close it after [Index.Run] and all queries have ended.
func New(cfg Config) (*Index, error) {
	x := &Index{cfg: cfg, seed: maphash.MakeSeed(), wake: make(chan struct{}, 1), pacer: wait.Pacer{Reads: cfg.Reads}}
	x.grams = maphash.String(x.seed, "grams")
	keys, err := cfg.Memory.NewSecret(2 * securemem.KeyBytes)
	if err != nil {
		return nil, fmt.Errorf("make search keys: %w", err)
	}
	defer keys.Destroy()
	keys.Use(func(b []byte) {
		_, _ = rand.Read(b) // never fails
		if x.store.aead, err = cfg.Memory.NewAEAD(b[:securemem.KeyBytes]); err != nil {
			return
		}
		if x.cipher, err = cfg.Memory.NewBlock(b[securemem.KeyBytes:]); err != nil {
			x.store.aead.Destroy()
		}
	})
	if err != nil {
		return nil, fmt.Errorf("make search keys: %w", err)
	}
	x.store.slab, x.store.hasCapacity = cfg.Memory.Arena().NewSlab(slabPurpose), cfg.HasFreeMemory
	return x, nil
}

// Close wipes the index and its keys.
func (x *Index) Close() {
	x.store.slab.Close()
	x.store.aead.Destroy()
	x.cipher.Destroy()
}

// Bytes returns how much record memory the index takes.
func (x *Index) Bytes() int64 { return x.store.slab.Stats().Used }

// Progress says how much of one field's index this node has built.
type Progress struct {
	Shards   int  // shards with a replica on this node
	Indexed  int  // number of those shards that are indexed
	NoMemory bool // record memory is too full to go on
}

// Progress returns how much of a field's index is built.
func (x *Index) Progress(f Field) (p Progress) {
	for id := range cloakroom.ShardID(cloakroom.MaxShards) {
		if x.cfg.Replica(id) == nil {
			continue
		}
		s := &x.shards[id]
		s.mu.RLock()
		p.Shards++
		if x.position(id, f) >= 0 {
			p.Indexed++
		}
		p.NoMemory = p.NoMemory || s.noMemory
		s.mu.RUnlock()
	}
	return p
}

// Missing returns the shards with a replica on this node whose index does not cover a field.
func (x *Index) Missing(f Field) (shards []cloakroom.ShardID) {
	for id := range cloakroom.ShardID(cloakroom.MaxShards) {
		s := &x.shards[id]
		s.mu.RLock()
		if x.cfg.Replica(id) != nil && x.position(id, f) < 0 {
			shards = append(shards, id)
		}
		s.mu.RUnlock()
	}
	return shards
}

// position returns the index of a field within the segments of a shard, or -1 if the segments are outdated or do
// not cover it. The caller holds the shard's lock.
func (x *Index) position(id cloakroom.ShardID, f Field) int {
	s := &x.shards[id]
	if s.replica == nil || s.replica != x.cfg.Replica(id) || s.epoch != x.cfg.Queues[id].epoch.Load() {
		return -1
	}
	for i, has := range s.fields {
		if has.Number == f.Number && (f.Partial && has.Partial || !f.Partial && has.Canonical == f.Canonical) {
			return i
		}
	}
	return -1
}

// updateEvery is how long changed subjects wait for a segment. Queries check each of them
// meanwhile, and a shorter time would mean more merges.
const updateEvery = 250 * time.Millisecond

// Run keeps the index up to date until ctx ends.
func (x *Index) Run(ctx context.Context) {
	tick := time.NewTicker(updateEvery)
	defer tick.Stop()
	for {
		x.updateAll(ctx)
		x.compact(ctx)
		select {
		case <-tick.C:
		case <-x.wake:
		case <-ctx.Done():
			return
		}
	}
}

// updateAll updates one shard after the other. If that takes long, it indexes the queues of all shards in between, so
// that they wait for one rebuild at most.
func (x *Index) updateAll(ctx context.Context) {
	queuesAt := x.cfg.Uptime()
	for id := range cloakroom.ShardID(cloakroom.MaxShards) {
		x.noteResult(ctx, id, x.update(ctx, id, true))
		if x.cfg.Uptime()-queuesAt < updateEvery {
			continue
		}
		for other := range cloakroom.ShardID(cloakroom.MaxShards) {
			x.noteResult(ctx, other, x.update(ctx, other, false))
		}
		queuesAt = x.cfg.Uptime()
	}
}

// noteResult pauses a shard after an update has failed, and logs the first lack of memory.
func (x *Index) noteResult(ctx context.Context, id cloakroom.ShardID, err error) {
	const pause = 2 * time.Second
	s, full := &x.shards[id], errors.Is(err, cloakroom.ErrMemoryFull)
	switch {
	case err == nil, ctx.Err() != nil, errors.Is(err, cloakroom.ErrUnavailable): // the replica has gone
		return
	case !full:
		x.cfg.Logger.Warn("cannot update the search index", "shard", id, "error", err)
	case !s.noMemory:
		x.cfg.Logger.Warn("record memory is too full for the search index: see `cloakroom health`", "shard", id)
	}
	s.mu.Lock()
	s.noMemory, s.pausedUntil = full, x.cfg.Uptime()+pause
	s.mu.Unlock()
}

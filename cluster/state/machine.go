package state

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/securemem"
)

// Config configures a [Machine].
type Config struct {
	// Slab holds the records and the index. The machine must be its only user. The caller closes it
	// when the machine is no longer used.
	Slab *securemem.Slab
	// Watch, if not nil, is notified of changes.
	Watch Watcher
	// SkipHash turns off updates of [Machine.Hash]. Only tests compare hashes, and hashing costs a
	// pass of SHA-256 over every entry on every replica.
	SkipHash bool
	// SignedStreams says that every reader given to [Machine.Restore] checks a signature before it returns io.EOF.
	// Restore then skips the stream's own checksum.
	SignedStreams bool
	// BackedUp, if not nil, returns the log index up to which the last backup has every entry. [Activity.Overwrites] leaves out
	// those entries, which a replica applies again after a restart.
	BackedUp func() uint64
}

// Machine is one replica's copy of a shard.
type Machine struct {
	slab  *securemem.Slab
	watch Watcher // nil: none

	backedUp      func() uint64 // may be nil
	signedStreams bool
	restoring     atomic.Bool // Restore holds applyMu, and compaction should not wait that long

	// applyMu is held while applying an entry, taking a snapshot, restoring or compacting. Take it before mu.
	applyMu  sync.Mutex
	digest   digest                           // guarded by applyMu; zero with SkipHash
	commands [commandsPerLock]command.Command // guarded by applyMu; scratch
	plan     plan                             // guarded by applyMu; scratch
	changes  []Change                         // guarded by applyMu; changes of the entry being applied

	// mu guards the fields below and the slab. Apply holds it for at most commandsPerLock commands.
	mu         sync.RWMutex
	index      *index
	applied    uint64          // index of the last entry applied
	hash       [32]byte        // running hash of all applied entries
	time       uint64          // shard time, unix milliseconds
	schema     uint32          // highest schema epoch seen
	level      uint32          // cluster level; 0 below [command.FirstLevel]; its writers also hold applyMu
	lowest     cloakroom.Epoch // no record has a lower key epoch
	epochs     epochCounts
	counts     counts
	superseded superseded
	views      int            // not yet released
	deferred   []deferredCell // cells to wipe once no view can read them
	failed     error          // set once: the replica must stop
	heads      heads
	changed    uint64 // see [Activity]
	overwrites uint64
	wrote      bool   // the entry that is being applied may have changed records
	overwrote  uint64 // the overwrites of that entry
}

// New returns an empty machine.
func New(cfg Config) (*Machine, error) {
	if cfg.Slab == nil {
		return nil, errors.New("shard machine: Slab is missing")
	}
	x, err := newIndex(cfg.Slab)
	if err != nil {
		return nil, fmt.Errorf("shard machine: %w", err)
	}
	m := &Machine{
		slab: cfg.Slab, watch: cfg.Watch, backedUp: cfg.BackedUp, index: x, superseded: superseded{limit: maxSuperseded},
		heads: heads{numbers: make(map[string]uint8)}, signedStreams: cfg.SignedStreams,
	}
	if !cfg.SkipHash {
		m.digest = newDigest()
	}
	return m, nil
}

// Stats are the counters of a machine at one moment.
type Stats struct {
	Subjects   int      // living subjects
	Erased     int      // tombstones, including those of secondary pseudonyms
	Linked     int      // handles and secondary pseudonyms
	Records    int      // all index entries: subjects, tombstones, links and field records
	Segments   int      // segments of the index
	IndexBytes int64    // pages of the index, except those that only views hold
	Load       float64  // fraction of the index's positions in use
	Applied    uint64   // log index
	Hash       [32]byte // hash of all applied entries
	Time       uint64   // shard time, unix milliseconds
	Schema     uint32   // highest schema epoch seen
	Views      int      // snapshots not yet released
	Parked     int      // freed cells that are wiped once all snapshots are released
	Slab       securemem.SlabStats
}

// Stats returns the machine's counters.
func (m *Machine) Stats() Stats {
	m.mu.RLock()
	defer m.mu.RUnlock()
	x := m.index
	return Stats{
		Subjects:   m.counts.living,
		Erased:     m.counts.erased,
		Linked:     m.counts.linked,
		Records:    x.count,
		Segments:   len(x.segments(nil)),
		IndexBytes: int64(x.pages) * int64(pageBytes),
		Load:       float64(x.count) / float64(x.pages*pageEntries),
		Applied:    m.applied,
		Hash:       m.hash,
		Time:       m.time,
		Schema:     m.schema,
		Views:      m.views,
		Parked:     len(m.deferred),
		Slab:       m.slab.Stats(),
	}
}

// Size returns the bytes of records and index. It takes no lock.
func (m *Machine) Size() int64 { return m.slab.Stats().Used }

// Footprint returns the record memory that the machine holds, including its free cells, and the number of living subjects.
func (m *Machine) Footprint() (bytes int64, subjects int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.slab.Stats().Mapped, m.counts.living
}

// Hash returns the rolling hash of the applied prefix: replicas that applied
// the same entries have the same hash, unless one has [Config.SkipHash].
func (m *Machine) Hash() [32]byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.hash
}

// Applied returns the log index of the last entry applied.
func (m *Machine) Applied() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.applied
}

// Time returns the shard time in unix milliseconds, or 0 if it was never set.
func (m *Machine) Time() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.time
}

// Level returns the cluster level that the shard was raised to, or 0 if it never was.
func (m *Machine) Level() uint32 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.level
}

// Err returns the error that stopped the machine, or nil. A stopped machine must not be read,
// because its last command may be half applied.
func (m *Machine) Err() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.failed
}

// Subject returns a copy of the subject record under a token. The record may be a tombstone
// (Erased is set) or a secondary pseudonym.
func (m *Machine) Subject(token cloakroom.RecordToken) (command.SubjectRecord, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	k := newKey(&token)
	record, entry, ok := m.find(&k)
	if !ok || entry&subject == 0 || command.IsHandle(record) {
		return command.SubjectRecord{}, false
	}
	return decodeSubject(bytes.Clone(record)), true
}

// decodeSubject reads a subject record that this machine stored.
func decodeSubject(record []byte) command.SubjectRecord {
	s, err := command.DecodeSubject(record)
	if err != nil {
		panic("state: stored subject record does not decode")
	}
	return s
}

// livingExpiry returns the expiry in a record that has the subject flag. It returns 0 if the record
// has no expiry or is not that of a living subject.
func livingExpiry(record []byte) uint32 {
	if command.IsHandle(record) {
		return 0
	}
	s := decodeSubject(record)
	if s.Erased {
		return 0
	}
	return s.Expiry
}

// Activity lets a backup tell whether the shard has changed since the last one. It is not part of the replicated state.
type Activity struct {
	Applied uint64 // log index
	Changed uint64 // no entry after this index has changed a record
	// Overwrites counts the writes that this machine has applied to stored subjects, with erasures and expiries.
	// See [Config.BackedUp].
	Overwrites uint64
}

// Activity returns the machine's activity.
func (m *Machine) Activity() Activity {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return Activity{m.applied, m.changed, m.overwrites}
}

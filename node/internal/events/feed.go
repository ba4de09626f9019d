// Package events keeps the latest changes of every shard, in log order, for subscribers such as
// caches. A subscriber gets every change, or learns that there is a gap: changes that it has missed.
//
// A [Feed] has one ring buffer for each shard. The node fills it with [Feed.Applied] for shards with a
// local replica, and with [Feed.Mirror] for the others. A subscriber calls [Feed.Subscribe] and then
// [Subscription.Read]. [Subscription.Marks] lets it resume on any node, and [Feed.Complete] says up
// to which time it has missed nothing.
//
// The package sees record tokens and domains, never a pseudonym, a value or a key. It has no clock and
// no goroutine. A Feed is safe for concurrent use, but a [Subscription] is not.
package events

import (
	"errors"
	"sync/atomic"
	"time"

	"cloakroom"
)

// Kind says what happened to a pseudonym. The numbers are sent between nodes.
type Kind uint8

const (
	// Changed means that the pseudonym's values have changed.
	Changed Kind = 1
	// Erased means that its values were erased permanently.
	Erased Kind = 2
	// Expired means that all its values have expired.
	Expired Kind = 3
)

// Valid reports whether k is a known kind.
func (k Kind) Valid() bool { return k >= Changed && k <= Expired }

// Change is one change of one pseudonym.
type Change struct {
	Index  uint64                // index of the log entry that made the change
	Token  cloakroom.RecordToken // token of the pseudonym's subject record
	Domain cloakroom.Domain
	Kind   Kind
}

// Config configures a [Feed].
type Config struct {
	// Bytes bounds the memory of all rings together; default 16 MiB. A full ring overwrites its
	// oldest changes, and a subscriber that has not read them gets a gap.
	Bytes int
	// Shards is how many rings share the bytes; default 16. A ring grows to its share as it fills.
	Shards int
	// Fresh reports whether this node's replica of a shard holds a read lease. If so, the replica
	// has applied every erasure that was acknowledged before the call.
	Fresh func(cloakroom.ShardID) bool
}

const (
	defaultBytes  = 16 << 20
	defaultShards = 16
	// minRing is the smallest capacity of a ring, in changes.
	minRing = 256
)

// Feed holds the rings of all shards.
type Feed struct {
	fresh func(cloakroom.ShardID) bool
	rings [cloakroom.MaxShards]ring

	subscribers atomic.Int64
	gaps        atomic.Uint64
}

// New returns a feed with empty rings.
func New(cfg Config) (*Feed, error) {
	if cfg.Bytes == 0 {
		cfg.Bytes = defaultBytes
	}
	if cfg.Shards == 0 {
		cfg.Shards = defaultShards
	}
	var faults []error
	if cfg.Bytes < 0 {
		faults = append(faults, errors.New("events: Bytes is negative"))
	}
	if cfg.Shards < 0 || cfg.Shards > cloakroom.MaxShards {
		faults = append(faults, errors.New("events: Shards is out of range"))
	}
	if cfg.Fresh == nil {
		faults = append(faults, errors.New("events: Fresh is missing"))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	f := &Feed{fresh: cfg.Fresh}
	for i := range f.rings {
		f.rings[i].limit = max(cfg.Bytes/cfg.Shards/changeBytes, minRing)
	}
	return f, nil
}

// Applied adds all changes of one log entry, and ignores their Index fields. It skips an entry that
// it already has, because a restarted replica applies its log again. It copies the changes and never
// waits for a subscriber.
func (f *Feed) Applied(shard cloakroom.ShardID, index uint64, changes []Change) {
	f.rings[shard].apply(index, changes)
}

// Restored notes that the local replica has jumped to index without applying the entries before it.
func (f *Feed) Restored(shard cloakroom.ShardID, index uint64) { f.rings[shard].restored(index) }

// Status holds the counters of a feed.
type Status struct {
	Subscribers int    // open subscriptions
	Changes     int    // changes in all rings
	Gaps        uint64 // how often a subscriber was told that it missed changes
}

// Status returns the counters.
func (f *Feed) Status() Status {
	s := Status{Subscribers: int(f.subscribers.Load()), Gaps: f.gaps.Load()}
	for i := range f.rings {
		s.Changes += f.rings[i].len()
	}
	return s
}

// Subscribers returns the number of open subscriptions.
func (f *Feed) Subscribers() int { return int(f.subscribers.Load()) }

// Complete returns a time up to which the rings of shards 0 to shards-1 are complete. A
// subscription that is read to its end after the call has then seen every erasure acknowledged before
// that time, and every other change acknowledged at least a lease's length earlier. now is the current
// time on a monotonic clock. Complete returns false if it knows no such time for some shard.
//
// A shard whose local replica holds a read lease is complete up to now, because an erasure is
// acknowledged only after every lease holder has applied it. Any other shard is complete up to the time
// when a node with such a replica was last asked ([Feed.Mirror]).
func (f *Feed) Complete(shards int, now time.Duration) (time.Duration, bool) {
	at := now
	for i := range shards {
		if f.fresh(cloakroom.ShardID(i)) {
			continue
		}
		asked := f.rings[i].completeAt()
		if asked == 0 {
			return 0, false
		}
		at = min(at, asked)
	}
	return at, true
}

// Since appends to dst the changes of a shard after index. It appends whole log entries with at most
// limit changes in total, unless the first entry alone has more. reach is the index up to which the
// result is complete. If changes after index are missing, ok is false, dst is unchanged, and reach is
// the index from which to continue.
func (f *Feed) Since(shard cloakroom.ShardID, index uint64, limit int, dst []Change) (all []Change, reach uint64, ok bool) {
	return f.rings[shard].since(index, limit, dst)
}

// Reach returns the index of the newest log entry that the ring of a shard knows.
func (f *Feed) Reach(shard cloakroom.ShardID) uint64 { return f.rings[shard].reach() }

// Mirror is another node's answer about a shard that has no replica on this node.
type Mirror struct {
	Changes []Change // whole entries in ascending order
	Reach   uint64   // the index up to which Changes is complete
	Gap     bool     // changes before Reach are missing
	// Asked is when the node was asked, if its replica held a read lease and it sent all its
	// changes. Otherwise it is 0.
	Asked time.Duration
}

// Mirror adds another node's answer to a request for the changes after [Feed.Reach].
func (f *Feed) Mirror(shard cloakroom.ShardID, m Mirror) {
	f.rings[shard].mirror(&m)
}

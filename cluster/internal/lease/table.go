package lease

import (
	"slices"
	"sync"
	"time"
)

// Table records the leases that a leader has granted to the replicas of its group: voters, learners,
// former members, and itself. The zero value is empty.
type Table struct {
	mu       sync.Mutex
	term     uint64        // the newest term in which this replica is known to lead
	since    time.Duration // when term was recorded, which is not before it began
	founded  bool          // the group had no leader before term
	replicas []replica     // the replicas that were granted a lease; prune removes them when it expires
}

// replica holds the leases of one replica, which is identified by id.
type replica struct {
	id, node string
	applied  uint64  // the highest index that it has reported as applied
	grants   []grant // oldest first
}

// grant is one lease in the table.
type grant struct {
	index  uint64        // the holder applies this index before it uses the lease
	expiry time.Duration // when the lease's full length has passed
}

// maxGrants bounds the grants that are kept for one replica. A replica that renews six times per lease
// length stays below it.
const maxGrants = 8

// Lead records that this replica leads in term. now must be after its election.
func (t *Table) Lead(term uint64, now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lead(term, now)
}

func (t *Table) lead(term uint64, now time.Duration) {
	if term > t.term {
		t.term, t.since, t.founded = term, now, false
	}
}

// Bootstrap records that this replica leads in term, and that it is the group's first leader.
func (t *Table) Bootstrap(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == 0 {
		t.term, t.founded = term, true
	}
}

// PriorLeaseExpiry returns the time until which leases of earlier leaders may still be in use. The table does not
// know those leases. The time is in the past once this replica has led for one lease length, or if it
// is the group's first leader.
func (t *Table) PriorLeaseExpiry(term uint64, now, length time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lead(term, now)
	if t.founded && t.term == term {
		return 0
	}
	return t.since + length
}

// Record records a lease of that length for a replica on a node. It returns the result of index: the log index that the replica
// must apply before it uses the lease. It calls index under the table's lock. So a concurrent [Table.Before] either sees the
// lease, or ran earlier, in which case the lease's index is at least the one that Before was given.
func (t *Table) Record(term uint64, id, node string, now, length time.Duration, index func() uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lead(term, now)
	t.prune(now)
	at := slices.IndexFunc(t.replicas, func(r replica) bool { return r.id == id })
	if at < 0 {
		at = len(t.replicas)
		t.replicas = append(t.replicas, replica{id: id})
	}
	r := &t.replicas[at]
	r.node = node
	g := grant{index: index(), expiry: now + length}
	r.add(g)
	return g.index
}

// add appends a grant. It merges the grant into the last one if its index is not higher, or if there are
// already maxGrants. The merged grant has the lower index and the later expiry, which is the safe side.
func (r *replica) add(g grant) {
	n := len(r.grants)
	if n == 0 || r.grants[n-1].index < g.index && n < maxGrants {
		r.grants = append(r.grants, g)
		return
	}
	last := &r.grants[n-1]
	last.index, last.expiry = min(last.index, g.index), max(last.expiry, g.expiry)
}

// prune removes the expired grants, and the replicas that have none left.
func (t *Table) prune(now time.Duration) {
	for i := range t.replicas {
		r := &t.replicas[i]
		r.grants = slices.DeleteFunc(r.grants, func(g grant) bool { return g.expiry <= now })
	}
	t.replicas = slices.DeleteFunc(t.replicas, func(r replica) bool { return len(r.grants) == 0 })
}

// Applied records that a replica has applied an index. The recorded index never decreases.
func (t *Table) Applied(id string, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.replicas {
		if r := &t.replicas[i]; r.id == id {
			r.applied = max(r.applied, index)
		}
	}
}

// Grant is a result of [Table.Before]: a replica whose lease still lets it answer reads without having applied the given index.
type Grant struct {
	Replica, Node string
	Expires       time.Duration // latest time at which the replica's lease expires
}

// Before appends to dst the replicas that may, at the time now, answer reads from a state before index.
// The leader must already have applied index, so that all later leases include it.
func (t *Table) Before(index uint64, now time.Duration, dst []Grant) []Grant {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.replicas {
		r := &t.replicas[i]
		if r.applied >= index {
			continue
		}
		expiry := time.Duration(0)
		for _, g := range r.grants {
			if g.index < index {
				expiry = max(expiry, g.expiry)
			}
		}
		if expiry > now {
			dst = append(dst, Grant{r.id, r.node, expiry})
		}
	}
	return dst
}

// Len returns how many replicas hold a lease that this table granted.
func (t *Table) Len(now time.Duration) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.prune(now)
	return len(t.replicas)
}

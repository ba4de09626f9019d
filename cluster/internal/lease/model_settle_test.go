package lease_test

import (
	"slices"
	"time"

	"cloakroom/cluster/internal/lease"
)

// settles runs an erasure's barrier on a replica that believes that it leads, and on another one if that takes long.
func (w *world) settles(index, tries int) {
	if w.without == barrier {
		w.erased(index)
		return
	}
	flags, done := w.flags(), false
	if tries > 5 {
		return
	}
	if len(flags) > 0 {
		l := flags[w.rng.IntN(len(flags))]
		w.after(w.some(2*time.Millisecond), l, func() {
			if w.isEstablishedLeader(l) {
				l.once(index, func() {
					w.settle(l, index, func() {
						if !done {
							done = true
							w.erased(index)
						}
					})
				})
			}
		})
	}
	w.after(time.Second+w.some(4*time.Second), nil, func() {
		if !done {
			w.settles(index, tries+1)
		}
	})
}

// ackAfterLease acknowledges an erasure, whatever happens to its barrier, one lease length after it was known to be applied. The
// requesting node's clock measures that time.
func (w *world) ackAfterLease(index int, begun time.Duration) {
	left := time.Duration(float64(length) / w.nodes[index%nodes].rate)
	if w.without == sinceDone {
		left -= w.now - begun
	}
	w.after(max(left, 0), nil, func() {
		if w.settled < index {
			w.erased(index)
		}
	})
}

// settle runs the barrier on a leader that has applied the index in a term in which it still leads. Newer leaders therefore know of
// the erasure before they grant a lease, and no confirmation round is needed.
func (w *world) settle(l *replica, index int, then func()) {
	if l.term != l.led && w.without != stillLed {
		return
	}
	now, done := w.clock(l.node), false
	young := l.table.PriorLeaseExpiry(uint64(l.led), now, length)
	if w.without == youngLeader {
		young = 0
	}
	look := func() {
		now := w.clock(l.node)
		if !done && now >= young && len(w.standing(l, index, now)) == 0 {
			done = true
			then()
		}
	}
	at := func(over time.Duration) { // over is a time on the leader's clock
		w.after(time.Duration(float64(over-now)/l.node.rate)+time.Microsecond, l, look)
	}
	if young > now {
		w.count.young++
		at(young)
	}
	for _, s := range w.standing(l, index, now) {
		at(s.Expires)
		w.await(l, s, index, look)
	}
	look()
}

// standing returns the lease holders that may still answer from a state before an index.
func (w *world) standing(l *replica, index int, now time.Duration) []lease.Grant {
	all := l.table.Before(uint64(index), now, nil)
	config, _ := l.config()
	return slices.DeleteFunc(all, func(s lease.Grant) bool {
		r := w.named(s)
		switch w.without {
		case onlyMembers:
			return !config.has(r.number)
		case onlyVoters:
			return !slices.Contains(config.voters, r.number) && config.has(r.number)
		}
		return false
	})
}

// named returns the replica that a table entry refers to.
func (w *world) named(s lease.Grant) *replica {
	for _, r := range w.made {
		if r.id() == s.Replica {
			return r
		}
	}
	return &replica{number: -1}
}

// await asks one replica to say when it has applied an index.
func (w *world) await(l *replica, s lease.Grant, index int, then func()) {
	heard := func() {
		l.table.Applied(s.Replica, uint64(index))
		then()
	}
	for _, r := range w.made {
		if r.id() != s.Replica {
			continue
		}
		if r == l {
			heard()
			continue
		}
		w.ask(l, r, func(r *replica) {
			r.once(index, func() { w.send(r.node, l.node, l, heard) })
		})
	}
}

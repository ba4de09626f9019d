package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// simLease is the lease length in all simulations, and so the maximum staleness of a read at level lease.
const simLease = 3 * time.Second

// simLeaseRead is one subject as a read at level lease saw it.
type simLeaseRead struct {
	subject   int
	state     simState
	call, ret int64
	answered  int64  // when the node answered; a pause may delay the delivery
	after     uint64 // the index of its shard that it waited for; 0: none
	entry     uint64 // index of the entry that wrote the state; 0: none
	alone     bool   // the node was cut off and answered by itself, so staleness is measured at l.answered, not at l.call
	note      string
}

func (l simLeaseRead) String() string {
	return fmt.Sprintf("[%s,%s] saw %v under a lease after %d (%s)", moment(l.call), moment(l.ret), l.state, l.after, l.note)
}

// simAck is an acknowledged write that had an effect.
type simAck struct {
	subject int
	state   simState
	index   uint64
}

// look records the result of a lease read that has just ended.
func (h *simHistory) look(l simLeaseRead) {
	l.ret = h.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.looks = append(h.looks, l)
}

// ack notes where in the log of its shard a write is.
func (h *simHistory) ack(subject int, state simState, index uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acked = append(h.acked, simAck{subject, state, index})
}

// simErasure is an erasure that was acknowledged after its barrier.
type simErasure struct {
	subject   int
	call, ret int64
	index     uint64
	note      string
}

// settle records that a subject's erasure is acknowledged. No read that begins later may show a value.
func (h *simHistory) settle(e simErasure) {
	e.ret = h.now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.erasures = append(h.erasures, e)
	if h.settled[e.subject] == 0 {
		h.settled[e.subject] = e.ret
	}
}

// checkLooks returns the violations among the reads at level lease. It checks each read alone, because two of them may see old states
// in any order. The caller holds mu.
func (h *simHistory) checkLooks(ops map[int][]simOp) []string {
	looks := make(map[int][]simLeaseRead)
	for _, l := range h.looks {
		looks[l.subject] = append(looks[l.subject], l)
	}
	acks := make(map[int][]simAck)
	for _, a := range h.acked {
		acks[a.subject] = append(acks[a.subject], a)
	}
	var faults []string
	for _, subject := range slices.Sorted(maps.Keys(looks)) {
		zones, all := zonesOf(ops[subject])
		for _, l := range looks[subject] {
			fault := h.misplaced(l, zones, all)
			if fault == "" {
				fault = backwards(l, acks[subject])
			}
			if fault != "" {
				faults = append(faults, fmt.Sprintf("subject %d: %v: %s\n%s", subject, l, fault, formatOps(ops[subject])))
				break // one violation is enough
			}
		}
	}
	return faults
}

// misplaced explains why l fits into no order of a subject's operations, or returns "". The state that l saw must have been written,
// and must have been current at most a lease earlier. l may see a state early: a replica may apply an entry before its leader does,
// and linearizable reads need not show an unacknowledged write. Once an erasure is acknowledged, l must see it.
func (h *simHistory) misplaced(l simLeaseRead, zones []zone, all map[simState]*zone) string {
	if why, void := h.void[simVersion{l.subject, l.state}]; void {
		return "it was refused: " + why
	}
	if at := h.settled[l.subject]; at != 0 && at < l.call && l.state != simErased {
		return "its erasure was acknowledged at " + moment(at)
	}
	z := zone{state: l.state, first: never, last: -1, written: never}
	if known := all[l.state]; known != nil {
		z = *known
	} else if l.state == simAbsent {
		z.first, z.written = -1, -1
	}
	from := l.earliest()
	switch gone := all[simErased]; {
	case l.ret < z.written:
		return "nobody had written it yet"
	case l.state == simErased || z.last >= from:
		return "" // it adds nothing
	case gone != nil && gone.needed && gone.first < from:
		return "it was erased before"
	}
	z.last = from
	for i := range zones {
		if other := &zones[i]; other.state != z.state && clash(&z, other) {
			return fmt.Sprintf("%v is in its way", other.state)
		}
	}
	return ""
}

// earliest returns the earliest moment whose state l may return.
func (l simLeaseRead) earliest() int64 {
	if l.alone {
		return l.answered - int64(simLease)
	}
	return l.call - int64(simLease)
}

// backwards names a write that l waited for but did not see, or returns "".
func backwards(l simLeaseRead, acks []simAck) string {
	if l.after == 0 || l.state == simErased {
		return ""
	}
	var late simAck
	for _, a := range acks {
		if a.index <= l.after && a.index > late.index {
			late = a
		}
	}
	if late.index <= l.entry || late.state == l.state {
		return ""
	}
	return fmt.Sprintf("%v was written at %d", late.state, late.index)
}

package subjects

import (
	"container/heap"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
)

const (
	// agendaReach is how far an agenda looks ahead, in seconds. A walk through the shard
	// fills it twice in that time.
	agendaReach = 3600
	// agendaRoom bounds the entries of one shard, which take about 60 bytes each.
	agendaRoom = 1 << 16
)

// noteDue has a write tell the shard's leader of an expiry that the next walk could miss.
func noteDue(c *command.Command, end uint32, now time.Time) {
	if end != 0 && int64(end) <= now.Unix()+agendaReach && (c.Value == 0 || uint64(end) < c.Value) {
		c.Value = uint64(end)
	}
}

// appointment says that something of a subject expires at that time, in Unix seconds.
type appointment struct {
	subject cloakroom.Token
	at      uint32
}

// agenda lists the subjects of a shard of which something expires soon. Only the shard's
// leader keeps one. It is safe for concurrent use.
type agenda struct {
	mu       sync.Mutex
	earliest map[cloakroom.Token]uint32 // nil: not kept
	queue    appointments               // may hold some that an earlier one has replaced
	covered  uint32                     // expiries up to here are listed, or were announced
	nextWalk uint32
}

// drop stops keeping the agenda until the next walk.
func (a *agenda) drop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.earliest, a.queue = nil, nil
}

// beginWalk reports whether a walk is due, and from which time on it must announce expiries.
func (a *agenda) beginWalk(now uint32) (from uint32, due bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	// Nobody knows what the last leader has announced, or what holds after the time was set back.
	if a.earliest == nil || a.nextWalk > now+agendaReach/2 {
		a.earliest, a.queue, a.covered, a.nextWalk = make(map[cloakroom.Token]uint32), nil, 0, 0
	}
	if now < a.nextWalk {
		return 0, false
	}
	from = a.covered + 1
	a.covered, a.nextWalk = now+agendaReach, now+agendaReach/2
	return from, true
}

// add lists an expiry. If there is no room, a walk at that time finds it.
func (a *agenda) add(next appointment) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch at, listed := a.earliest[next.subject]; {
	case a.earliest == nil, listed && at <= next.at:
	case len(a.queue) >= agendaRoom:
		a.covered, a.nextWalk = min(a.covered, next.at-1), min(a.nextWalk, next.at)
	default:
		a.earliest[next.subject] = next.at
		a.queue = append(a.queue, next) // heap.Push would allocate
		heap.Fix(&a.queue, len(a.queue)-1)
	}
}

// take removes and returns the appointments that are due.
func (a *agenda) take(now uint32) (due []appointment) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.queue) > 0 && a.queue[0].at <= now && len(due) < sweepBatch {
		if next := heap.Pop(&a.queue).(appointment); a.earliest[next.subject] == next.at {
			delete(a.earliest, next.subject)
			due = append(due, next)
		}
	}
	return due
}

// appointments is a heap with the earliest on top.
type appointments []appointment

func (q appointments) Len() int           { return len(q) }
func (q appointments) Less(i, j int) bool { return q[i].at < q[j].at }
func (q appointments) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *appointments) Push(x any)        { *q = append(*q, x.(appointment)) }

func (q *appointments) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

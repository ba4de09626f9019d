package expiry

import (
	"container/heap"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/subjects/internal/store"
)

const (
	// scheduleHorizon is how far a schedule looks ahead, in seconds. The shard is walked twice in that time
	// to fill the schedule.
	scheduleHorizon = 3600
	// scheduleCapacity limits the entries of one shard, which take about 60 bytes each.
	scheduleCapacity = 1 << 16
)

// NoteDue sets c.Value to the expiry time end, if that is within scheduleHorizon and the earliest so far. The shard's leader then
// adds it to its [Schedule], because the next pass through the shard's subjects could come too late.
func NoteDue(c *command.Command, end uint32, now time.Time) {
	if end != 0 && int64(end) <= now.Unix()+scheduleHorizon && (c.Value == 0 || uint64(end) < c.Value) {
		c.Value = uint64(end)
	}
}

// Due says that a subject or one of its values expires at a time, in Unix seconds.
type Due struct {
	Subject cloakroom.RecordToken
	At      uint32
}

// Schedule lists the subjects of a shard that have an expiry soon. Only the shard's leader maintains one.
// It is safe for concurrent use.
type Schedule struct {
	mu       sync.Mutex
	earliest map[cloakroom.RecordToken]uint32 // nil while the schedule is inactive
	queue    expiryHeap                       // may hold entries that an earlier expiry has superseded
	covered  uint32                           // expiries up to here are listed, or were announced
	nextWalk uint32
}

// Drop empties the schedule, and deactivates it until the next walk.
func (a *Schedule) Drop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.earliest, a.queue = nil, nil
}

// beginWalk reports whether a walk is due, and from which time on it must announce expiries.
func (a *Schedule) beginWalk(now uint32) (from uint32, due bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	// Start over if this node has just become leader or the time was set back: it is then unknown which
	// expiries were announced.
	if a.earliest == nil || a.nextWalk > now+scheduleHorizon/2 {
		a.earliest = make(map[cloakroom.RecordToken]uint32)
		a.queue = nil
		a.covered = 0
		a.nextWalk = 0
	}
	if now < a.nextWalk {
		return 0, false
	}
	from = a.covered + 1
	a.covered, a.nextWalk = now+scheduleHorizon, now+scheduleHorizon/2
	return from, true
}

// Add schedules an expiry. If the schedule is full, it moves the next walk forward to that time instead.
func (a *Schedule) Add(next Due) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch at, listed := a.earliest[next.Subject]; {
	case a.earliest == nil, listed && at <= next.At:
	case len(a.queue) >= scheduleCapacity:
		a.covered, a.nextWalk = min(a.covered, next.At-1), min(a.nextWalk, next.At)
	default:
		a.earliest[next.Subject] = next.At
		a.queue = append(a.queue, next) // heap.Push would allocate
		heap.Fix(&a.queue, len(a.queue)-1)
	}
}

// take removes and returns up to BatchSize entries that are due.
func (a *Schedule) take(now uint32) (due []Due) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.queue) > 0 && a.queue[0].At <= now && len(due) < store.BatchSize {
		if next := heap.Pop(&a.queue).(Due); a.earliest[next.Subject] == next.At {
			delete(a.earliest, next.Subject)
			due = append(due, next)
		}
	}
	return due
}

// expiryHeap is a heap with the earliest expiry on top.
type expiryHeap []Due

func (q expiryHeap) Len() int           { return len(q) }
func (q expiryHeap) Less(i, j int) bool { return q[i].At < q[j].At }
func (q expiryHeap) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *expiryHeap) Push(x any)        { *q = append(*q, x.(Due)) }

func (q *expiryHeap) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

package events

import (
	"slices"
	"sort"
	"sync"
	"time"
)

// changeBytes is the size of a Change; a test checks it.
const changeBytes = 32

// ring holds the latest changes of one shard. Changes have local sequence numbers: begin is the number
// of the oldest change held, and end the number of the next. A subscriber whose position is before
// begin has a gap.
//
// The lock is held only to copy one entry or a bounded number of changes, so a slow subscriber never
// blocks the shard.
type ring struct {
	limit      int // changes held at most
	mu         sync.Mutex
	changes    []Change // once there are limit changes, each new one overwrites the oldest
	oldest     int      // position in changes of the change numbered begin
	begin, end uint64
	floor      uint64        // the ring holds all changes of the entries after floor, up to last
	last       uint64        // index of the newest known entry
	hasReplica bool          // a local replica has applied or restored something
	asked      time.Duration // the latest Mirror.Asked; 0 if there was none
}

// apply adds one log entry, unless the ring already knows it.
func (r *ring) apply(index uint64, changes []Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasReplica = true
	if index > r.last {
		r.append(index, changes)
	}
}

// append adds the changes of one entry. An entry that is larger than the ring becomes a gap.
func (r *ring) append(index uint64, changes []Change) {
	if len(changes) > r.limit {
		r.skipTo(index)
		return
	}
	for i := range changes {
		c := changes[i]
		c.Index = index
		if len(r.changes) < r.limit {
			r.grow()
			r.changes = append(r.changes, c)
		} else {
			r.floor = r.changes[r.oldest].Index // that entry is no longer complete
			r.changes[r.oldest] = c
			r.begin++
			r.oldest++
			if r.oldest == r.limit {
				r.oldest = 0
			}
		}
		r.end++
	}
	r.last = index
}

// grow makes sure that there is capacity for one more change. It never grows beyond limit.
func (r *ring) grow() {
	if n := len(r.changes); n == cap(r.changes) {
		r.changes = append(make([]Change, 0, min(max(2*n, minRing), r.limit)), r.changes...)
	}
}

// restored notes that the shard's state jumped to index. That is a gap, unless the ring already
// reaches index.
func (r *ring) restored(index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasReplica = true
	if index > r.last {
		r.skipTo(index)
	}
}

// skipTo empties the ring and continues after index. It skips one sequence number, so that every
// subscriber's position is before begin and it sees the gap.
func (r *ring) skipTo(index uint64) {
	r.changes, r.oldest = r.changes[:0], 0
	r.end++
	r.begin = r.end
	r.floor, r.last = index, index
}

// mirror implements [Feed.Mirror].
func (r *ring) mirror(m *Mirror) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case m.Gap && m.Reach > r.last:
		r.skipTo(m.Reach)
	case !m.Gap:
		for rest := m.Changes; len(rest) > 0; {
			index := rest[0].Index
			n := slices.IndexFunc(rest, func(c Change) bool { return c.Index != index })
			if n < 0 {
				n = len(rest)
			}
			if index > r.last {
				r.append(index, rest[:n])
			}
			rest = rest[n:]
		}
		r.last = max(r.last, m.Reach)
	}
	r.asked = max(r.asked, m.Asked)
}

// at returns the change with that sequence number, which must be in the ring.
func (r *ring) at(number uint64) *Change {
	i := r.oldest + int(number-r.begin)
	if i >= len(r.changes) {
		i -= len(r.changes)
	}
	return &r.changes[i]
}

// after returns the sequence number of the first change after index, or end if there is none.
// The ring must hold the entry at index, or index must be at least floor.
func (r *ring) after(index uint64) uint64 {
	held := int(r.end - r.begin)
	return r.begin + uint64(sort.Search(held, func(i int) bool { return r.at(r.begin+uint64(i)).Index > index }))
}

// seek returns the sequence number of the first change after index, and false if changes after
// index are missing. A ring that knows no entry yet starts at index.
func (r *ring) seek(index uint64) (number uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.hasReplica && r.last == 0 {
		r.floor, r.last = index, index
	}
	if index < r.floor {
		return 0, false
	}
	return r.after(index), true
}

// tail returns the sequence number of the next change and the index of the newest entry.
func (r *ring) tail() (number, last uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.end, r.last
}

// read copies changes to dst, starting at the given sequence number. It returns how many it copied,
// whether it reached the end, and the index of the newest entry. ok is false if the ring no longer
// holds that number.
func (r *ring) read(number uint64, dst []Change) (n int, all bool, last uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if number < r.begin {
		return 0, false, 0, false
	}
	for ; n < len(dst) && number < r.end; n++ {
		dst[n] = *r.at(number)
		number++
	}
	return n, number == r.end, r.last, true
}

// since implements [Feed.Since].
func (r *ring) since(index uint64, limit int, dst []Change) (all []Change, reach uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if index < r.floor {
		return dst, r.last, false
	}
	from := r.after(index)
	n := int(r.end - from)
	reach = max(r.last, index)
	if n > limit {
		n, reach = r.wholeEntries(from, limit)
	}
	for i := range n {
		dst = append(dst, *r.at(from + uint64(i)))
	}
	return dst, reach, true
}

// wholeEntries returns how many changes, starting at from, form whole entries within limit, and the
// index of the last of these entries. It always includes the first entry. The ring must hold more
// than limit changes starting at from.
func (r *ring) wholeEntries(from uint64, limit int) (n int, reach uint64) {
	cut := r.at(from + uint64(limit)).Index // the entry of the first change beyond limit
	first := r.at(from).Index
	if cut != first {
		n = sort.Search(limit, func(i int) bool { return r.at(from+uint64(i)).Index >= cut })
		return n, r.at(from + uint64(n) - 1).Index
	}
	return int(r.after(first) - from), first
}

func (r *ring) reach() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

func (r *ring) completeAt() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.asked
}

func (r *ring) len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int(r.end - r.begin)
}

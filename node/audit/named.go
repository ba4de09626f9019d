package audit

import (
	"sync"

	"cloakroom/node/internal/hashmap"
)

// period is the time in which the log names a person only once for each kind of read: one hour of the clock. A failed
// fsync also ends it, because the kernel may have dropped the lines that named them.
type period struct {
	hour         int64
	syncFailures uint64
}

// maxKinds bounds the kinds of reads that are packed eight to a map entry in one period. Further kinds get their own
// entries.
const maxKinds = 4096

// namedSet remembers whom the log has named in a period. It maps a mark, which is a hash of the pseudonym, to a byte
// with one bit for each of eight kinds of reads, so that ten services that read the same people do not take ten times
// the memory. If a mark is evicted, the person is named again.
type namedSet struct {
	period    period
	positions sync.Map // kind → markPosition

	mu    sync.Mutex // held for changes; readers take no lock
	marks hashmap.Map
	kinds int
}

// markPosition locates the marks of one kind of read.
type markPosition struct {
	group uint64 // added to the hash of a person
	bit   byte
}

// positionOf returns the position of a kind of read, and assigns the next free one to a new kind.
// Eight kinds share a group, with one bit each. The multiplier is 2^64 divided by the golden ratio, and spreads the
// groups over all 64 bits; the product is meant to overflow. After maxKinds kinds, a new kind is not stored, and its
// own hash serves as its group.
func (n *namedSet) positionOf(kind uint64) markPosition {
	if p, known := n.positions.Load(kind); known {
		return p.(markPosition)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.kinds == maxKinds {
		return markPosition{kind, 1}
	}
	p, known := n.positions.LoadOrStore(kind, markPosition{uint64(n.kinds/8) * 0x9e3779b97f4a7c15, 1 << (n.kinds % 8)})
	if !known {
		n.kinds++
	}
	return p.(markPosition)
}

// add sets bit in each mark, to record that the log names these people.
func (n *namedSet) add(marks []uint64, bit byte) {
	n.marks.Prefetch(marks) // findNew has prefetched them, but the goroutine may have moved to another core since
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, mark := range marks {
		if others, _ := n.marks.Swap(mark, bit); others&^bit != 0 {
			n.marks.Swap(mark, others|bit)
		}
	}
}

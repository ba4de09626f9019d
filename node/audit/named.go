package audit

const (
	minSlots = 1 << 10
	maxSlots = 1 << 21 // 16 MiB, for 1.5 million marks
)

// named is a set of marks. A mark is a hash that stands for "the log names this person
// for this kind of read in this hour". A full set forgets everything, so people are named
// again. It is a table with linear probing, in which 0 means free.
type named struct {
	slots []uint64
	used  int
	sum   uint64 // keeps the compiler from dropping the loads of prefetch
}

// slot returns where a mark is, or would go.
func (n *named) slot(mark uint64) *uint64 {
	mask := uint64(len(n.slots) - 1)
	at := mark & mask
	for n.slots[at] != mark && n.slots[at] != 0 {
		at = (at + 1) & mask
	}
	return &n.slots[at]
}

// prefetch loads the slots of marks in a loop without branches, so that the cache misses overlap.
func (n *named) prefetch(marks []uint64) {
	if n.used == 0 {
		return
	}
	sum, mask := uint64(0), uint64(len(n.slots)-1)
	for _, mark := range marks {
		sum += n.slots[mark&mask] + n.slots[(mark+4)&mask] // a probe may reach the next cache line
	}
	n.sum = sum
}

func (n *named) has(mark uint64) bool { return n.used > 0 && *n.slot(mark) != 0 }

func (n *named) add(mark uint64) {
	if n.used >= len(n.slots)/4*3 {
		n.makeRoom()
	}
	if slot := n.slot(mark); *slot != mark {
		*slot = mark
		n.used++
	}
}

func (n *named) makeRoom() {
	if len(n.slots) == maxSlots {
		n.forget()
		return
	}
	old := n.slots
	n.slots = make([]uint64, max(minSlots, 2*len(old)))
	for _, mark := range old {
		if mark != 0 {
			*n.slot(mark) = mark
		}
	}
}

func (n *named) forget() {
	clear(n.slots)
	n.used = 0
}

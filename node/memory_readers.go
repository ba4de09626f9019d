package node

// Each budget, and the audit log, has a set of the people who were read. The sets are on the heap, and may forget
// people, who are then counted or named again. So they get the room that the rest of the heap leaves.

// minReadersBytes is the memory that one set may take, however small the node is.
const minReadersBytes = 16 << 20

// readersBytes bounds the memory of one set. A subject takes a tenth as much there as in the records, so most subjects
// of a full node fit.
func (cfg *Config) readersBytes() int { return int(max(cfg.Memory.Limit/16, minReadersBytes)) }

// leastForBudgets returns the memory that the budgets' sets always get together: enough for one that is full, beside
// some small ones. each is the bound of one set, here and below.
func leastForBudgets(each int) int { return each + each/8 }

// heapBesideRecords returns how much the heap may hold on a node with a configured limit, given the memory that is
// there and what the records take. The garbage collector lets such a node's heap grow to twice its content.
func heapBesideRecords(there, records int64) int64 {
	return max((there-programBytes-records)/2, minHeap)
}

// heapUse tells the sets from the rest of the live heap.
type heapUse struct {
	live, sets int // at the last update
	rest       int
}

// update takes the size of the live heap, which changes only with a garbage collection, and that of the sets.
func (u *heapUse) update(live, sets int) {
	if live != u.live {
		u.rest = max(live-max(sets, u.sets), 0) // the sets may have shrunk since the collection
	}
	u.live = live
	u.sets = sets
}

// roomWithin returns the room for all sets under a limit of the heap. A third of what is left stays free for garbage.
func (u *heapUse) roomWithin(limit int) int { return max(limit-u.rest, 0) / 3 * 2 }

// roomForBudgets returns the budgets' part of the room.
func roomForBudgets(room, each int) int { return max(room-each, leastForBudgets(each)) }

// roomForAudit returns the audit log's part of the room, while the budgets take that many bytes. It gives way to them,
// because forgetting only makes the log longer. The result changes in steps, since each smaller one rebuilds the set.
func roomForAudit(room, each, budgets int) int {
	left := room - budgets
	if left >= each {
		return each
	}
	step := each / 8
	return max(left/step*step, minReadersBytes)
}

// readersUse returns the memory of all sets.
func (n *Node) readersUse() int {
	u := n.unsealed.Load()
	if u == nil {
		return 0
	}
	return u.budgets.Bytes() + u.trail.Bytes()
}

// fitReaders divides room among the sets.
func (n *Node) fitReaders(room int) {
	u := n.unsealed.Load()
	if u == nil {
		return
	}
	each := n.cfg.readersBytes()
	u.budgets.Fit(roomForBudgets(room, each))
	u.trail.Fit(roomForAudit(room, each, u.budgets.Bytes()))
}

// spareHeap returns how much a count of duplicates may add to the heap now. With less than the least of that, it would
// read all values too often.
func (n *Node) spareHeap() int {
	return max(int(n.spare.Load()), n.cfg.readersBytes()/4, minReadersBytes)
}

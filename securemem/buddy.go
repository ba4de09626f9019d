package securemem

import (
	"iter"
	"math/bits"
)

// leafBytes is the smallest buffer.
const leafBytes = 4 << 10

// buddy is a buddy allocator (Knuth, TAOCP 1, 2.5) for blocks of 4 KiB × 2^order. A block is
// identified by its first leaf, which is the index of a 4 KiB unit. The block freed last is allocated
// first, because it is still in the CPU cache. The bookkeeping is on the Go heap.
//
// The caller provides the locking.
type buddy struct {
	heads []int32 // for each order, its first free leaf; -1: none
	next  []int32 // for each leaf, the next free block of its order
	prev  []int32
	state []int8 // for each leaf, the order of the free block that starts there; else -1
}

const (
	none    = -1
	notFree = -1
)

// newBuddy divides leaves, a multiple of 1<<top, into free blocks of order top.
func newBuddy(leaves, top int) *buddy {
	b := &buddy{
		heads: make([]int32, top+1), next: make([]int32, leaves),
		prev: make([]int32, leaves), state: make([]int8, leaves),
	}
	for i := range b.heads {
		b.heads[i] = none
	}
	for i := range b.state {
		b.state[i] = notFree
	}
	for at := leaves - 1<<top; at >= 0; at -= 1 << top {
		b.push(int32(at), top)
	}
	return b
}

// orderFor returns the lowest order whose blocks hold n bytes. A block has leafBytes << order bytes.
func orderFor(n int) int {
	return bits.Len(uint(max(n, 1)-1) / leafBytes)
}

// alloc allocates a block of the given order and returns its first leaf.
func (b *buddy) alloc(order int) (leaf int32, ok bool) {
	from := order
	for from < len(b.heads) && b.heads[from] == none {
		from++
	}
	if from == len(b.heads) {
		return 0, false
	}
	leaf = b.heads[from]
	b.remove(leaf, from)
	for from > order {
		from--
		b.push(leaf+1<<from, from)
	}
	return leaf, true
}

// free takes a block back and merges it with its free neighbours.
func (b *buddy) free(leaf int32, order int) {
	for order < len(b.heads)-1 {
		neighbour := leaf ^ 1<<order
		if b.state[neighbour] != int8(order) {
			break
		}
		b.remove(neighbour, order)
		leaf &^= 1 << order
		order++
	}
	b.push(leaf, order)
}

// used yields the leaves that are in no free block.
func (b *buddy) used() iter.Seq[int] {
	return func(yield func(int) bool) {
		for leaf := 0; leaf < len(b.state); leaf++ {
			if order := b.state[leaf]; order != notFree {
				leaf += 1<<order - 1
			} else if !yield(leaf) {
				return
			}
		}
	}
}

// push puts a block at the front of the free list of its order.
func (b *buddy) push(leaf int32, order int) {
	first := b.heads[order]
	b.next[leaf] = first
	b.prev[leaf] = none
	b.state[leaf] = int8(order)
	if first != none {
		b.prev[first] = leaf
	}
	b.heads[order] = leaf
}

// remove takes a block off the free list of its order.
func (b *buddy) remove(leaf int32, order int) {
	next := b.next[leaf]
	prev := b.prev[leaf]
	if prev == none {
		b.heads[order] = next
	} else {
		b.next[prev] = next
	}
	if next != none {
		b.prev[next] = prev
	}
	b.state[leaf] = notFree
}

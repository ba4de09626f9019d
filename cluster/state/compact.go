package state

import (
	"math"

	"cloakroom/securemem"
)

// Compact moves records and index pages together, so that the memory of erased, expired and overwritten records
// returns to the arena. It changes nothing that a read or a snapshot shows. Only one call may run at a time.
//
// Compact works in short steps, and calls yield without a lock before each. It stops if yield returns false, if a view
// is open, or during a restore. The next call then does the rest.
func (m *Machine) Compact(yield func() bool) {
	locked := func(step func()) bool {
		if !yield() || m.restoring.Load() {
			return false
		}
		m.applyMu.Lock() // Apply reads the addresses of index pages without mu
		defer m.applyMu.Unlock()
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.views > 0 || len(m.deferred) > 0 {
			return false
		}
		step()
		return true
	}
	m.slab.Compact(locked, func(c *securemem.Compaction) bool {
		for at := (compactCursor{}); at.prefix <= math.MaxUint32; {
			if !locked(func() { m.index.compact(c, &at) }) {
				return false
			}
		}
		return true
	})
}

// compactCursor is the next bucket to compact.
type compactCursor struct {
	prefix  uint64
	segment *segment
	bucket  uint32
}

// compact does one step within the cursor's segment, and advances the cursor. A cell lacks the last byte of its
// token, so only a scan finds its index entry.
func (x *index) compact(c *securemem.Compaction, at *compactCursor) {
	s := x.segment(uint32(at.prefix))
	if s != at.segment { // the next segment, or one that was rebuilt meanwhile
		at.segment, at.bucket = s, 0
	}
	for ; at.bucket < s.buckets; at.bucket++ {
		if c.StepDone() {
			return
		}
		b := s.bucket(at.bucket)
		for i := range bucketEntries {
			if ref := b.ref(i); ref != 0 {
				if to := c.Move(ref); to != ref {
					b.set(i, b.tag(i), to, b.flags(i))
				}
			}
		}
	}
	for i, p := range s.pages {
		s.pages[i] = (*page)(c.MovePages(p[:]))
	}
	at.prefix = uint64(s.prefix) + 1<<(32-s.depth)
}

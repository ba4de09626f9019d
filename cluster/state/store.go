package state

import (
	"fmt"

	"cloakroom"
	"cloakroom/securemem"
)

// store puts a record into a new slot, and returns the slot and the flags for its index entry.
// kind is subject, or 0 for a field. The caller of store, free and wipe holds mu.
func (m *Machine) store(token *cloakroom.Token, record []byte, kind mark) (securemem.Ref, mark, error) {
	var number uint8
	var before []byte
	if kind&subject == 0 {
		number, record = m.heads.take(record)
		before = []byte{number}
	}
	ref, slot, err := m.slab.Alloc(slotHead + len(before) + len(record))
	if err != nil {
		m.heads.release(number)
		return 0, 0, fmt.Errorf("store record: %w", err)
	}
	return ref, kind | fillSlot(slot, token, before, record), nil
}

// deferredSlot is a slot that was freed while a view may still read it.
type parkedSlot struct {
	ref  securemem.Ref
	mark mark
}

// free wipes a slot, or defers that until no view can read it.
func (m *Machine) free(ref securemem.Ref, kind mark) {
	if m.views > 0 {
		m.parked = append(m.parked, parkedSlot{ref, kind})
		return
	}
	m.wipe(ref, kind)
}

// wipe frees a slot immediately and releases its head.
func (m *Machine) wipe(ref securemem.Ref, kind mark) {
	if kind&subject == 0 {
		m.heads.release(m.slab.Bytes(ref)[slotHead])
	}
	m.slab.Free(ref)
}

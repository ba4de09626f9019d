package state

import (
	"fmt"

	"cloakroom"
	"cloakroom/securemem"
)

// store puts a record into a new slot, and returns the slot with the mark for its index entry.
// kind is subject, or 0 for a field. The caller holds mu, as for free and wipe.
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

// parkedSlot is a slot that was freed while a view may read it.
type parkedSlot struct {
	ref  securemem.Ref
	mark mark
}

// free wipes a slot, or parks it while a view may read it.
func (m *Machine) free(ref securemem.Ref, kind mark) {
	if m.views > 0 {
		m.parked = append(m.parked, parkedSlot{ref, kind})
		return
	}
	m.wipe(ref, kind)
}

// wipe undoes store.
func (m *Machine) wipe(ref securemem.Ref, kind mark) {
	if kind&subject == 0 {
		m.heads.release(m.slab.Bytes(ref)[slotHead])
	}
	m.slab.Free(ref)
}

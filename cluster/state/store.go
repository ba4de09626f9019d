package state

import (
	"fmt"

	"cloakroom"
	"cloakroom/securemem"
)

// store puts a record into a new slot, and returns the slot and the flags for its index entry.
// kind is the subject flag, or 0 for a field's record. The caller of store, free and wipe holds mu.
func (m *Machine) store(token *cloakroom.RecordToken, record []byte, kind flags) (securemem.Ref, flags, error) {
	var number uint8
	var prefix []byte
	if kind&subject == 0 {
		number, record = m.heads.acquire(record)
		prefix = []byte{number}
	}
	ref, slot, err := m.slab.Alloc(slotHead + len(prefix) + len(record))
	if err != nil {
		m.heads.release(number)
		return 0, 0, fmt.Errorf("store record: %w", err)
	}
	kind |= fillSlot(slot, token, prefix, record)
	m.epochs.add(m.epochOf(slot, kind), 1)
	return ref, kind, nil
}

// deferredSlot is a slot that was freed while a view may still read it.
type deferredSlot struct {
	ref   securemem.Ref
	flags flags
}

// free wipes a slot, or defers that until no view can read it.
func (m *Machine) free(ref securemem.Ref, kind flags) {
	m.epochs.add(m.epochOf(m.slab.Bytes(ref), kind), -1)
	if m.views > 0 {
		m.deferred = append(m.deferred, deferredSlot{ref, kind})
		return
	}
	m.wipe(ref, kind)
}

// wipe frees a slot immediately and releases its head.
func (m *Machine) wipe(ref securemem.Ref, kind flags) {
	if kind&subject == 0 {
		m.heads.release(m.slab.Bytes(ref)[slotHead])
	}
	m.slab.Free(ref)
}

package state

import (
	"fmt"

	"cloakroom"
	"cloakroom/securemem"
)

// store puts a record into a new cell, and returns the cell and the flags for its index entry.
// kind is the subject flag, or 0 for a field's record. The caller of store, free and wipe holds mu.
func (m *Machine) store(token *cloakroom.RecordToken, record []byte, kind flags) (securemem.Ref, flags, error) {
	var number uint8
	var prefix []byte
	if kind&subject == 0 {
		number, record = m.heads.acquire(record)
		prefix = []byte{number}
	}
	ref, cell, err := m.slab.Alloc(cellHead + len(prefix) + len(record))
	if err != nil {
		m.heads.release(number)
		return 0, 0, fmt.Errorf("store record: %w", err)
	}
	kind |= fillCell(cell, token, prefix, record)
	m.epochs.add(m.epochOf(cell, kind), 1)
	return ref, kind, nil
}

// deferredCell is a cell that was freed while a view may still read it.
type deferredCell struct {
	ref   securemem.Ref
	flags flags
}

// free wipes a cell, or defers that until no view can read it.
func (m *Machine) free(ref securemem.Ref, kind flags) {
	m.epochs.add(m.epochOf(m.slab.Bytes(ref), kind), -1)
	if m.views > 0 {
		m.deferred = append(m.deferred, deferredCell{ref, kind})
		return
	}
	m.wipe(ref, kind)
}

// wipe frees a cell immediately and releases its head.
func (m *Machine) wipe(ref securemem.Ref, kind flags) {
	if kind&subject == 0 {
		m.heads.release(m.slab.Bytes(ref)[cellHead])
	}
	m.slab.Free(ref)
}

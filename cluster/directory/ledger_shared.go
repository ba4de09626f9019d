package directory

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"cloakroom"
)

// From cluster level 4 on, the erased fields of one subject share a row of the ledger. The ledger's limit then applies only to
// rows for fields, so a whole subject can always be erased. DESIGN.md has the reasons.

// sharedRow takes the place of the field in a row that several fields share.
const sharedRow cloakroom.FieldNumber = math.MaxUint16

// FieldSet is a set of declared fields. Its lowest bit is [cloakroom.FirstField].
type FieldSet uint64

// FieldSetOf returns the set of the fields. It leaves out numbers with [revertibleBit], so their rows are never shared.
func FieldSetOf(fields ...cloakroom.FieldNumber) (s FieldSet) {
	for _, f := range fields {
		s |= 1 << (f - cloakroom.FirstField)
	}
	return s
}

func (s FieldSet) numbers() (fields []cloakroom.FieldNumber) {
	for ; s != 0; s &= s - 1 {
		fields = append(fields, cloakroom.FirstField+cloakroom.FieldNumber(bits.TrailingZeros64(uint64(s))))
	}
	return fields
}

// shared returns the fields of a shared row.
func (r *row) shared() FieldSet { return FieldSet(binary.BigEndian.Uint64(r[38:])) }

// with returns a copy of r with the field number f and the field set. set must be empty unless f is sharedRow.
func (r row) with(f cloakroom.FieldNumber, set FieldSet) *row {
	binary.BigEndian.PutUint16(r[16:], uint16(f))
	binary.BigEndian.PutUint64(r[38:], uint64(set))
	return &r
}

// record adds all entries by the rules of v's level, or none if the ledger is full.
func (l *ledger) record(v *View, entries ...Erasure) (changed, full bool) {
	if !v.Features().SharedLedgerRows() {
		var rows []row
		for i := range entries {
			rows = entries[i].appendRows(rows)
		}
		return l.add(rows, v.LedgerLimit())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count-l.whole >= v.LedgerLimit() && slices.ContainsFunc(entries, func(e Erasure) bool { return len(e.Fields) > 0 }) {
		return false, true
	}
	for _, e := range entries {
		for _, r := range e.appendRows(nil) {
			if !l.covers(&r) {
				l.putOrShare(&r, e.Empty)
				changed = true
			}
		}
	}
	return changed, false
}

// putOrShare records r, which the ledger does not cover yet. empty has the fields without a value after r. If r's field
// is one of them, it joins the subject's shared row, which gets r's index. A field of that row that has a value again
// gets its own row with the old index, so that a restore keeps the new value.
func (l *ledger) putOrShare(r *row, empty FieldSet) {
	var old row
	if at := l.find(r.with(sharedRow, 0).key()); at >= 0 {
		old = *l.at(at)
	}
	own := FieldSetOf(r.field())
	if own&empty == 0 || r.index() < old.index() {
		l.put(r)
		return
	}
	if r.index() == old.index() {
		empty |= old.shared()
	}
	l.put(r.with(sharedRow, old.shared()&empty|own))
	for _, f := range (old.shared() &^ empty).numbers() {
		if behind := old.with(f, 0); !l.covers(behind) {
			l.put(behind)
		}
	}
}

// ErasureLimit returns the [Machine.ErasureCount] at which the ledger is full. Each erased subject
// raises the limit by one, and a full ledger refuses only erasures of fields. It is safe for concurrent use.
func (m *Machine) ErasureLimit() int {
	v := m.Load()
	m.ledger.mu.Lock()
	defer m.ledger.mu.Unlock()
	return v.LedgerLimit() + m.ledger.whole
}

// WasCleared reports whether the ledger has a row of any kind for one field of a subject. It is safe for concurrent use.
func (m *Machine) WasCleared(shard cloakroom.ShardID, subject cloakroom.RecordToken, field cloakroom.FieldNumber) bool {
	l := &m.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.generations, func(generation uint32) bool {
		e := Erasure{Subject: subject, Shard: shard, Generation: generation}
		erased := e.row(field)
		revertible := e.row(field | revertibleBit)
		return l.covers(&erased) || l.covers(&revertible)
	})
}

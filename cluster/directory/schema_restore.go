package directory

import (
	"slices"
	"time"

	"cloakroom"
)

// RestoreWindow is how long a retired field can become live again. A restore need not touch the values,
// because they expire and are erased as if the field had never been retired.
const RestoreWindow = 7 * 24 * time.Hour

// Restorable reports whether a change at that time, in Unix seconds, can restore f.
func (f *Field) Restorable(at uint32) bool { return at != 0 && at < f.RestoreUntil }

// LateRestores returns a fault for each retired field that a change restores too late.
func (s *Schema) LateRestores(cmd *SetSchema) (faults cloakroom.Faults) {
	for i, f := range cmd.Fields {
		if old := s.Number(f.Number); old != nil && old.Retired && !f.Retired && !old.Restorable(cmd.At) {
			faults = append(faults, cloakroom.Fault{Item: i, Field: old.Name, Reason: reasonRetired})
		}
	}
	return faults
}

// carryRestore sets RestoreUntil for each field of next, the schema that replaces v's.
func (v *View) carryRestore(next *Schema, cmd *SetSchema) {
	for i := range next.Fields {
		f := &next.Fields[i]
		old := v.Schema.Number(f.Number)
		switch {
		case old == nil || !f.Retired || !v.Features().FieldRestore() || cmd.At == 0:
			f.RestoreUntil = 0
		case slices.ContainsFunc(next.Fields, func(other Field) bool { return !other.Retired && other.Name == f.Name }):
			f.RestoreUntil = 0 // the name now belongs to another, live field
		case old.Retired:
			f.RestoreUntil = old.RestoreUntil
		default:
			f.RestoreUntil = saturatingAdd(cmd.At, uint32(RestoreWindow/time.Second))
		}
		if f.RestoreUntil != 0 { // the stored values must still fit after a restore
			f.Lines, f.MaxBytes = f.Lines || old.Lines, max(f.MaxBytes, old.MaxBytes)
		}
	}
}

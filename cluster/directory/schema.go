package directory

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/kdf"
)

// FieldType says what shape the values of a field have.
type FieldType = fieldtype.Type

// Field declares one kind of PII.
type Field struct {
	// Number identifies the field permanently. In a [SetSchema], 0 means the live field of this name,
	// or a new field if there is none.
	Number       cloakroom.FieldNumber `json:"number"`
	Name         string                `json:"name"`                    // unique among live fields
	Type         FieldType             `json:"type"`                    // never changes
	Purposes     []string              `json:"purposes,omitempty"`      // sorted; none: any purpose
	MaxRetention time.Duration         `json:"max_retention,omitempty"` // nanoseconds in JSON; 0: no bound
	MaxBytes     int                   `json:"max_bytes,omitempty"`     // size limit of one value; never shrinks. 0 in a SetSchema: the old limit, or the type's default
	Retired      bool                  `json:"retired,omitempty"`       // accepts no new values; erasures still cover it
	Lines        bool                  `json:"lines,omitempty"`         // a text may hold line breaks; since cluster level 1

	// Since cluster level 1. In a SetSchema an empty RetentionFrom keeps the old one, and a new field gets Collection.
	// That rule replays old logs: a node names LastWrite for a new field before it proposes the command.
	// The directory maintains Cuts and Undated itself.
	RetentionFrom RetentionFrom `json:"retention_from,omitempty"` // empty: LastWrite
	Cuts          []Cut         `json:"cuts,omitempty"`
	Undated       uint32        `json:"undated,omitempty"` // the date assumed for values that have none

	// Since cluster level 2.
	Search    SearchKind `json:"search,omitempty"`
	Unique    bool       `json:"unique,omitempty"`    // no write gives a value to a second person
	Unchecked bool       `json:"unchecked,omitempty"` // older values of a unique field may still have duplicates

	// Since cluster level 2. In a SetSchema an empty KDF keeps the old one, and a new slow field gets the default.
	Protection Protection `json:"protection,omitempty"` // never changes
	KDF        kdf.Cost   `json:"kdf,omitzero"`         // cost for the next values of a slow field

	// RestoreUntil is the deadline for restoring a retired field, in Unix seconds; 0 means that it cannot
	// be restored. The directory maintains it itself. Since cluster level 2.
	RestoreUntil uint32 `json:"restore_until,omitempty"`

	// Since cluster level 3.
	Compare Comparison `json:"compare,omitempty"`
	Region  string     `json:"region,omitempty"` // the country of phone numbers without a country code, such as DE
}

// Comparison says which values of a field are equal. The empty one ignores case and little else.
type Comparison string

// Canonical also ignores invisible characters, widths, extra spaces, and whether a domain is in Punycode.
const Canonical Comparison = "canonical"

// SearchKind says how people can be found by a field. The empty one means not at all.
type SearchKind string

// The kinds of search.
const (
	Exact   SearchKind = "exact"   // a search matches the whole value
	Partial SearchKind = "partial" // a search also matches parts of the value
)

// Schema is the list of all fields ever declared.
type Schema struct {
	Epoch  uint32  `json:"epoch"`  // counted from 1, starting with the first SetSchema
	Fields []Field `json:"fields"` // ascending by number, retired ones included

	byName map[string]*Field // the fields that are not retired
}

// newSchema builds a schema with its look-up table. It takes over fields.
func newSchema(epoch uint32, fields []Field) *Schema {
	s := &Schema{Epoch: epoch, Fields: fields, byName: make(map[string]*Field, len(fields))}
	for i := range s.Fields {
		if f := &s.Fields[i]; !f.Retired {
			s.byName[f.Name] = f
		}
	}
	return s
}

// Field returns the live field called name, or nil. It does not allocate, so
// name may be a piece of a request.
func (s *Schema) Field(name []byte) *Field { return s.byName[string(name)] }

// Number returns the field of that number, retired or not, or nil.
func (s *Schema) Number(n cloakroom.FieldNumber) *Field {
	i, ok := slices.BinarySearchFunc(s.Fields, n, func(f Field, n cloakroom.FieldNumber) int {
		return int(f.Number) - int(n)
	})
	if !ok {
		return nil
	}
	return &s.Fields[i]
}

// The reasons for refusing a change of a field whose values may be stored. Each tells the operator
// how to migrate instead.
const (
	reasonType = "changes its type, and stored values have the old one: " +
		"declare a new field, move the values there, then retire this one"
	reasonRetired = "is retired for good: a field that was retired at level 2 can be restored for seven days, " +
		"unless its name was reused; declare a new field without a number"
	reasonNarrower = "takes shorter values than before, so that stored ones could not be written back: " +
		"keep its max_bytes, or declare a new field, move the values there, then retire this one"
	reasonPurposes = "shares no purpose with those its values were stored for, so that nobody could read them: " +
		"add the new purposes beside the old ones, change the grants, then take the old ones away"
	reasonTwice = "is listed twice; to give its name to a new field, rename or retire it in a change before"
)

// Faults checks fields as the next list of live fields after s. It returns at most one fault for each
// field, identified by its position. Together with [Schema.LateRestores], it reports every fault for
// which a [SetSchema] is invalid. That includes a change that would make stored values unreadable or
// impossible to write back; such a fault says how to migrate.
func (s *Schema) Faults(fields []Field) cloakroom.Faults {
	_, faults := s.evolve(fields)
	return faults
}

// evolve returns the schema after s whose live fields are fields, or all faults. Old fields that are
// not listed, or are listed as retired, stay in the schema as retired. New fields are numbered in
// order, above every number ever used.
func (s *Schema) evolve(fields []Field) (*Schema, cloakroom.Faults) {
	next := make([]Field, len(s.Fields), len(s.Fields)+len(fields))
	for i, f := range s.Fields {
		next[i] = f
		next[i].Retired = true
	}
	highest := cloakroom.FirstField - 1
	if n := len(s.Fields); n > 0 {
		highest = s.Fields[n-1].Number
	}
	var faults cloakroom.Faults
	named, live := make(map[cloakroom.FieldNumber]bool, len(fields)), make(map[string]bool, len(fields))
	for i, f := range fields {
		f, old, reason := s.declare(f)
		switch {
		case reason != "":
		case f.Number != 0 && named[f.Number]:
			reason = reasonTwice
		case !f.Retired && live[f.Name]:
			reason = "has the name of another field"
		}
		if reason != "" {
			faults = append(faults, cloakroom.Fault{Item: i, Field: old.name(), Reason: reason})
			continue
		}
		if f.Number == 0 {
			highest++
			f.Number = highest
			next = append(next, f)
		} else {
			at := slices.IndexFunc(next, func(o Field) bool { return o.Number == f.Number })
			next[at] = f
		}
		named[f.Number], live[f.Name] = true, live[f.Name] || !f.Retired
	}
	faults = append(faults, limitFaults(next)...)
	if len(faults) > 0 {
		return nil, faults
	}
	return newSchema(s.Epoch+1, next), nil
}

// name returns the name of f, "" if there is none.
func (f *Field) name() string {
	if f == nil {
		return ""
	}
	return f.Name
}

// declare checks one field against s, and fills in its number and defaults. It also returns the field's
// previous definition. For a new field, old is nil and the number stays 0.
func (s *Schema) declare(f Field) (declared Field, old *Field, reason string) {
	if f.Number != 0 {
		old = s.Number(f.Number)
	} else {
		old = s.byName[f.Name]
	}
	f.Purposes = sortedSet(f.Purposes)
	if f.Unique && f.Search == "" {
		f.Search = Exact
	}
	f.fillProtection(old)
	if reason := f.fault(); reason != "" {
		return f, old, reason
	}
	switch {
	case old == nil && f.Number != 0:
		return f, nil, "has a number no field has; leave it out for a new field"
	case old == nil && f.Retired:
		return f, nil, "is new and retired"
	case old == nil:
		if f.MaxBytes == 0 {
			f.MaxBytes = f.Type.DefaultMaxBytes()
		}
		return f, nil, ""
	}
	f.Number = old.Number
	if f.MaxBytes == 0 {
		f.MaxBytes = old.MaxBytes
	}
	return f, old, old.incompatibility(&f)
}

// incompatibility returns why f cannot replace old, its previous definition, or "". A change is
// incompatible if stored values might no longer fit. Retiring a field is compatible: its values stay
// in a person's report, and expire or are erased as before.
func (old *Field) incompatibility(f *Field) string {
	shared := func(purpose string) bool { return slices.Contains(old.Purposes, purpose) }
	switch {
	case old.Type != f.Type:
		return reasonType
	case old.Protection != f.Protection:
		return reasonProtection
	case f.Retired:
		return ""
	case old.Retired && old.RestoreUntil == 0:
		return reasonRetired
	case old.Lines && !f.Lines:
		return "must keep lines: true, because stored values may have line breaks"
	case f.MaxBytes < old.MaxBytes:
		return reasonNarrower
	case len(old.Purposes) > 0 && len(f.Purposes) > 0 && !slices.ContainsFunc(f.Purposes, shared):
		return reasonPurposes
	}
	return ""
}

// fault returns what is wrong with f by itself, or "".
func (f *Field) fault() string {
	switch {
	case !cloakroom.ValidName(f.Name) || strings.ContainsAny(f.Name, ".-"):
		return "needs a name of 1 to 64 lower-case letters, digits and _, a letter first"
	case !f.Type.Known():
		return "has an unknown type"
	case f.MaxBytes < 0 || f.MaxBytes > cloakroom.MaxSubjectBytes:
		return fmt.Sprintf("max_bytes must be 1 to %d", cloakroom.MaxSubjectBytes)
	case f.Lines && f.Type != fieldtype.Text:
		return "can have lines only with the type text"
	case f.RetentionFrom != "" && f.RetentionFrom != Collection && f.RetentionFrom != LastWrite:
		return "retention_from must be collection or last_write"
	case f.Search != "" && f.Search != Exact && f.Search != Partial:
		return "search must be exact or partial"
	case f.Unique && !f.Type.Allows(fieldtype.Unique):
		return "can be unique only with the type " + fieldtype.Unique.AllowedBy()
	case f.Search != "" && !f.Type.Allows(fieldtype.Search):
		return "cannot have search with the type " + fieldtype.Search.RefusedBy()
	case f.Compare != "" && f.Compare != Canonical:
		return "compare must be canonical"
	case f.Compare != "" && !f.Type.Allows(fieldtype.Compare):
		return "can have compare only with the type " + fieldtype.Compare.AllowedBy()
	case f.Region != "" && f.Type != fieldtype.Phone:
		return "can have a region only with the type phone"
	case f.Region != "" && (len(f.Region) != 2 || strings.Trim(f.Region, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != ""):
		return "needs a region of two capital letters, such as DE" // the proposer checks the list of regions, which may change
	case f.Unchecked && !f.Unique:
		return "can be unchecked only if it is unique"
	case f.MaxRetention < 0:
		return "max_retention must not be negative"
	case f.Number != 0 && f.Number < cloakroom.FirstField:
		return "has a reserved number"
	case !allValid(f.Purposes):
		return "has a malformed list of purposes: " +
			"want names of 1 to 64 lower-case letters, digits, _, - and ., a letter first"
	}
	return f.protectionFault()
}

// limitFaults returns a fault for each limit that the fields exceed together.
func limitFaults(fields []Field) (faults cloakroom.Faults) {
	purposes, slow := make(map[string]bool), 0
	for i := range fields {
		if fields[i].Protection == Slow {
			slow++
		}
		for _, p := range fields[i].Purposes {
			purposes[p] = true
		}
	}
	if len(purposes) > MaxPurposes {
		reason := fmt.Sprintf("more than %d purposes, those of retired fields included", MaxPurposes)
		faults = append(faults, cloakroom.Fault{Item: -1, Reason: reason})
	}
	if slow > cloakroom.MaxSlowValues { // a report reads them all in one call
		reason := fmt.Sprintf("more than %d slow fields, retired ones included", cloakroom.MaxSlowValues)
		faults = append(faults, cloakroom.Fault{Item: -1, Reason: reason})
	}
	if len(fields) > cloakroom.MaxFields {
		reason := fmt.Sprintf("more than %d fields, retired ones included", cloakroom.MaxFields)
		faults = append(faults, cloakroom.Fault{Item: -1, Reason: reason})
	}
	return faults
}

package api

import (
	"net/http"
	"time"

	"cloakroom"
)

// ValueKind is the JSON kind of a field's value.
type ValueKind uint8

const (
	// String is a JSON string; Value holds its unescaped UTF-8 bytes.
	String ValueKind = iota + 1
	// JSON is an object, array, number or boolean; Value holds the raw JSON,
	// whose syntax has been checked (no duplicate names, bounded depth).
	JSON
	// Null is JSON null; Value is nil.
	Null
)

// FieldValue is one member of "fields". The name is the caller's text and not
// known to be declared.
type FieldValue struct {
	Name  []byte
	Kind  ValueKind
	Value []byte
	Raw   []byte // for a String, its text in the body, with quotes and escapes
}

// Deposit is the content of a write for one subject. Names within Fields are distinct.
type Deposit struct {
	ID     cloakroom.Pseudonym // pseudonym of a batch item, if HasID
	HasID  bool
	Domain []byte        // empty: the default domain
	TTL    time.Duration // lifetime of every field, if HasTTL; may be over already, or above MaxTTL
	HasTTL bool
	TTLs   []FieldTTL // lifetimes of single fields, in the same range; none with HasTTL
	Fields []FieldValue

	// Provisional is how long the subject waits for its claim, or 0 for an ordinary subject.
	Provisional time.Duration

	// NoTakeover makes a unique value count as taken even if its holder is provisional.
	NoTakeover bool
	// From is a provisional subject that has the values of a patch, and loses them after the write. It may be zero.
	From cloakroom.Pseudonym

	Nulls []FieldValue // the fields that were null, and have been left out of Fields; never in a patch
}

// FieldTTL says how long one field is kept. The name is the caller's text.
type FieldTTL struct {
	Name []byte
	TTL  time.Duration
}

// TTLOf returns the time to live that the caller gave for a field, and whether it gave one.
func (d *Deposit) TTLOf(field string) (time.Duration, bool) {
	for i := range d.TTLs {
		if string(d.TTLs[i].Name) == field {
			return d.TTLs[i].TTL, true
		}
	}
	return d.TTL, d.HasTTL
}

// Batch is the content of a write for many subjects.
type Batch struct {
	Items       []Deposit
	IfAbsent    bool // [WriteRequest.IfAbsent] for each item
	KeepOmitted bool // a stored subject keeps the fields that its item omits
}

// Deposited is the outcome of a deposit.
type Deposited struct {
	ID      cloakroom.Pseudonym
	Version cloakroom.Version
	Created bool  // false: replaced, merged or replayed
	Err     error // why this item of a batch failed, or nil
}

// status returns the HTTP status of a write that may or may not create its subject.
func (d *Deposited) status() int {
	if d.Created {
		return http.StatusCreated
	}
	return http.StatusOK
}

package cloakroom

import "strconv"

// Fault is one reason why a request does not fit the schema. It never holds a
// value. The field is a name from the schema, or an undeclared one from the request
// that looks like a field's name. The reason repeats nothing from the request.
type Fault struct {
	Item   int    // position in a batch, from 0; -1 when the request has no items
	Field  string // name of the field; empty if the fault concerns none
	Reason string // such as "not an E.164 number"
}

// Faults are all reasons why a request does not fit the schema. As an error
// they unwrap to [ErrSchema]; nothing was written.
type Faults []Fault

// Error returns the number of faults and describes the first one.
func (f Faults) Error() string {
	if len(f) == 0 {
		return ErrSchema.Error()
	}
	text := ErrSchema.Error() + ": " + strconv.Itoa(len(f)) + " faults, first: "
	if f[0].Item >= 0 {
		text += "item " + strconv.Itoa(f[0].Item) + ": "
	}
	if f[0].Field != "" {
		text += f[0].Field + ": "
	}
	return text + f[0].Reason
}

// Unwrap returns [ErrSchema].
func (f Faults) Unwrap() error { return ErrSchema }

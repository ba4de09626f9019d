package record

import (
	"cloakroom"
	"cloakroom/internal/fieldtype"
)

// Room is the former name of [Codec].
//
// Deprecated: Use Codec.
type Room = Codec

// Lead is the former name of [Reference].
//
// Deprecated: Use Reference.
type Lead = Reference

// SealLead is the former name of SealReference.
//
// Deprecated: Use SealReference.
func (r *Codec) SealLead(dst []byte, tok cloakroom.RecordToken, to Reference) ([]byte, error) {
	return r.SealReference(dst, tok, to)
}

// OpenLead is the former name of OpenReference.
//
// Deprecated: Use OpenReference.
func (r *Codec) OpenLead(tok cloakroom.RecordToken, rec []byte) (Reference, error) {
	return r.OpenReference(tok, rec)
}

// Type is the type of a field's values.
//
// Deprecated: Use FieldType of package directory, which is the same type.
type Type = fieldtype.Type

// Deprecated: Use the constants of package directory, which are the same.
const (
	Text   = fieldtype.Text
	Email  = fieldtype.Email
	Phone  = fieldtype.Phone
	Date   = fieldtype.Date
	JSON   = fieldtype.JSON
	Sealed = fieldtype.Sealed
)

// ParseType reads the name that a schema uses.
//
// Deprecated: Convert the name. [Check] refuses an unknown type.
func ParseType(name string) (Type, error) {
	if t := Type(name); t.Known() {
		return t, nil
	}
	return "", reasonType
}

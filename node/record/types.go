package record

import (
	"slices"

	"cloakroom"
	"cloakroom/internal/fieldtype"
)

// Type is the type of a field's values. Its number is its position in the table of package fieldtype, from 1.
type Type uint8

const (
	Text   Type = 1 // one line of Unicode text
	Email  Type = 2 // an e-mail address, RFC 5321 and 6531 without quoting
	Phone  Type = 3 // an E.164 number with its plus sign
	Date   Type = 4 // an RFC 3339 full-date: 2006-01-02
	JSON   Type = 5 // any JSON value but null, strict, at most [MaxJSONDepth] deep
	Sealed Type = 6 // encrypted by the client, as base64

	// Lines is text with line breaks. A schema declares it as text with lines: true.
	Lines Type = 128
)

// ParseType reads the name a schema uses.
func ParseType(name string) (Type, error) {
	if at := slices.Index(fieldtype.Names(), name); at >= 0 {
		return Type(at + 1), nil
	}
	return 0, reasonType
}

// String returns the name a schema uses.
func (t Type) String() string {
	if names := fieldtype.Names(); t >= Text && int(t) <= len(names) {
		return names[t-1]
	}
	return "unknown"
}

// RawJSON reports whether a value of the type is itself JSON and goes into a
// reply as it is; values of the other types go in as JSON strings.
func (t Type) RawJSON() bool { return t == JSON }

// MaxValueBytes bounds one value: its two-byte length and its padding must
// stay within 64 KiB.
const MaxValueBytes = 64<<10 - lengthBytes

// Reason says why a value does not fit its field, in words that can follow the field's name.
// It is always a constant, so it never contains any part of the value. It unwraps to [cloakroom.ErrSchema].
type Reason string

// Error returns the reason.
func (r Reason) Error() string { return string(r) }

// Unwrap makes every Reason a [cloakroom.ErrSchema].
func (r Reason) Unwrap() error { return cloakroom.ErrSchema }

const (
	reasonType     = Reason("has an unknown type")
	reasonEmpty    = Reason("is empty")
	reasonLong     = Reason("is too long")
	reasonUTF8     = Reason("is not valid UTF-8")
	reasonControl  = Reason("holds a control character")
	reasonEmail    = Reason("is not an e-mail address")
	reasonPhone    = Reason("is not an E.164 number: want a plus sign, the country code and digits only, as in +493012345678")
	reasonNoPhone  = Reason("is empty: want a number such as +493012345678, or null for no value")
	reasonDate     = Reason("is not a date: want YYYY-MM-DD")
	reasonJSON     = Reason("is not valid JSON")
	reasonNull     = Reason("is null")
	reasonDeep     = Reason("is nested too deeply")
	reasonMembers  = Reason("has too many members")
	reasonRepeated = Reason("names a member twice")
)

// Check returns a [Reason] unless value is a valid value of type t with at most maxBytes bytes.
// A maxBytes of 0 means [MaxValueBytes]. Check neither retains nor copies value, and does not allocate.
func Check(t Type, value []byte, maxBytes int) error {
	if maxBytes <= 0 || maxBytes > MaxValueBytes {
		maxBytes = MaxValueBytes
	}
	switch {
	case len(value) == 0 && t == Phone:
		return reasonNoPhone
	case len(value) == 0:
		return reasonEmpty
	case len(value) > maxBytes && t == Phone && checkPhone(value) != "": // spaces make a number too long
		return reasonPhone
	case len(value) > maxBytes:
		return reasonLong
	}
	var why Reason
	switch t {
	case Text:
		why = checkText(value)
	case Lines:
		why = checkLines(value)
	case Email:
		why = checkEmail(value)
	case Phone:
		why = checkPhone(value)
	case Date:
		why = checkDate(value)
	case JSON:
		why = checkJSON(value)
	case Sealed:
		why = checkSealed(value)
	default:
		why = reasonType
	}
	if why != "" {
		return why
	}
	return nil
}

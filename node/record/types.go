package record

import (
	"cloakroom"
	"cloakroom/internal/fieldtype"
)

// Lines stands for the type of a text field with lines: true in [Check] and [Mask]. No schema can name it.
const Lines fieldtype.Type = "text with lines"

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
func Check(t fieldtype.Type, value []byte, maxBytes int) error {
	if maxBytes <= 0 || maxBytes > MaxValueBytes {
		maxBytes = MaxValueBytes
	}
	switch {
	case len(value) == 0 && t == fieldtype.Phone:
		return reasonNoPhone
	case len(value) == 0:
		return reasonEmpty
	case len(value) > maxBytes && t == fieldtype.Phone && checkPhone(value) != "": // spaces make a number too long
		return reasonPhone
	case len(value) > maxBytes:
		return reasonLong
	}
	var why Reason
	switch t {
	case fieldtype.Text:
		why = checkText(value)
	case Lines:
		why = checkLines(value)
	case fieldtype.Email:
		why = checkEmail(value)
	case fieldtype.Phone:
		why = checkPhone(value)
	case fieldtype.Date:
		why = checkDate(value)
	case fieldtype.JSON:
		why = checkJSON(value)
	case fieldtype.Sealed:
		why = checkSealed(value)
	default:
		why = reasonType
	}
	if why != "" {
		return why
	}
	return nil
}

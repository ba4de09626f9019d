package rows

import (
	"cloakroom/cmd/internal/xlsx"
	"cloakroom/internal/fieldtype"
)

// typeDoubt says why a workbook's cell of that kind may not be what was typed for a slot, or returns "". Values that the
// type of their field rejects, such as a serial number in place of a date, need no doubt.
func (s *slot) typeDoubt(kind xlsx.Kind) string {
	isJSONText := s.typ == fieldtype.JSON && s.takesText()
	isText := s.typ == fieldtype.Text || isJSONText
	isKey := s.field == ""
	switch {
	case kind == xlsx.Truth:
		return "is a truth value, and no text"
	case kind == xlsx.PartialDate:
		return "is a date whose format hides the year or the day"
	case kind == xlsx.Formatted && (isText || isKey || s.typ == fieldtype.Sealed):
		return "is a number that differs from what its format shows, such as 0.15 for 15%"
	case kind == xlsx.Number && (isText || s.typ == fieldtype.Sealed):
		return "is a number, which may have lost leading zeros or a +"
	case kind == xlsx.Date && (isText || isKey || s.typ == fieldtype.Phone):
		return "is a date or a time, which a spreadsheet also makes of 3-4"
	}
	return ""
}

// checkType marks a slot as bad if its cell of a workbook has no usable value, and otherwise compares the types.
func (t *table) checkType(s *slot, cell *xlsx.Cell) {
	if reason := faultOf(cell); reason != "" {
		s.bad = reason
	} else if cause := s.typeDoubt(cell.Kind); cause != "" {
		t.doubt(s, cause, "enter the value as text, or if the sheet shows it in full, save the sheet as CSV")
	}
}

package rows

import (
	"cloakroom/cmd/internal/xlsx"
	"cloakroom/internal/fieldtype"
)

const (
	enterAsText = ": if that is wrong, check --field, or enter the column's cells as text"

	warnTruth     = "is a truth value, and is read as the text TRUE or FALSE" + enterAsText
	warnNumber    = "is a number, which has no leading zeros or +, and is read as its digits" + enterAsText
	warnFormatted = "is a number that is read without its format, such as 0.15 for 15%" + enterAsText
	warnDate      = "is a date or a time, which a spreadsheet also makes of 3-4, " +
		"and is read as 2026-03-04 or 03:04:00" + enterAsText
	warnPartDate = "is a date whose format hides the year or the day, and is read with both: " +
		"show the whole date, and check it"
)

// typeWarning returns the warning for a workbook's cell whose type does not fit a slot, or "". Values that the type of
// their field rejects, such as a serial number in place of a date, need none.
func (s *slot) typeWarning(kind xlsx.Kind) string {
	isText := s.typ == fieldtype.Text
	isMember := s.typ == fieldtype.JSON && !s.json // or part of a template
	isKey := s.field == ""
	switch kind {
	case xlsx.Truth:
		return warnTruth
	case xlsx.Formatted:
		if s.typ != fieldtype.Phone && s.typ != fieldtype.Date {
			return warnFormatted
		}
	case xlsx.PartialDate:
		return warnPartDate
	case xlsx.Number:
		if isText || isMember || s.typ == fieldtype.Sealed {
			return warnNumber
		}
	case xlsx.Date:
		if isText || isMember || isKey || s.typ == fieldtype.Phone {
			return warnDate
		}
	}
	return ""
}

// checkType marks a slot as bad if its cell of a workbook has no usable value, and otherwise compares the types.
func (t *table) checkType(s *slot, cell *xlsx.Cell) {
	if reason := faultOf(cell); reason != "" {
		s.bad = reason
	} else if warning := s.typeWarning(cell.Kind); warning != "" {
		t.warn(s, warning)
	}
}

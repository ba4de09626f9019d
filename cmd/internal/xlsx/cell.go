package xlsx

import (
	"bytes"
	"math"
	"regexp"
	"strconv"
	"time"
	"unicode/utf16"
)

// Cell is the value of a cell. A date is YYYY-MM-DD, with its time unless that is midnight.
type Cell struct {
	Text  []byte // empty only for an empty cell
	Fault string // why Text is not the cell's value, or ""
	Error bool   // Text is the error of a formula, such as #N/A
	Kind  Kind
}

// Kind is the type of a cell's value.
type Kind uint8

// The kinds.
const (
	Text Kind = iota // also a number in a pattern such as 00000, which Cell.Text follows
	Truth
	Number
	Formatted   // a number whose format Cell.Text does not follow, such as a percentage
	Date        // or a time
	PartialDate // its format hides the year or the day
)

const (
	faultDamaged  = "is a damaged cell: enter it again"
	faultNoResult = "has a formula whose result is not in the file: recalculate all formulas in a spreadsheet, and paste the column as values"
	faultLongRow  = "is in a row of more than 1 MiB: shorten the row"
	faultLong     = "is a number of more than 15 digits, which a spreadsheet rounds: export the column as text"
	faultEarly    = "is an empty date, or one before March 1900, on which spreadsheets disagree: write it as text"
	faultNoDate   = "has the format of a date or a time, but a number that is none: check the cell"
	faultMasked   = "is a number whose format hides digits, so leading zeros may be lost: export the column as text"
)

func faulty(reason string) Cell { return Cell{Text: []byte("?"), Fault: reason} }

var isoMidnight = regexp.MustCompile(`T00:00(:00(\.0+)?)?Z?$`)

// cell converts the content of a cell by its type (ECMA-376, part 1, 18.18.11).
func (b *Book) cell(kind string, style int, c content) Cell {
	value := bytes.TrimSpace(c.text)
	switch {
	case c.formula && !b.hasResult(kind, c):
		return faulty(faultNoResult)
	case kind == "str" || kind == "inlineStr":
		return Cell{Text: unescape(c.text)}
	case len(value) == 0:
		return Cell{}
	}
	switch kind {
	case "s":
		if text, ok := b.texts.get(value); ok {
			return Cell{Text: text}
		}
	case "b":
		if truth, err := strconv.ParseBool(string(value)); err == nil {
			return Cell{Text: bytes.ToUpper(strconv.AppendBool(nil, truth)), Kind: Truth}
		}
	case "e":
		return Cell{Text: value, Error: true}
	case "d":
		return Cell{Text: isoMidnight.ReplaceAll(value, nil), Kind: Date}
	case "", "n":
		f := &format{}
		if 0 <= style && style < len(b.formats) {
			f = b.formats[style]
		}
		if number, err := strconv.ParseFloat(string(value), 64); err == nil && !math.IsNaN(number) {
			return b.number(number, f)
		}
	}
	return faulty(faultDamaged)
}

// hasResult reports whether the value of a cell with a formula is its result. A library that cannot calculate
// writes no value, an empty one or 0, and asks the spreadsheet to calculate.
func (b *Book) hasResult(kind string, c content) bool {
	switch string(bytes.TrimSpace(c.text)) {
	case "":
		return c.saved && !b.uncalculated && (kind == "str" || kind == "inlineStr")
	case "0", "0.0":
		return !b.uncalculated
	}
	return true
}

// number converts a number, which may stand for a date.
func (b *Book) number(number float64, f *format) Cell {
	// A spreadsheet keeps 15 digits. The file may have more, which are noise of its arithmetic.
	const digits, tooLong = 15, 1e15
	if f.date || f.clock {
		return b.dateTime(number, f)
	}
	if math.Abs(number) >= tooLong {
		return faulty(faultLong)
	}
	if number != math.Trunc(number) {
		number, _ = strconv.ParseFloat(strconv.FormatFloat(number, 'g', digits, 64), 64)
	}
	return f.apply(number)
}

// dateTime converts a date or time, which is stored as a number of days (ECMA-376, part 1, 18.17.4).
func (b *Book) dateTime(days float64, f *format) Cell {
	const secondsPerDay, lastDay = 24 * 60 * 60, 2958465 // 9999-12-31
	// Excel counts a 29 February 1900, and LibreOffice does not. They agree from day 61 on.
	epoch, firstDay := time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC), 61.0
	if b.date1904 {
		epoch, firstDay = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC), 1
	}
	seconds, layout := int64(math.Round(days*secondsPerDay)), time.DateTime
	switch {
	case !f.date && 0 <= days && days < 1:
		layout = time.TimeOnly
	case days > lastDay || !f.date && days < firstDay:
		return faulty(faultNoDate)
	case days < firstDay:
		return faulty(faultEarly)
	case seconds%secondsPerDay == 0:
		layout = time.DateOnly
	}
	cell := Cell{Text: time.Unix(epoch.Unix()+seconds, 0).UTC().AppendFormat(nil, layout), Kind: Date}
	if f.partial {
		cell.Kind = PartialDate
	}
	return cell
}

var escapes = regexp.MustCompile(`(_x[0-9A-Fa-f]{4}_)+`)

// unescape decodes _x000D_, the form of a character that XML cannot hold (ECMA-376, part 1, 22.9.2.19).
func unescape(text []byte) []byte {
	if !bytes.Contains(text, []byte("_x")) {
		return text
	}
	return escapes.ReplaceAllFunc(text, func(run []byte) []byte {
		var units []uint16
		for ; len(run) > 0; run = run[len("_x0000_"):] {
			unit, _ := strconv.ParseUint(string(run[2:6]), 16, 16) // the expression has checked it
			units = append(units, uint16(unit))
		}
		return []byte(string(utf16.Decode(units)))
	})
}

package xlsx

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// format holds the parts of a number format (ECMA-376, part 1, 18.8.31) that affect the value: whether
// the number is a date, and patterns such as 000-00-0000, which hold the leading zeros of a code.
// The zero value shows a plain number.
type format struct {
	date, clock bool
	partial     bool // a date without its year or its day
	styled      bool // a predefined format that shows a number as more than its digits
	sections    []section
}

// section is the part of a format between semicolons.
type section struct {
	operator string // of a condition such as [<=9999999], or ""
	operand  float64

	places   []byte   // 0, # or ? for each digit
	literals []string // before each place, and after the last
	plain    bool     // the pattern is ignored, because it would round or scale the number
	styled   bool     // it has separators, a percent sign or an exponent
}

// builtinFormat returns a predefined format, which workbooks refer to by id only (18.8.30).
func builtinFormat(id int) format {
	within := func(from, to int) bool { return from <= id && id <= to }
	return format{
		date:  within(14, 17) || id == 22 || within(27, 31) || within(34, 36) || within(50, 58) || within(71, 74) || id == 77 || id == 81,
		clock: within(18, 21) || within(32, 33) || within(45, 47) || within(75, 76) || within(78, 80),

		partial: within(16, 17),
		styled:  within(2, 13) || within(37, 44) || id == 48,
	}
}

var (
	formatToken = regexp.MustCompile(`(?si)"[^"]*"|\[[^\]]*\]|[\\_*].|general|e[+-]|am/pm|a/p|.`)
	condition   = regexp.MustCompile(`^\[([<>=]+)(-?[\d.]+)\]$`)
	elapsed     = regexp.MustCompile(`^\[(h+|m+|s+)\]$`)
	mask        = regexp.MustCompile(`(?i)[*•●]|xx|##`)
)

func parseFormat(code string) (f format) {
	s, month := section{literals: []string{""}}, false
	var day, year bool
	for _, token := range append(formatToken.FindAllString(code, -1), ";") {
		literal := &s.literals[len(s.literals)-1]
		switch lower := strings.ToLower(token); {
		case token == ";":
			f.sections, s = append(f.sections, s), section{literals: []string{""}}
		case lower == "d":
			day = true
		case lower == "y":
			year = true
		case lower == "m":
			month = true
		case lower == "h" || lower == "s" || elapsed.MatchString(lower):
			f.clock = true
		case strings.Contains("0#?", token):
			s.places, s.literals = append(s.places, token[0]), append(s.literals, "")
		case lower == "@" || lower == "general":
			s.plain = true
		case slices.Contains([]string{".", ",", "%", "/", "e+", "e-"}, lower):
			s.plain = true
			s.styled = true
		case condition.MatchString(token):
			m := condition.FindStringSubmatch(token)
			s.operator = m[1]
			s.operand, _ = strconv.ParseFloat(m[2], 64)
		case strings.Contains("[_*", token[:1]): // a colour, a locale, or padding
		case token[0] == '\\':
			*literal += token[1:]
		default:
			*literal += strings.Trim(token, `"`)
		}
	}
	month = month && !f.clock // beside hours or seconds, m is a minute
	f.date = day || month || year
	f.partial = f.date && !(day && year)
	return f
}

func (s *section) holds(number float64) bool {
	return s.operator == "" || number < s.operand && strings.Contains(s.operator, "<") ||
		number > s.operand && strings.Contains(s.operator, ">") || number == s.operand && strings.Contains(s.operator, "=")
}

// plainNumber returns a number as its digits. styled says that the sheet shows it in another way.
func plainNumber(digits []byte, styled bool) Cell {
	if styled {
		return Cell{Text: digits, Kind: Formatted}
	}
	return Cell{Text: digits, Kind: Number}
}

// apply writes a number with all its digits, in the pattern of the format if it has one.
func (f *format) apply(number float64) Cell {
	digits := strconv.AppendFloat(nil, number, 'f', -1, 64)
	i := slices.IndexFunc(f.sections, func(s section) bool { return s.holds(number) })
	if i < 0 {
		return plainNumber(digits, f.styled)
	}
	s := &f.sections[i]
	hasLiterals := slices.ContainsFunc(s.literals, func(text string) bool { return text != "" })
	if s.plain || len(s.places) == 0 || number < 0 || number != math.Trunc(number) {
		return plainNumber(digits, s.styled || hasLiterals || len(s.places) > 0)
	}
	if len(s.places) == 1 && !hasLiterals {
		return plainNumber(digits, false)
	}
	if slices.ContainsFunc(s.literals, mask.MatchString) {
		return faulty(faultMasked)
	}
	// Digits fill the places from the right. Extra digits go before the first place.
	extra := len(digits) - len(s.places)
	text := append([]byte(s.literals[0]), digits[:max(extra, 0)]...)
	for k, place := range s.places {
		if k+extra >= 0 {
			text = append(text, digits[k+extra])
		} else if place == '0' {
			text = append(text, '0')
		}
		text = append(text, s.literals[k+1]...)
	}
	return Cell{Text: text}
}

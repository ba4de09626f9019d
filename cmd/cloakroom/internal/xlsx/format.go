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
	sections    []section
}

// section is the part of a format between semicolons.
type section struct {
	operator string // of a condition such as [<=9999999], or ""
	operand  float64

	places   []byte   // 0, # or ? for each digit
	literals []string // before each place, and after the last
	plain    bool     // the pattern is ignored, because it would round or scale the number
}

// builtinFormat returns a predefined format, which workbooks refer to by id only (18.8.30).
func builtinFormat(id int) format {
	within := func(from, to int) bool { return from <= id && id <= to }
	return format{
		date:  within(14, 17) || id == 22 || within(27, 31) || within(34, 36) || within(50, 58) || within(71, 74) || id == 77 || id == 81,
		clock: within(18, 21) || within(32, 33) || within(45, 47) || within(75, 76) || within(78, 80),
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
	for _, token := range append(formatToken.FindAllString(code, -1), ";") {
		literal := &s.literals[len(s.literals)-1]
		switch lower := strings.ToLower(token); {
		case token == ";":
			f.sections, s = append(f.sections, s), section{literals: []string{""}}
		case lower == "d" || lower == "y":
			f.date = true
		case lower == "m":
			month = true
		case lower == "h" || lower == "s" || elapsed.MatchString(lower):
			f.clock = true
		case strings.Contains("0#?", token):
			s.places, s.literals = append(s.places, token[0]), append(s.literals, "")
		case slices.Contains([]string{".", ",", "%", "/", "@", "e+", "e-", "general"}, lower):
			s.plain = true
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
	f.date = f.date || month && !f.clock // beside hours or seconds, m is a minute
	return f
}

func (s *section) holds(number float64) bool {
	return s.operator == "" || number < s.operand && strings.Contains(s.operator, "<") ||
		number > s.operand && strings.Contains(s.operator, ">") || number == s.operand && strings.Contains(s.operator, "=")
}

// apply writes a number with all its digits, in the pattern of the format if it has one.
func (f *format) apply(number float64) Cell {
	digits := strconv.AppendFloat(nil, number, 'f', -1, 64)
	i := slices.IndexFunc(f.sections, func(s section) bool { return s.holds(number) })
	if i < 0 || f.sections[i].plain || len(f.sections[i].places) == 0 || number < 0 || number != math.Trunc(number) {
		return Cell{Text: digits}
	}
	s := &f.sections[i]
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

// Package phone reads phone numbers as people type them. It takes only the numbering plans from the phonenumbers
// library, whose parser would copy each number to the heap. The functions here work in a buffer of [Space] bytes.
package phone

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/nyaruka/phonenumbers"

	"cloakroom/internal/unicode15"
)

const (
	// MaxBytes is the length of the longest number in E.164.
	MaxBytes = 16
	// Space is the size of the buffer that the functions need.
	Space = 4 * piece

	piece   = 64
	maxText = piece - MaxBytes // leaves room for a country code and an area code
)

// KnownRegion reports whether region is a country code such as DE.
func KnownRegion(region string) bool { return phonenumbers.GetSupportedRegions()[region] }

// plan holds the dialling rules of a region. For an unknown region, only exit is set.
type plan struct {
	code, trunk   string         // the country code and the prefix of national calls, such as 49 and 0
	exit          *regexp.Regexp // what people dial instead of the plus sign; 00 counts everywhere
	prefix        *regexp.Regexp // the trunk prefix, and what else the international form replaces
	replacement   []byte
	valid, noZero *regexp.Regexp // match the digits after the country code: all valid ones, and those accepted without a prefix
}

var plans = sync.OnceValue(func() map[string]func() *plan {
	all, _ := phonenumbers.MetadataCollection() // the library has loaded it at its start
	byRegion := map[string]func() *plan{"": sync.OnceValue(func() *plan { return newPlan(nil, nil) })}
	for _, m := range all.GetMetadata() {
		if KnownRegion(m.GetId()) {
			byRegion[m.GetId()] = sync.OnceValue(func() *plan { return newPlan(m, all.GetMetadata()) })
		}
	}
	return byRegion
})

func planOf(region string) *plan {
	if get := plans()[region]; get != nil {
		return get()
	}
	return plans()[""]()
}

func newPlan(m *phonenumbers.PhoneMetadata, all []*phonenumbers.PhoneMetadata) *plan {
	compile := func(pattern, end string) *regexp.Regexp { return regexp.MustCompile("^(?:" + pattern + ")" + end) }
	p := &plan{exit: compile(strings.TrimPrefix(m.GetInternationalPrefix()+"|00", "|"), "")}
	if m == nil {
		return p
	}
	var valid []string
	for _, o := range all {
		for _, kind := range []*phonenumbers.PhoneNumberDesc{o.FixedLine, o.Mobile, o.TollFree, o.PremiumRate, o.SharedCost, o.PersonalNumber, o.Voip, o.Pager, o.Uan} {
			if o.GetCountryCode() == m.GetCountryCode() && kind.GetNationalNumberPattern() != "" {
				valid = append(valid, kind.GetNationalNumberPattern())
			}
		}
	}
	p.code, p.trunk = strconv.Itoa(int(m.GetCountryCode())), m.GetNationalPrefix()
	p.prefix, p.replacement = compile(m.GetNationalPrefixForParsing(), ""), []byte(m.GetNationalPrefixTransformRule())
	p.valid = compile(strings.Join(valid, "|"), "$")
	p.noZero = p.valid
	if usual := phonenumbers.Format(phonenumbers.GetExampleNumber(m.GetId()), phonenumbers.NATIONAL); p.trunk != "" && strings.TrimPrefix(usual, "(")[0] == '0' {
		p.noZero = compile(m.GetMobile().GetNationalNumberPattern(), "$") // without the 0, a landline may lack its area code or the +
	}
	return p
}

// appendGroups appends the groups of digits in text, with spaces between them and perhaps a plus sign in front. It
// returns nil if text has no digit, or anything that does not belong in a number.
func appendGroups(dst, text []byte) []byte {
	text = bytes.TrimPrefix(bytes.TrimSpace(text), []byte("tel:"))
	for size, digits := 0, false; len(text) > 0; text = text[size:] {
		var r rune
		switch r, size = utf8.DecodeRune(text); {
		case len(dst) == maxText, !unicode15.Has(r):
			return nil
		case unicode.IsDigit(r):
			zero := r
			for unicode.IsDigit(zero - 1) { // Unicode has the digits of each script in a row
				zero--
			}
			dst, digits = append(dst, '0'+byte((r-zero)%10)), true
		case (r == '+' || r == '＋') && len(dst) == 0:
			dst = append(dst, '+')
		case unicode.In(r, unicode.Zs, unicode.Dash) || strings.ContainsRune("()./（）．／ー", r):
			if digits {
				dst, digits = append(dst, ' '), false
			}
		case !unicode.Is(unicode.Cf, r): // address books add invisible characters
			return nil
		}
	}
	if dst = bytes.TrimSuffix(dst, []byte(" ")); len(bytes.TrimPrefix(dst, []byte("+"))) == 0 {
		return nil
	}
	return dst
}

// dialled is a number or its beginning, without its country code.
type dialled struct {
	*plan
	digits []byte
	abroad bool
}

func dial(dst, groups []byte, region string) dialled {
	for group := range bytes.SplitSeq(groups, []byte(" ")) {
		dst = append(dst, group...)
	}
	d := dialled{plan: planOf(region)}
	d.digits, d.abroad = bytes.CutPrefix(dst, []byte("+"))
	if at := d.exit.FindIndex(dst); at != nil && at[1] < len(dst) {
		d.digits, d.abroad = dst[at[1]:], true
	}
	if !d.abroad {
		return d
	}
	for n, code := 0, 0; n < min(3, len(d.digits)) && d.digits[0] != '0'; n++ {
		code = 10*code + int(d.digits[n]-'0')
		if p := planOf(phonenumbers.GetRegionCodeForCountryCode(code)); p.code != "" {
			return dialled{p, d.digits[n+1:], true}
		}
	}
	return dialled{planOf(""), d.digits, true}
}

// appendWhole appends the E.164 form of a valid number, or returns nil.
func (d dialled) appendWhole(dst []byte) []byte {
	if d.code == "" {
		return nil
	}
	dst = append(append(dst, '+'), d.code...)
	if at := d.prefix.FindSubmatchIndex(d.digits); at != nil && at[1] > 0 && !(d.abroad && d.valid.Match(d.digits)) {
		number := dst
		if at[len(at)-1] >= 0 {
			number = d.prefix.Expand(number, d.replacement, d.digits, at)
		}
		if number = append(number, d.digits[at[1]:]...); d.valid.Match(number[len(dst):]) {
			return number
		}
	}
	if d.noZero.Match(d.digits) || d.abroad && d.valid.Match(d.digits) {
		return append(dst, d.digits...)
	}
	return nil
}

// Parse returns one whole and valid number in E.164, or nil. A number without a country code belongs to region.
func Parse(space, text []byte, region string) []byte {
	const longestAreaCode = 6
	d := dial(space[piece:piece], appendGroups(space[:0], text), region)
	if slash := bytes.LastIndexByte(text, '/'); slash >= 0 { // a slash beyond the area code begins a second number
		if rest := appendGroups(space[:0], text[slash:]); len(d.digits)-len(rest)+bytes.Count(rest, []byte(" ")) > longestAreaCode {
			return nil
		}
	}
	if number := d.appendWhole(space[:0]); len(number) <= MaxBytes {
		return number
	}
	return nil
}

// Part is a number or a piece of one, as a search reads it. A stored number matches if it has all Groups, or
// International.
type Part struct {
	Groups        []byte // the groups of digits as typed, with spaces between them; nil if the text is no number
	International []byte // the digits as a stored number has them, if the text begins with a dialling prefix; or nil
	Words         []byte // the groups of digits that occur both in Groups and in International
	Unclear       bool   // the text has a number that may be stored in another form
}

// someNumber finds a phone number within other text: a + or 0 before a digit, or a long run of digits and separators.
var someNumber = regexp.MustCompile(`(^|[ (:.])[+0]\d|(^|[ (])\d[\d ()./-]{6}`)

// ParsePart reads a number or a piece of one.
func ParsePart(space, text []byte, region string) (p Part) {
	const lastDigits = 4 // people often identify a number by its last four digits
	p.Groups = appendGroups(space[:0], text)
	if p.Groups == nil {
		return Part{Unclear: someNumber.Match(text)}
	}
	d := dial(space[piece:piece], p.Groups, region)
	if region == "" && p.Groups[0] != '+' && len(p.Groups) == lastDigits {
		return Part{Groups: p.Groups, Words: p.Groups}
	}
	rest, trunk := bytes.CutPrefix(d.digits, []byte(d.trunk))
	if d.abroad && d.trunk != "0" { // after a country code, people write a trunk prefix only if it is 0: +49 (0)30
		rest = d.digits
	}
	p.International, p.Unclear = d.appendWhole(space[2*piece:][:0]), d.code == "" && !d.abroad && d.digits[0] == '0'
	if p.International == nil && (d.abroad || trunk && d.trunk != "" && len(rest) > 0) {
		p.International = append(append(append(space[2*piece:][:0], '+'), d.code...), rest...)
	} else if p.Unclear && len(p.Groups) > lastDigits+2 { // also search without the leading 0, or only unrelated numbers would match
		p.International = d.digits[1:]
	}
	p.Words = space[3*piece:][:0]
	for group := range bytes.SplitSeq(p.Groups, []byte(" ")) {
		for p.International != nil && !bytes.Contains(p.International, group) {
			group = group[1:]
		}
		p.Words = append(append(p.Words, group...), ' ')
	}
	return p
}

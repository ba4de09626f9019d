package values

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"github.com/nyaruka/phonenumbers"
	"golang.org/x/text/width"

	"cloakroom/internal/unicode15"
)

const (
	reasonOneNumber = "is not one phone number: it has letters, an extension or a second number"
	reasonFraction  = "is a decimal number, not a phone number: export the column as text"
	reasonNoRegion  = "has no country code: name the country with --phone-region, as in DE"
	reasonInvalid   = "is not a valid phone number of its region"
	reasonNoPrefix  = "lacks its + or its area code, so it could be several phone numbers"
)

// The phonenumbers library reads letters as digits and drops unknown characters, so these patterns
// let only digits and punctuation through.
var (
	dialled  = regexp.MustCompile(`^\(?\+?[\d ().-]*/?[\d ().-]*\d$`)
	fraction = regexp.MustCompile(`^[^.]*\.(\d\d?|0+)$|\.\d$`)
)

// KnownRegion reports whether region is a country code such as DE.
func KnownRegion(region string) bool { return phonenumbers.GetSupportedRegions()[region] }

// Phone returns a Converter of one valid phone number to E.164. A number without a country code
// belongs to region. If region is "", such a number is rejected, and a number that is already in
// E.164 form is left for the server to check.
func Phone(region string) Converter {
	return func(value []byte) ([]byte, string) {
		if region == "" && string(bytes.TrimRight(value, "0123456789")) == "+" {
			return value, ""
		}
		text := strings.Map(normalizeRune, width.Fold.String(string(value)))
		text = strings.TrimSpace(strings.TrimPrefix(strings.TrimPrefix(text, "'"), "tel:"))
		international := strings.Contains(text, "+")
		switch {
		case !dialled.MatchString(text):
			return nil, reasonOneNumber
		case strings.Contains(text, ".") && fraction.MatchString(text):
			return nil, reasonFraction
		case region == "" && !international:
			return nil, reasonNoRegion
		}
		number := valid(text, region)
		switch {
		case number == nil:
			return nil, reasonInvalid
		case isTwoNumbers(text, number):
			return nil, reasonOneNumber
		case !international && lacksPrefix(phonenumbers.NormalizeDigitsOnly(text), number):
			return nil, reasonNoPrefix
		}
		return []byte(phonenumbers.Format(number, phonenumbers.E164)), ""
	}
}

// normalizeRune maps typographic spaces and dashes, and Arabic digits, to ASCII. It drops the invisible
// characters that word processors and address books add.
func normalizeRune(r rune) rune {
	switch {
	case r <= unicode.MaxASCII, !unicode15.Has(r):
		return r
	case unicode.Is(unicode.Cf, r):
		return -1
	case unicode.Is(unicode.Zs, r):
		return ' '
	case unicode.Is(unicode.Dash, r):
		return '-'
	case '٠' <= r && r <= '٩', '۰' <= r && r <= '۹':
		return '0' + r&15
	}
	return r
}

func valid(text, region string) *phonenumbers.PhoneNumber {
	number, err := phonenumbers.Parse(text, region)
	if err != nil || number.GetExtension() != "" || !phonenumbers.IsValidNumber(number) {
		return nil
	}
	return number
}

// isTwoNumbers reports whether text is two phone numbers. In countries where numbers vary in length,
// two numbers can parse as one. A slash may only follow the area code.
func isTwoNumbers(text string, number *phonenumbers.PhoneNumber) bool {
	length := len(phonenumbers.GetNationalSignificantNumber(number))
	if _, rest, slash := strings.Cut(text, "/"); slash {
		before := length - len(phonenumbers.NormalizeDigitsOnly(rest))
		if before > max(phonenumbers.GetLengthOfNationalDestinationCode(number), 4) {
			return true
		}
	}
	const usualLength = 11
	if i := strings.LastIndex(text, " 0"); i > 0 && length > usualLength {
		region := phonenumbers.GetRegionCodeForNumber(number)
		return valid(text[:i], region) != nil && valid(text[i:], region) != nil
	}
	return false
}

// lacksPrefix reports whether digits are ambiguous: an international number without its +, or one without its area code.
func lacksPrefix(digits string, number *phonenumbers.PhoneNumber) bool {
	if digits[0] == '0' || digits != phonenumbers.GetNationalSignificantNumber(number) {
		return false
	}
	if strings.HasPrefix(digits, strconv.Itoa(int(number.GetCountryCode()))) && valid("+"+digits, "") != nil {
		return true
	}
	const longestLocal = 8
	unclear := len(digits) <= longestLocal || valid("+"+digits, "") != nil
	return unclear && phonenumbers.NormalizeDigitsOnly(phonenumbers.Format(number, phonenumbers.NATIONAL))[0] == '0'
}

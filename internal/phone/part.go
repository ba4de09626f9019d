package phone

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/nyaruka/phonenumbers"
)

// Part is a number or a piece of one, as a search reads it.
type Part struct {
	Groups        string // the groups of digits as typed, with spaces between them
	International string // how the stored form has them if they begin with a prefix, or ""
	Words         string // groups of digits that occur under both readings
}

var (
	typedPart = regexp.MustCompile(`^[ (]*(\+ *)?\d[\d ()./-]*$|^[\d ()./-]*\d[\d ()./-]*$`)
	group     = regexp.MustCompile(`\+?\d+`)
)

// ParsePart reads a number or a piece of one. It returns [NotOneNumber] for other text, and [NoRegion] for a national
// number without a region.
func ParsePart(text, region string) (p Part, reason string) {
	if text = normalize(text); len(text) > maxText || !typedPart.MatchString(text) {
		return p, NotOneNumber
	}
	groups := group.FindAllString(strings.Replace(text, "+ ", "+", 1), -1)
	p.Groups = strings.Join(groups, " ")
	digits := phonenumbers.NormalizeDigitsOnly(strings.Replace(text, "(0)", "", 1))
	trunk, abroad := phonenumbers.GetNddPrefixForRegion(region, true), internationalPrefix(region).FindString(digits)
	switch all := strings.Join(groups, ""); {
	case all[0] == '+':
		p.International = "+" + digits
	case abroad != "" && abroad != digits && !strings.HasPrefix(text, "(0)"):
		p.International = "+" + digits[len(abroad):]
	case trunk != "" && strings.HasPrefix(all, trunk) && all != trunk:
		p.International = "+" + strconv.Itoa(phonenumbers.GetCountryCodeForRegion(region)) + all[len(trunk):]
	case region == "" && all[0] == '0' && len(all) > lastDigits:
		return p, NoRegion
	case region == "" && all[0] == '0': // an area code, or the last digits
		p.International = all[1:]
	}
	if whole, reason := ParseTyped(text, region); reason == "" && p.International != "" {
		p.International = whole // some countries change more than the prefix
	}
	for i := range groups {
		for p.International != "" && !strings.Contains(p.International, groups[i]) {
			groups[i] = groups[i][1:]
		}
	}
	p.Words = strings.Join(groups, " ")
	return p, ""
}

// lastDigits is how many digits people name to tell numbers apart.
const lastDigits = 4

// internationalPrefix matches what people in a region dial instead of the plus sign. 00 counts everywhere.
func internationalPrefix(region string) *regexp.Regexp {
	pattern := "^00"
	all, _ := phonenumbers.MetadataCollection() // the library has loaded it at its start
	for _, m := range all.GetMetadata() {
		if m.GetId() == region && m.GetInternationalPrefix() != "" {
			pattern = "^(?:" + m.GetInternationalPrefix() + "|00)"
		}
	}
	return regexp.MustCompile(pattern)
}

package people

import (
	"encoding/binary"
	"regexp"
	"strings"

	"cloakroom"
	"cloakroom/internal/fieldtype"
)

// Field describes a field of a user's schema.
type Field struct {
	Name, Type, Region string
	MaxBytes           int
	Unique             bool
}

// Inventor returns a function that invents a person's value of f. The value depends only on the seed, f and the
// pseudonym. It is "" if the field is not [Field.Known], or too short for its value.
func (p *People) Inventor(f Field) func(cloakroom.Pseudonym) string {
	kind := f.kind()
	if kind == "" {
		return func(cloakroom.Pseudonym) string { return "" }
	}
	var salt uint64 // two fields of one kind get different numbers
	for _, c := range []byte(f.Name) {
		salt = mix(salt + uint64(c))
	}
	return func(id cloakroom.Pseudonym) string {
		i := mix(binary.BigEndian.Uint64(id[:])) + binary.BigEndian.Uint64(id[8:])
		if value := p.invent(&f, kind, i, p.random(i, salt)); len(value) <= f.MaxBytes {
			return value
		}
		return ""
	}
}

// Known reports whether the field's type or name says what a believable value is.
func (f *Field) Known() bool { return f.kind() != "" }

// kind returns what the field holds, or "" if that is not known.
func (f *Field) kind() string {
	switch fieldtype.Type(f.Type) {
	case fieldtype.Email, fieldtype.Phone, fieldtype.Date:
		return f.Type
	case fieldtype.Text:
		return kindOfName(f.Name)
	case fieldtype.JSON:
		if kindOfName(f.Name) == "address" {
			return "json"
		}
	}
	return ""
}

// qualifiers matches the endings of a name that do not change what the field holds, as in phone_home.
var qualifiers = regexp.MustCompile(`(_?\d+|_(home|work|private|business|billing|shipping|of_\w+))+$`)

// kindOfName goes by the end of a name, because work_phone is a phone number and phone_type is not.
func kindOfName(name string) string {
	name = qualifiers.ReplaceAllString(strings.ReplaceAll(name, ".", "_"), "")
	for _, rule := range []struct{ kind, ending string }{
		{"", `last_login|(mac|web|wallet)_?address|(file|host|domain)_?name`},
		{"email", `(e_?mail|^mail)(_?address)?`},
		{"phone", `(phone|(^|_)mobile|fax)(_?(number|no))?`},
		{"ip", `(^|_)ip(_?addr(ess)?)?`},
		{"login", `user_?name|(nick|login)(_?name)?|handle`},
		{"given", `(first|given|fore)_?names?|name_(first|given)`},
		{"family", `(last|family|sur)_?name|name_(last|family)`},
		{"city", `((^|_)city|town)(_?name)?`},
		{"country", `country(_?(code|name))?`},
		{"postcode", `zip(_?code)?|post(al)?_?code`},
		{"street", `street(_?(name|address))?|address_?line`},
		{"address", `address`},
		{"name", `name`},
	} {
		if regexp.MustCompile(`(` + rule.ending + `)$`).MatchString(name) {
			return rule.kind
		}
	}
	return ""
}

func (p *People) invent(f *Field, kind string, i uint64, r random) string {
	w := p.nameChoice(i)
	w.second = -1 // the lists of given names mix the genders
	c, home := w.culture, p.random(i, drawAddress)
	city, road := c.places[home.below(uint64(len(c.places)))], c.streets[home.below(uint64(len(c.streets)))]
	// No country reserves postal addresses, so the house number and the postal code are unlikely ones.
	house := home.digits(5)
	street, postcode, number := road+" 9"+house[:3], "000"+house[3:], r.digits(8)
	var text string
	switch kind {
	case "email":
		host := "@example.org" // RFC 2606 reserves both
		if f.MaxBytes < len(number)+len(host) {
			host = "@x.test"
		}
		return shorten(c.given[w.given].roman+"."+c.family[w.family].roman, number, max(1, f.MaxBytes-len(host))) + host
	case "login":
		return shorten(c.given[w.given].roman, number, f.MaxBytes)
	case "phone":
		if f.Region == "" && !f.Unique { // a unique field needs the largest ranges
			return reservedPhone(c.country, r)
		}
		return reservedPhone(f.Region, r)
	case "date":
		return string(p.AppendBirthDate(nil, r.next()))
	case "ip":
		return "192.0.2.1" + number[:2] // RFC 5737
	case "json":
		return `{"street":"` + street + `","postal_code":"` + postcode + `","city":"` + city + `","country":"` + c.country + `"}`
	case "name":
		text = string(w.appendName(make([]byte, 0, 64)))
	case "given", "family", "city", "country", "postcode", "street":
		text = map[string]string{"given": c.given[w.given].native, "family": string(w.appendFamily(nil)),
			"city": city, "country": c.country, "postcode": postcode, "street": street}[kind]
	case "address":
		text = street + ", " + postcode + " " + city + ", " + c.country
	}
	if short := shorten(text, "", f.MaxBytes); short != "" && !f.Unique {
		return short
	}
	return shorten(text+" ", number, f.MaxBytes)
}

// shorten joins text and number within limit bytes. It cuts the text first, because the number tells people apart.
func shorten(text, number string, limit int) string {
	number = number[:min(len(number), limit)]
	if room := limit - len(number); len(text) > room {
		text = strings.TrimSpace(strings.ToValidUTF8(text[:room], ""))
	}
	return text + number
}

// reservedPhones are the ranges that ACMA, ARCEP, Ofcom, the Bundesnetzagentur and NANPA keep free for fiction.
var reservedPhones = []struct {
	country  string
	digits   int // after a prefix
	prefixes []string
}{
	{"AU", 4, strings.Fields("+6125550 +6135550 +6175550 +6185550 +6127010 +6137010 +6177010 +6187010")},
	{"FR", 4, strings.Fields("+3319900 +3326191 +3335301 +3346571 +3353649 +3363998")},
	{"GB", 3, strings.Fields("+442079460 +441184960 +441414960")},
	{"DE", 3, strings.Fields("+493023125 +494066969")},
	{"US", 2, strings.Fields("+120255501 +120655501 +121255501 +121355501 +130355501 +130555501 +131255501 +141555501 +151255501 +161755501")},
	{"CA", 2, strings.Fields("+140355501 +141655501 +151455501 +160455501 +161355501")},
}

// reservedPhone returns a number of that country, or else one from the two countries that reserve the most.
func reservedPhone(country string, r random) string {
	chosen := reservedPhones[r.below(2)]
	for _, ranges := range reservedPhones {
		if ranges.country == country {
			chosen = ranges
		}
	}
	return chosen.prefixes[r.below(uint64(len(chosen.prefixes)))] + r.digits(chosen.digits)
}

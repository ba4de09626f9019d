package phone

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nyaruka/phonenumbers"
)

func parse(text, region string) string {
	return string(Parse(make([]byte, Space), []byte(text), region))
}

func parsePart(text, region string) Part { return ParsePart(make([]byte, Space), []byte(text), region) }

func hasAll(number, groups []byte) bool {
	return !slices.ContainsFunc(bytes.Fields(groups), func(group []byte) bool { return !bytes.Contains(number, group) })
}

func (p Part) finds(number string) bool {
	stored := []byte(number)
	return p.Groups != nil && hasAll(stored, p.Words) && (hasAll(stored, p.Groups) || p.International != nil && bytes.Contains(stored, p.International))
}

func TestCompleteNumbersParseToE164AndOtherInputIsRejected(t *testing.T) {
	for _, c := range []struct{ region, number, typed string }{
		{"DE", "+494076543210", "040 76543210|040/7654321-0|(040) 76 54 32 10|+49 (0)40 76543210|(+49) 40 76543210|0049 40/76543210|tel:+49-40-76543210|\u202a+49\u00a040\u201176543210\u202c|０４０７６５４３２１０|٠٤٠٧٦٥٤٣٢١٠"},
		{"DE", "", "040 765432/1|040 7654 / 7655|040 765432 x1|0800 FLOWERS|-||+|040 76543 040 76544|7654321|33142685300|4930123456|030|00|+999 123456"},
		{"", "+494076543210", "+49 40 76543210|0049 (0)40 76543210"},
		{"", "", "040 76543210"},
		{"US", "+12024561111", "202.456.1111|1 (202) 456-1111|202/456-1111"},
		{"US", "", "456-1111|345-6789|123-456-7890"},
		{"CA", "+12024561111", "202 456 1111"},
		{"IT", "+390212345678", "02 1234 5678|+39 (0)2 12345678"},
		{"IN", "+919876543210", "98765 43210|098765 43210|९८७६५४३२१०"},
		{"JP", "+81312345678", "０３ー１２３４ー５６７８"},
		{"BR", "", "3456-7890"},
	} {
		for typed := range strings.SplitSeq(c.typed, "|") {
			if got := parse(typed, c.region); got != c.number {
				t.Errorf("%s in %q: got %q, want %q", typed, c.region, got, c.number)
			}
		}
	}
}

// Each region parses its usual numbers as the library formats them, and parses no altered number differently from the library.
func TestEveryRegionAgreesWithTheLibrary(t *testing.T) {
	changes := 10
	if testing.Short() {
		changes = 1
	}
	random := rand.New(rand.NewPCG(44, 3))
	for _, region := range slices.Sorted(maps.Keys(phonenumbers.GetSupportedRegions())) {
		for _, kind := range []phonenumbers.PhoneNumberType{phonenumbers.FIXED_LINE, phonenumbers.MOBILE} {
			example := phonenumbers.GetExampleNumberForType(region, kind)
			if example == nil {
				continue
			}
			want := phonenumbers.Format(example, phonenumbers.E164)
			for _, form := range []phonenumbers.PhoneNumberFormat{phonenumbers.NATIONAL, phonenumbers.INTERNATIONAL} {
				typed := phonenumbers.Format(example, form)
				if region == "AR" && typed == "09 15-2345-6789" { // the library writes this number wrongly
					typed = "011 15-2345-6789"
				}
				if got := parse(typed, region); got != want || !parsePart(typed, region).finds(want) {
					t.Errorf("%s in %s: got %q, want %s", typed, region, got, want)
				}
				for range changes {
					changed := []byte(typed)
					changed[random.IntN(len(changed))] = "0123456789 "[random.IntN(11)]
					got := parse(string(changed), region)
					if other, err := phonenumbers.Parse(string(changed), region); got != "" && err == nil && phonenumbers.IsValidNumber(other) && phonenumbers.Format(other, phonenumbers.E164) != got {
						t.Errorf("%s in %s: got %s, and the library %v", changed, region, got, other)
					}
				}
			}
		}
	}
}

func TestAPartlyTypedPhoneNumberMatchesTheFullNumber(t *testing.T) {
	for _, c := range []struct{ region, number, typed string }{
		{"DE", "+493012340567", "030 1234|030/12340567|(030) 1234-0567|0049 30 12|+49 (0)30 123|0049 (0) 30|+49 030 12|(0)30 123|0567|567 30|０３０ １２|+ 49 30|+4"},
		{"", "+493012340567", "0049 30 1234|+49 30 1234-0567|0567|30 1234"},
		{"US", "+12025550123", "(202) 555-0123|1 202 555|1-202-555-0123|202.555.0123|123"},
		{"US", "+493012340567", "011 49 30|0049 30|1234"},
		{"IT", "+390212345678", "02 1234|0039 02"},
		{"RU", "+74951234567", "8 (495) 123|8 10 7 495"},
		{"RU", "+78121234567", "+7 812|8 812 1"},
		{"HU", "+3612345678", "06 1 234"},
		{"AR", "+5491123456789", "011 15-2345-6789"},
	} {
		for typed := range strings.SplitSeq(c.typed, "|") {
			if p := parsePart(typed, c.region); !p.finds(c.number) || p.Unclear {
				t.Errorf("%s in %q: %s, %s, %s", typed, c.region, p.Groups, p.International, p.Words)
			}
		}
	}
	if parsePart("030 1234", "DE").finds("+491730123456") || parsePart("0012", "").finds("+12025550123") {
		t.Error("a prefix matches where it is none")
	}
	for typed, want := range map[string]bool{"030 1234": true, "030": true, "Tel. 030 12": true, "202-555-1234 x5": true, "Ada": false, "ada1984123@example.org": false, "Main Street 123": false} {
		if parsePart(typed, "").Unclear != want {
			t.Errorf("%s: want unclear %v", typed, want)
		}
	}
}

// FuzzParsePart checks that the results stay in the buffer, and that the words find what either reading finds.
func FuzzParsePart(f *testing.F) {
	f.Add("0049 (0)30 12", "DE")
	f.Add("0"+strings.Repeat("1", maxText-1), "AR")
	f.Fuzz(func(t *testing.T, text, region string) {
		space := make([]byte, Space)
		p := ParsePart(space, []byte(text), region)
		if !hasAll(p.Groups, p.Words) || p.International != nil && !hasAll(p.International, p.Words) {
			t.Fatalf("%s, %s, %s", p.Groups, p.International, p.Words)
		}
		results := [][]byte{p.Groups, p.International, p.Words, Parse(space, []byte(text), region)}
		clear(space)
		if len(bytes.Trim(bytes.Join(results, nil), "\x00")) > 0 {
			t.Fatalf("%q left the buffer", results)
		}
	})
}

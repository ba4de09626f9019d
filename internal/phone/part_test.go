package phone

import (
	"strings"
	"testing"
)

func hasAll(number, groups string) bool {
	for group := range strings.FieldsSeq(groups) {
		if !strings.Contains(number, group) {
			return false
		}
	}
	return true
}

func (p Part) finds(number string) bool {
	return hasAll(number, p.Groups) || p.International != "" && strings.Contains(number, p.International)
}

func TestPartsFindTheirNumbers(t *testing.T) {
	for _, c := range []struct{ region, number, typed string }{
		{"DE", "+493012340567", "030 1234|030/12340567|(030) 1234-0567|0049 30 12|+49 (0)30 123|0049 (0) 30|+49 030 12340567|(0)30 123|0567|567 30|０３０ １２|+ 49 30"},
		{"", "+493012340567", "0049 30 1234|+49 30 1234-0567|0567|030|30 1234"},
		{"US", "+12025550123", "(202) 555-0123|1 202 555|1-202-555-0123|202.555.0123|123"},
		{"US", "+493012340567", "011 49 30|0049 30|1234"},
		{"IT", "+390212345678", "02 1234|0039 02"},
		{"RU", "+74951234567", "8 (495) 123|8 10 7 495"},
		{"HU", "+3612345678", "06 1 234"},
		{"AR", "+5491123456789", "011 15-2345-6789"},
	} {
		for typed := range strings.SplitSeq(c.typed, "|") {
			if p, reason := ParsePart(typed, c.region); reason != "" || !p.finds(c.number) || !hasAll(c.number, p.Words) {
				t.Errorf("%s in %q: %+v %s", typed, c.region, p, reason)
			}
		}
	}
	if p, _ := ParsePart("030 1234", "DE"); p.finds("+491730123456") {
		t.Errorf("an area code matches in the middle: %+v", p)
	}
	for typed, want := range map[string]string{"030 1234": NoRegion, "03012345678": NoRegion, "Ada": NotOneNumber, "++": NotOneNumber, "30 +49": NotOneNumber} {
		if _, reason := ParsePart(typed, ""); reason != want {
			t.Errorf("%s: %q", typed, reason)
		}
	}
}

// FuzzParsePart checks that the words for other nodes find what either reading finds.
func FuzzParsePart(f *testing.F) {
	f.Add("0049 (0)30 12", "DE")
	f.Fuzz(func(t *testing.T, text, region string) {
		p, reason := ParsePart(text, region)
		if reason == "" && (p.Groups == "" || !hasAll(p.Groups, p.Words) || p.International != "" && !hasAll(p.International, p.Words) || len(p.Groups+p.International+p.Words) > 512) {
			t.Fatalf("%+v", p)
		}
	})
}

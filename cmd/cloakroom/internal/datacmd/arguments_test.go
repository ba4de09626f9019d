package datacmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseIDsAcceptsCommonListFormatsAndNamesABadID(t *testing.T) {
	fill := strings.NewReplacer("<1>", firstID, "<1 upper>", strings.ToUpper(firstID), "<2>", secondID, "<m>", firstMarker).Replace
	for list, want := range map[string]string{
		"<1 upper> <2>": "", "<1>, <2>,\n": "", "[\n \"<1>\",\n \"<2>\"\n]": "", "'<1>';{<2>}": "",
		" user_id \n-----\n <1>\n\n urn:uuid:<2>": "", "\"Pseudonym\"\n\"<1>\"\n\"<2>\"": "",
		"<m>\n<2>": "", "marker\n@<m>\n<2>": "", "<<m>@people.invalid>, <2>": "",

		firstMarker[:26] + "id\n<2>": "id number 1: malformed marker",
		"<1>,<2>\n<2>,<1>":           "several columns", "<1>\nid\n<2>": "id number 2", "0b5c1f3e\n<2>": "id number 1", "id\n": "no id",
	} {
		ids, err := parseIDs(fill(list))
		if want == "" && fmt.Sprint(IDStrings(ids)) != fill("[<1> <2>]") || want != "" && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, %v", list, IDStrings(ids), err)
		}
	}
}

func FuzzParseIDs(f *testing.F) {
	f.Add("id\n" + firstID)
	f.Add(`[{"id":"` + firstID + `"}]`)
	f.Fuzz(func(_ *testing.T, text string) { parseIDs(text) })
}

const (
	firstID     = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b"
	firstMarker = "ckbnob6pukjvhg7gzkpsgz4dy2fm"
	secondID    = "00000000-0000-4000-8000-000000000002"
)

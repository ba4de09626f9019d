package datacmd

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestListsOfIDs(t *testing.T) {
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

func TestListsOfErasures(t *testing.T) {
	line := func(id string) string { return `{"id":"` + id + `","state":"cancelled","taken_from":["<other>"]}` }
	one, two := line("<1>"), line("<2>")
	pretty := strings.NewReplacer("{", "{\n  ", ",", ",\n  ", ":", ": ", "[", "[\n    ", "]", "\n  ]", "}", "\n}").Replace
	fill := strings.NewReplacer("<1>", firstID, "<2>", secondID, "<other>", "00000000-0000-4000-8000-000000000003").Replace
	for list, want := range map[string]string{
		one + "\n" + two + "\n": "", one + two: "", " " + one + " \n\n\ufeff" + two: "", one + "\n<2>\n": "", "<1>\n" + two: "", "{<1>} <2>": "",
		pretty(one + "\n" + two): "", "[" + one + "," + two + "]": "", pretty("[" + one + "," + two + "]"): "",
		`{"state": "scheduled", "id": "<1>"}` + "\n" + two: "",

		one + "\n" + two[:50]: "line 2: the JSON is cut short", one[:50] + "\n" + two: "line 1: the JSON is cut short",
		one[:50] + two: "line 1: the JSON is cut short", one[30:] + "\n" + two: "line 1: the JSON is cut short",
		one + "\n{": "line 2: the JSON is cut short", "[" + one + ",": "line 1: the JSON is cut short",
		`"<other>"]}` + "\n" + two:              "line 1: the JSON is cut short",
		one + "\n" + `{"receipt":{"id":"<2>"}}`: `line 2: the JSON has no member "id"`, one + "\n" + line("0b5c"): "id number 2",
	} {
		ids, err := parseIDsOrErasures(fill(list))
		if want == "" && fmt.Sprint(IDStrings(ids)) != fill("[<1> <2>]") || want != "" && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, %v; want %q", list, IDStrings(ids), err, want)
		}
	}
	if ids, err := parseIDs(fill(one + "\n" + two)); !errors.Is(err, errJSON) {
		t.Errorf("where only pseudonyms will do: got %v, %v", IDStrings(ids), err)
	}
}

func FuzzParseIDs(f *testing.F) {
	f.Add("id\n" + firstID)
	f.Add(`[{"id":"` + firstID + `"}]`)
	f.Fuzz(func(_ *testing.T, text string) { parseIDsOrErasures(text) })
}

const (
	firstID     = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b"
	firstMarker = "ckbnob6pukjvhg7gzkpsgz4dy2fm"
	secondID    = "00000000-0000-4000-8000-000000000002"
)

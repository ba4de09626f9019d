package privacycmd

import (
	"fmt"
	"strings"
	"testing"
)

const firstID, secondID = "00000000-0000-4000-8000-000000000001", "00000000-0000-4000-8000-000000000002"

func TestIDsOfErasuresReadsIDsOrJSONAndNamesAMalformedObject(t *testing.T) {
	line := func(id string) string {
		return `{"id":"` + id + `","state":"scheduled","erase_at":"2026-03-08T09:00:00Z"}` + "\n"
	}
	one, two, both := line(firstID), line(secondID), firstID+"\n"+secondID+"\n"
	pretty := strings.NewReplacer("{", "{\r\n  ", ",", ",\r\n  ", `":`, `": `).Replace
	for list, want := range map[string]string{
		both: both, one + two: both, pretty(one + "\n" + two): both,
		one + two[:50]: "object 2", one[:70] + "\n" + two: "object 1", one[30:] + two: "object 1", "[" + one + "]": "object 1",
		one + `{"receipt":{"id":"` + secondID + `"}}`: "object 2", one + line("0b5c"): "object 2",
	} {
		if got, err := idsOfErasures(list); got != want && !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%q: got %q, %v; want %q", list, got, err, want)
		}
	}
}

func FuzzIDsOfErasures(f *testing.F) {
	f.Fuzz(func(t *testing.T, list string) {
		if ids, err := idsOfErasures(list); err == nil && ids != list && len(ids)%(len(firstID)+1) != 0 {
			t.Errorf("got %q, want lines of pseudonyms", ids)
		}
	})
}

package changelist

import (
	"os"
	"strings"
	"testing"

	"cloakroom/internal/sysapi"
)

const row = "00000000-0000-4000-8000-000000000001,deposit? update,email phone,app,2026-03-01T09:30:00.000001Z,2026-03-01T09:31:00.000000Z"

var saved = []string{
	row,
	"Changes, March\n" + strings.ReplaceAll(Header+"\n"+row, ",", "|"),
	"sep=;\n" + strings.ReplaceAll(row, ",", ";"),
	strings.Replace(row, "-", "", 4),
	"\ufeff" + Header + "\r\n" + row + "\r\n\r\n",
	Header + ",reason\n" + row + ",held\n" + Header,
	`"` + strings.ReplaceAll(row, ",", `";"`) + `"`,
	"\xff\xfe" + strings.Join(strings.Split(row+"\n", ""), "\x00") + "\x00",
}

func TestParseAcceptsResavedListsButNotRoundedTimesOrCutRows(t *testing.T) {
	for _, text := range saved {
		if list, err := Parse([]byte(text)); err != nil || len(list) != 1 || Format(list[0]) != row {
			t.Errorf("%q: got %v, %v", text, list, err)
		}
	}
	if _, err := Parse([]byte(strings.Replace(row, ".000001", ".000", 1))); err == nil {
		t.Error("a rounded time is accepted")
	}
	for n := 1; n < len(row); n++ {
		if list, err := Parse([]byte(row[:n])); err == nil && !list[0].First.IsZero() {
			t.Errorf("a row that is cut at %d is accepted", n)
		}
	}
}

// Release 0.5.0 wrote the list. An approval of a revert covers the list's hash, so that must not change either.
func TestAListOfRelease050RoundTripsAndKeepsItsHash(t *testing.T) {
	golden, err := os.ReadFile("testdata/list-1.golden")
	if err != nil {
		t.Fatal(err)
	}
	list, err := Parse(golden)
	written := Header + "\n"
	for _, d := range list {
		written += Format(d) + "\n"
	}
	if err != nil || written != string(golden) {
		t.Errorf("got %s, %v, want %s", written, err, golden)
	}
	if got, want := sysapi.DamageHash(list), "d3bdb56ed3598a07cdfecb46269d161204cec2d1a10103d51abfc79099f02e2a"; got != want {
		t.Errorf("got the hash %s, want %s", got, want)
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range saved {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		list, _ := Parse(text)
		for _, d := range list {
			if again, err := Parse([]byte(d.ID)); err != nil || again[0].ID != d.ID {
				t.Errorf("the id %q: %v", d.ID, err)
			}
		}
	})
}

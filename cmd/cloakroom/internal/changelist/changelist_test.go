package changelist

import (
	"strings"
	"testing"
)

const row = "00000000-0000-4000-8000-000000000001,deposit? update,email phone,app,2026-03-01T09:30:00.000001Z,2026-03-01T09:31:00.000000Z"

var saved = []string{
	row,
	"\ufeff" + Header + "\r\n" + row + "\r\n\r\n",
	Header + ",reason\n" + row + ",held\n" + Header,
	`"` + strings.ReplaceAll(row, ",", `";"`) + `"`,
	"\xff\xfe" + strings.Join(strings.Split(row+"\n", ""), "\x00") + "\x00",
}

func TestAListIsReadAsPeopleSaveIt(t *testing.T) {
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

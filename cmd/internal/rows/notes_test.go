package rows

import (
	"regexp"
	"strings"
	"testing"
)

// reading is a file, its rows as [take] returns them, and a part of each note that it must cause. In rows, … stands for
// the rest of a reason.
type reading struct {
	name, file, rows string
	notes            []string
}

// check reads the file twice, as an import may, and wants each note once.
func (want reading) check(t *testing.T, cfg Config) {
	t.Helper()
	var notes []string
	cfg.Note = func(text string) { notes = append(notes, text) }
	file, err := Open(strings.NewReader(want.file), cfg)
	if err != nil {
		t.Errorf("%s: %v", want.name, err)
		return
	}
	pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want.rows), "…", "[^;]*") + "$")
	for range 2 {
		src, err := file.Rows()
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(take(t, src), "; "); !pattern.MatchString(got) {
			t.Errorf("%s: got rows %q, want %q", want.name, got, want.rows)
			return
		}
	}
	if len(notes) != len(want.notes) {
		t.Errorf("%s: got notes %q, want %q", want.name, notes, want.notes)
		return
	}
	for i, note := range notes {
		if !strings.Contains(note, want.notes[i]) || strings.Contains(note, secret) {
			t.Errorf("%s: got note %q, want %q in it, and no value", want.name, note, want.notes[i])
		}
	}
}

func TestIgnoredMembersAreNamedInOneNote(t *testing.T) {
	cfg := config()
	cfg.IgnoreUnknown = true
	const file = `{"display_name":"Ada","lovelace":1}
{"display_name":"Bo","email":"b@x","phones":[],"Lovelace":1,"age":3}
{"display_name":"Cy","email":"c@x","phones":[]}`
	note := "Members on line 2 that fill no field: phones, age."
	reading{"members", file, "1 : 0=Ada; 2 : 0=Bo 1=b@x; 3 : 0=Cy 1=c@x", []string{note}}.check(t, cfg)
}

func TestVCardAndLDIFAreRefusedByName(t *testing.T) {
	for file, want := range map[string]string{
		"\ufeffBEGIN:VCARD\r\nVERSION:3.0\r\nFN:Lovelace\r\nEND:VCARD\r\n":     "vCard",
		"dn: cn=Lovelace,dc=x\ncn: Lovelace\n":                                 "LDIF",
		"# a long\r\n  comment\r\n\r\nversion: 1\r\n\r\ndn:: TG92ZWxhY2U=\r\n": "LDIF",
		"dn,cn\nLovelace,Lovelace\n":                                           "no column of the header",
	} {
		_, err := Open(strings.NewReader(file), config())
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret) {
			t.Errorf("got %v, want %q in it, and no value", err, want)
		}
	}
}

package dev

import (
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"cloakroom"
)

const dashed, undashed = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b", "0b5c1f3e8a4d4e6f9b2a7c8d9e0f1a2b"

func TestPseudonymsAreFoundInDumps(t *testing.T) {
	id, _ := cloakroom.ParsePseudonym([]byte(dashed))
	for _, form := range []string{dashed, undashed, id.Marker()} {
		for _, line := range []string{"?", "1\t?\t\\N\n", "VALUES (1,'?'),(2,'?');", `'Hello\n?'`, "0x?,", "?@mail.example", "id;pseudonym\r\n1;?\r\n"} {
			text := strings.ReplaceAll(line, "?", form)
			for _, saved := range []string{text, strings.ToUpper(text), "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"} {
				if got, err := findPseudonyms(t.Context(), iotest.OneByteReader(strings.NewReader(saved)), 1); len(got) != 1 || got[0] != id {
					t.Errorf("%q: got %v, %v", saved, got, err)
				}
			}
		}
	}
}

func TestFindPseudonymsRefusesEmptyBinaryOrOversizedDumps(t *testing.T) {
	for text, want := range map[string]string{
		"": "no pseudonym", undashed + undashed: "no pseudonym", strings.ReplaceAll(dashed+" "+undashed, "4e6f", "7e6f"): "no pseudonym",
		"\x1f\x8b " + dashed: "compressed", "PGDMP " + dashed: "pg_restore", "SQLite format 3\x00" + dashed: ".dump",
		dashed + " 1" + dashed[1:]: "--memory-limit",
	} {
		if _, err := findPseudonyms(t.Context(), strings.NewReader(text), 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

func FuzzFindPseudonyms(f *testing.F) {
	id, _ := cloakroom.ParsePseudonym([]byte(dashed))
	f.Fuzz(func(t *testing.T, text string) {
		got, err := findPseudonyms(t.Context(), strings.NewReader(strings.Repeat("-", 4096)+text+dashed+" "+text), 1<<20)
		if !slices.Contains(got, id) {
			t.Errorf("got %v, %v", got, err)
		}
	})
}

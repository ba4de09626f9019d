package importer

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"cloakroom/cmd/internal/rows"
)

// FuzzQuoted compares the JSON strings of bodies with encoding/json.
func FuzzQuoted(f *testing.F) {
	f.Add("Ada \"the\" \\ \n\x00\x1f\u2028é𝄞")
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) {
			return // rows refuses it
		}
		var back string
		quoted := appendQuoted(nil, []byte(text))
		if err := json.Unmarshal(quoted, &back); err != nil || back != text {
			t.Errorf("%q became %s: %v", text, quoted, err)
		}
	})
}

// FuzzCell checks that the map's reader reads back every cell.
func FuzzCell(f *testing.F) {
	f.Add("C,\"1\"")
	f.Add("")
	f.Fuzz(func(t *testing.T, key string) {
		if checkKey([]byte(key)) != "" {
			return
		}
		line := append(rows.AppendCell(nil, []byte(key)), ",x\n"...)
		csv, err := rows.NewCSV(io.MultiReader(strings.NewReader("a,b\n"), bytes.NewReader(line)), ',')
		if err != nil {
			t.Fatal(err)
		}
		csv.Record()
		cells, _, _, err := csv.Record()
		if err != nil || len(cells) != 2 || string(cells[0]) != key {
			t.Errorf("%q became %q: %q, %v", key, line, cells, err)
		}
	})
}

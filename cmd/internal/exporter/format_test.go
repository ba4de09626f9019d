package exporter

import (
	"bytes"
	"testing"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

func TestTextLikeNullOrAFormulaIsEscapedAndImportsUnchanged(t *testing.T) {
	f := newFormat(&Config{Query: client.Query{Fields: []string{"name"}}}, "")
	for _, name := range []string{"NULL", "'NULL", "#N/A", `\N`, "1E+10", "＝1+1", "'=1"} {
		text := f.appendPerson(f.header(), "", cloakroom.Pseudonym{0xab}, client.Fields{"name": client.Text(name)})
		file, err := rows.Open(bytes.NewReader(text), rows.Config{Fields: f.Query.Fields, JSON: []bool{false}, Key: rows.PseudonymColumn})
		if err != nil {
			t.Fatal(err)
		}
		same := false
		file.Preview(func(row *rows.Row) bool {
			same = len(row.Cells) == 1 && string(row.Cells[0].Value) == name
			return true
		})
		if !same || !bytes.Contains(text, []byte(",'"+name)) {
			t.Errorf("%s has no apostrophe or does not come back", name)
		}
	}
}

// Escapes would make a json value longer than its field allows.
func TestNDJSONAddsNoEscapes(t *testing.T) {
	f := newFormat(&Config{Query: client.Query{Fields: []string{"name"}}, NDJSON: true}, "")
	if text := f.appendPerson(nil, "", cloakroom.Pseudonym{}, client.Fields{"name": client.Text("<A&B>")}); !bytes.Contains(text, []byte("<A&B>")) {
		t.Errorf("got %s", text)
	}
}

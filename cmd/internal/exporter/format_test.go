package exporter

import (
	"bytes"
	"regexp"
	"testing"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

func TestTextLikeNullOrAFormulaIsEscapedAndImportsUnchanged(t *testing.T) {
	f := newFormat(&Config{Query: client.Query{Fields: []string{"name"}}}, "")
	for _, name := range []string{"NULL", "'NULL", "#N/A", `\N`, "1E+10", "＝1+1", "'=1"} {
		text := f.appendPerson(f.header(), "", cloakroom.Pseudonym{0xab}, client.Fields{"name": client.Text(name)})
		if importedName(t, text) != name || !bytes.Contains(text, []byte(",'"+name)) {
			t.Errorf("%s has no apostrophe or does not come back", name)
		}
	}
}

// A spreadsheet that splits at another separator than the comma sees no quoted cells, and so also splits inside them.
func TestNoSeparatorMakesAFormulaOfAValue(t *testing.T) {
	formula := regexp.MustCompile(`[;|\t\r\n][ "]*[-=+@＝]`)
	f := newFormat(&Config{Query: client.Query{Fields: []string{"name"}}}, "")
	for _, name := range []string{"a;=1+1;b", "=a; +1", `a;"=1"`, "a|@b", "a;＝1", "a;'=1", "=a;'=1;=2", "a;;=1", "a;b-c",
		"a\n- b(1)\n- c|d!e", "a\n-b", "a\n- 1-", "a\n- b,", "a;- b", "a\n= b", "a\n- b;c"} {
		text := f.appendPerson(f.header(), "", cloakroom.Pseudonym{0xab}, client.Fields{"name": client.Text(name)})
		if got := importedName(t, text); formula.Match(text) || got != name {
			t.Errorf("%q is exported as %q, and imported as %q", name, text, got)
		}
	}
	join := newJoinFormat(&Config{LeftJoin: true}, []string{"a", "b"})
	if text := join.appendRow([]byte("\n"), []string{"-1", "'a\t=1"}, nil); formula.Match(text) {
		t.Errorf("the list's cells are exported as %q", text)
	}
}

func TestTextThatAnImportWouldDoubtImportsUnchanged(t *testing.T) {
	f := newFormat(&Config{Query: client.Query{Fields: []string{"name"}}}, "")
	for _, name := range []string{"null", "4711.0", "'69", "''69", "'a';=1", "a ::: b", "=a ::: b", "'t Hooft"} {
		text := f.appendPerson(f.header(), "", cloakroom.Pseudonym{0xab}, client.Fields{"name": client.Text(name)})
		if got := importedName(t, text); got != name {
			t.Errorf("%q is exported as %q, and imported as %q", name, text, got)
		}
	}
}

func TestOlderExportsKeepAnApostropheInsideAValue(t *testing.T) {
	for cell, want := range map[string]string{`"a;'=1"`: "a;'=1", `"'=a;'=1"`: "=a;'=1", `"a;=1"`: "a;=1"} {
		if got := importedName(t, []byte("pseudonym,name\n"+ada+","+cell+"\n")); got != want {
			t.Errorf("%s is imported as %q", cell, got)
		}
	}
}

// importedName returns the value that import reads from an export of one person.
func importedName(t *testing.T, export []byte) (name string) {
	t.Helper()
	file, err := rows.Open(bytes.NewReader(export), rows.Config{Fields: []string{"name"}, JSON: []bool{false}, Key: rows.PseudonymColumn})
	if err != nil {
		t.Fatal(err)
	}
	file.Preview(func(row *rows.Row) bool {
		if len(row.Cells) == 1 {
			name = string(row.Cells[0].Value)
		}
		return true
	})
	return name
}

// Escapes would make a json value longer than its field allows.
func TestNDJSONAddsNoEscapes(t *testing.T) {
	f := newFormat(&Config{Query: client.Query{Fields: []string{"name"}}, NDJSON: true}, "")
	if text := f.appendPerson(nil, "", cloakroom.Pseudonym{}, client.Fields{"name": client.Text("<A&B>")}); !bytes.Contains(text, []byte("<A&B>")) {
		t.Errorf("got %s", text)
	}
}

func TestAListOfPlainWordsIsExportedAsItIs(t *testing.T) {
	f := newFormat(&Config{Query: client.Query{Fields: []string{"name"}}}, "")
	for _, name := range []string{"x\n- y", "Call:\n\n- at 9, not later.\n  - Zoë"} {
		text := f.appendPerson(f.header(), "", cloakroom.Pseudonym{0xab}, client.Fields{"name": client.Text(name)})
		if !bytes.Contains(text, []byte(name)) || importedName(t, text) != name {
			t.Errorf("%q is exported as %q", name, text)
		}
	}
}

func TestAKeyComesBackWithoutItsGuard(t *testing.T) {
	for _, column := range []string{"pseudonym", "id"} {
		export, _, err := exportNames(t, "no,"+column+"\n\"a;-b\","+ada+"\n", Config{LeftJoin: true})
		if err != nil {
			t.Fatal(err)
		}
		again, _, err := exportNames(t, export, Config{NDJSON: true})
		if err != nil || !bytes.Contains([]byte(again), []byte(`"no":"a;-b"`)) {
			t.Errorf("as a list with %s: got %q, %v", column, again, err)
		}
		cfg := rows.Config{Fields: []string{"name"}, JSON: []bool{false}, Key: "no", IgnoreUnknown: true}
		file, err := rows.Open(bytes.NewReader([]byte(export)), cfg)
		if err != nil {
			t.Fatal(err)
		}
		key := ""
		err = file.Preview(func(row *rows.Row) bool {
			key = string(row.Key)
			return true
		})
		if err != nil || key != "a;-b" {
			t.Errorf("as an import with %s: got the key %q, %v", column, key, err)
		}
	}
}

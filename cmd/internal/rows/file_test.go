package rows

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"cloakroom/internal/charset"
	"cloakroom/internal/fieldtype"
)

// content returns the rows of a file without their lines, or why it is refused.
func content(t *testing.T, file string, cfg Config) string {
	t.Helper()
	cfg.Key = "no"
	src, err := openAs(0, iotest.HalfReader(strings.NewReader(file)), cfg)
	if err != nil {
		return err.Error()
	}
	all := take(t, src)
	for i := range all {
		all[i] = strings.TrimLeft(all[i], "0123456789")
	}
	return strings.TrimSpace(strings.Join(all, ";"))
}

func zipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	io.WriteString(w, text)
	w.Close()
	return b.String()
}

func TestManyFileFormatsYieldTheSameRow(t *testing.T) {
	const object = `{"no":"07","displayName":"Jörg"}`
	for _, file := range []string{
		"No;Display Name\r\n07;Jörg\r\n;\r\n", "NO\tDISPLAY-NAME\r07\tJörg\r", "sep=:\nno:display_name\n07:Jörg",
		"Staff \"all\"\nas of,2020\n\nno,display_name,\n  \n 07 , \"Jörg\" ,\nno,display_name,\n", "no,display_name\n=\"07\",\u00a0Jörg\n",
		"'no,'display_name,'email\n'07,'Jörg,'\n", "no|display_name|email|address\n07|Jörg|\\N|null\n", zipped("no,display_name\n07,Jörg"),
		object, zipped(object), "[\n" + object + "\n]", "{\n" + object[1:], `{"no":1,"roles":[{"a":"]\""}],"users":[` + object + `],"z":1}`, `{"value":[` + object + `]}`,
		`{"no":{"$oid":"07"},"display_name":[" J\u00f6rg"],"email":[],"address":null}`,
	} {
		if got := content(t, file, config()); got != "07: 0=Jörg" {
			t.Errorf("%q: got %q", file, got)
		}
	}
}

func TestAmbiguousInputIsReadCorrectlyOrRefusedWithAHint(t *testing.T) {
	const top, tabs = "no,display_name,email\n", "no\tdisplay_name\temail\n"
	for file, want := range map[string]string{
		top + "1,'t Hart,":                     "0='t Hart",
		top + "1,'Aziz,\n2,Bo,":                "begins with an apostrophe",
		top + "1,''t Hart,'a@x":                "0='t Hart 1=a@x",
		top + `1,"A \"B\", C\\",\N`:            `0=A "B", C\`,
		top + `1,CORP\tom,`:                    `0=CORP\tom`,
		top + `1,CORP\tom,\N`:                  "--backslash",
		tabs + "1\t\"A\"\\n\\\\B\t\\N":         "0=\"A\"\n\\B",
		tabs + "1\tA \"B\"\t":                  `0=A "B"`,
		top + "1,NULL,":                        "--null",
		top + "1,Null,":                        "0=Null",
		top + "1,1.2E+11,":                     "rounded",
		top + "1,\xc8\xe2\xe0\xed,":            "--encoding",
		top + "1,Jörg,\n2,J\xf6rg,":            "line 3 is not UTF-8",
		"1,Ada,a@x\n" + top:                    "move the header",
		"no,email,\n1,a@x,b@x":                 "no name",
		"no,Email,E-Mail\n":                    "twice",
		zipped(top + "1,Ada,")[:40]:            "cannot be read to its end",
		"// all\n[\n{\"no\":1}]":               "looks like JSON",
		tabs + "1\t" + `"A \"B\" C"` + "\t":    `0=A "B" C`,
		"PK\x03\x04":                           "not an intact",
		`{"no":1,"email":["a@x","b@x"]}`:       "emails.0",
		`{"no":1,"Email":"a@x","EMAIL":"b@x"}`: "two members",
		`{"number":1}`:                         "no object has the member no",
		`[{"no":1,"no":1},{"no":2,"email":3}]`: "UTF-8); 2: 1=3",
		"[{\"no\":1},\n{\"no\":Lovelace}]":     "line 2: the JSON is broken",
		`[{"no":1},{"no":2}`:                   "cut off",
		`{"users":[{"no":1},{"no":2}`:          "cut off",
	} {
		if got := content(t, file, config()); !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", file, got, want)
		}
	}
}

func TestColumnMappingsBuildFieldsFromCSVAndNestedJSON(t *testing.T) {
	cfg := config()
	cfg.List, cfg.Null = "data.all", []string{"-"}
	cfg.Columns = map[string]string{"display_name": "{n.last}, {n.first}", "email": "mails.1", "address.name": "n.last", "address.zip": "zip"}
	for _, file := range []string{
		"no,N.First,n.last,mails.1,zip\n1,Ada,King,b@x,012\n2,Eve,-,,",
		`{"data":{"all":[{"no":1,"n":{"first":"Ada","last":"King"},"mails":["a@x","b@x"],"zip":"012"}]}} {"data":{"all":[{"no":2,"n":{"first":"Eve"}}]}}`,
	} {
		if got, want := content(t, file, cfg), `1: 0=King, Ada 1=b@x 2={"name":"King","zip":"012"}; 2: 0=Eve`; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	cfg.Columns = map[string]string{"display_name": "email"}
	if got := content(t, "no,email\n1,a@x", cfg); got != "1: 0=a@x 1=a@x" {
		t.Errorf("one column for two fields: got %q", got)
	}
}

func TestTextIsUTF8OrWhatItsMarkOrTheUserSays(t *testing.T) {
	const central, wide = "no,display_name\n1,Ada\n2,Kova\xe8i\xe6\n", "n\x00o\x00,\x00e\x00m\x00a\x00i\x00l\x00\n\x001\x00,\x00\xe9\x00"
	for _, test := range []struct{ file, encoding, want string }{
		{central, "", "line 3 is not UTF-8"},
		{central, "", "\n  add --encoding windows-1250  # Croatian, "},
		{central, "", "\n  add --encoding windows-1252  # Dutch, "},
		{zipped("\xff\xfe\x00\x00n\x00\x00\x00"), "", "gunzip < FILE | iconv"},
		{central, "windows-1250", "2: 0=Kovačić"},
		{charset.Mark + central, "windows-1250", "byte order mark says so: correct that line"},
		{"[{\"no\":1},\n{\"no\":\"\xe9\"}]", "", "line 2 is not UTF-8"},
		{"{\"no\":1}\n{\"no\":\"\xe9\"}", "", "line 2 is not UTF-8"},
		{wide, "", "add --encoding utf-16le"},
		{"\x00" + wide, "", "add --encoding utf-16be"},
		{wide, "utf-16le", "1: 1=é"},
		{"\xff\xfe" + wide, "", "1: 1=é"},
		{"\xff\xfe\x00\x00n\x00\x00\x00", "", "iconv -f utf-32"},
	} {
		cfg := config()
		cfg.Encoding = charset.Named(test.encoding)
		if got := content(t, test.file, cfg); !strings.Contains(got, test.want) {
			t.Errorf("%q: got %q, want %q", test.file, got, test.want)
		}
	}
	_, err := listed("city,id\nK\xf6ln,<id>\n")
	if !errors.Is(err, ErrEncoding) || !strings.Contains(err.Error(), "iconv") || strings.Contains(err.Error(), "--encoding") {
		t.Errorf("a list: got %v, want iconv and no flag", err)
	}
}

func TestAPipeLongerThanThePreviewIsReadCompletely(t *testing.T) {
	const size, count = 99_999, PipePreview/99_999 + 5
	file, err := Open(io.MultiReader(strings.NewReader("email\n"), strings.NewReader(strings.Repeat(strings.Repeat("x", size)+"\n", count))), config())
	if err != nil {
		t.Fatal(err)
	}
	src, err := file.Rows()
	bytes := 0
	if err = errors.Join(err, each(src, func(row *Row) bool { bytes += len(row.Cells[0].Value); return true })); err != nil || bytes != size*count {
		t.Errorf("got %d bytes, %v", bytes, err)
	}
}

// The library excelize 2.11.1 wrote these files. The sheet People has its header in row 3, and then:
//
//	row  No               Display Name         Email
//	4    7, shown as 000  a date, as dd/mm/yy  123456789012, with an exponent
//	6    8                a date, in format 15
//
// two-sheets.xlsx has a header in Sheet1 too. faults.xlsx has sixteen digits in row 4, #N/A in row 6, and Ada in row 7.
func TestXLSXRowsAreReadFromTheOnlyOrNamedSheetAndBadCellsReported(t *testing.T) {
	read := func(name, sheet string) string {
		file, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		cfg := config()
		cfg.Sheet = sheet
		cfg.Types = []fieldtype.Type{fieldtype.Date, fieldtype.Email}
		return content(t, string(file), cfg)
	}
	const people = "007: 0=1956-02-03 1=123456789012; 8: 0=1956-02-03"
	for _, test := range []struct{ name, sheet, want string }{
		{"one-sheet.xlsx", "", people},
		{"two-sheets.xlsx", "", "2 sheets have people: name one with --sheet"},
		{"two-sheets.xlsx", "people", people},
	} {
		if got := read(test.name, test.sheet); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
	for _, want := range []string{"more than 15 digits", reasonCellError, "9: 0=Ada"} {
		if got := read("faults.xlsx", "People"); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}

// FuzzFile checks that no file makes a reader panic or run for ever.
func FuzzFile(f *testing.F) {
	f.Add(`{"users":[{"no":{"$date":{"a":"1"}},"a":{"b":[1]}}]}`)
	f.Add(`{"meta":{"total":3},"oldUsers":[{"email":1}],"users":[{"no":"null","a":{"b":"a ::: b"}}],"count":"2"}`)
	f.Add("sep=;\nno;a.b\n'1;=\"2\"\n")
	f.Fuzz(func(t *testing.T, text string) {
		cfg := config()
		cfg.Key, cfg.IgnoreUnknown, cfg.Columns = "no", true, map[string]string{"address.x": "{a.b} {no}"}
		if file, err := Open(strings.NewReader(text), cfg); err == nil {
			file.Preview(func(*Row) bool { return true })
		}
	})
}

func TestAListIsOfferedACommandForEachCommonEncoding(t *testing.T) {
	_, err := listed("city,id\nK\xf6ln,<id>\n")
	if err == nil {
		t.Fatal("the list is read")
	}
	commands := strings.Split(err.Error(), "\n")[1:]
	if len(commands) < 3 {
		t.Errorf("got %v, want a choice", err)
	}
	for _, command := range commands {
		name, languages, _ := strings.Cut(strings.TrimPrefix(command, "  iconv -f "), " -t utf-8 < FILE > utf8.txt  # ")
		if charset.Named(name) == nil || languages == "" {
			t.Errorf("%q lacks an encoding or its languages", command)
		}
	}
}

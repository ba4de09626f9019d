package rows

import (
	"io"
	"strings"
	"testing"
)

func TestARepeatedHeaderIsSkippedAndRowsUnderADifferentOneAreRejected(t *testing.T) {
	const top = "no,display_name,email\n"
	for file, want := range map[string]string{
		top + "--,-----,---\n1,Ada,":                   "1: 0=Ada",
		top + "1,Ada,\nNo,Display Name,E-Mail\n2,Eve,": "1: 0=Ada; 2: 0=Eve",
		top + "no,No,": "no: 0=No",
		top + "no,email,display_name\n1,a@x,Ada\n" + top + "2,Eve,": "line 2: " + reasonOtherHeader + ";line 3: " + reasonOtherHeader + "; 2: 0=Eve",
		"no,email\n1,a@x\n" + top + "2,Eve,":                        "1: 1=a@x;line 3: 3 cells where the header has 2;line 4: 3 cells where the header has 2",
		"No,Name,Email\n" + top + "1,Ada,":                          "1: 0=Ada",
	} {
		if got := content(t, file, config()); got != want {
			t.Errorf("%q: got %q, want %q", file, got, want)
		}
	}
}

func TestSpreadsheetErrorsAreNoValues(t *testing.T) {
	for _, null := range [][]string{nil, {"-"}, {""}} {
		cfg := config()
		cfg.Null = null
		for cell, bad := range map[string]bool{
			"#N/A": true, "#SPILL!": true, "#BEZUG!": true, "#¡VALOR!": true, "#N/D": true, "########": true,
			"NULL": null == nil, "<NA>": null == nil, "Null": false, "Nan": false, "NAN": false, "#12": false, "#B": false,
		} {
			got := content(t, "no,display_name\n1,"+cell, cfg)
			if keep := !bad || null != nil && null[0] == ""; keep != (got == "1: 0="+cell) {
				t.Errorf("%s with --null %q: got %q", cell, null, got)
			}
		}
	}
}

func TestMappedColumnsDropEmptyTemplatePartsAndReportBadValues(t *testing.T) {
	for _, c := range []struct{ field, from, file, want string }{
		{"display_name", "{a} ({b}) {c}", "no,a,b,c\n1,A,,C\n2,A,B,\n3,,,C\n4,A,B,C", "1: 0=A C; 2: 0=A (B); 3: 0=C; 4: 0=A (B) C"},
		{"display_name", `{a} "{b}" <{c}>`, "no,a,b,c\n1,A,,C\n2,A,B,", `1: 0=A <C>; 2: 0=A "B"`},
		{"address.box", "a", "no,a\n1,1.2E+11", "rounded"},
		{"address.street", "a", "no\ta\n1\tA\\nB", "--backslash"},
		{"email", "a.b", `[{"no":1,"a":{"b":"a@x"}},{"no":2,"a":null},{"no":3,"a":"b@x"}]`, "1: 1=a@x; 2:;line 3, column a.b"},
	} {
		cfg := config()
		cfg.Columns = map[string]string{c.field: c.from}
		if got := content(t, c.file, cfg); !strings.Contains(got, c.want) {
			t.Errorf("%q: got %q, want %q", c.file, got, c.want)
		}
	}
}

// A shell may have read a part of standard input already.
func TestReadingBeginsAtTheOffset(t *testing.T) {
	const used = "email\na@x\n"
	in := strings.NewReader(used + "email\nb@x\n")
	in.Seek(int64(len(used)), io.SeekStart)
	src, err := openAs(0, in, config())
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(take(t, src), ";"); got != "2 : 1=b@x" {
		t.Errorf("got %q", got)
	}
}

package xlsx

import (
	"archive/zip"
	"bytes"
	"fmt"
	"html"
	"io"
	"strconv"
	"strings"
	"testing"
)

// workbook returns a file with one sheet. Its style 1 has the format, a code or a built-in number.
func workbook(properties, format, sheet string) []byte { return pack(parts(properties, format, sheet)) }

func pack(parts map[string]string) []byte {
	var file bytes.Buffer
	archive := zip.NewWriter(&file)
	for name, text := range parts {
		w, _ := archive.CreateHeader(&zip.FileHeader{Name: name})
		io.WriteString(w, text)
	}
	archive.Close()
	return file.Bytes()
}

func parts(properties, format, sheet string) map[string]string {
	custom, id := `<numFmts><numFmt numFmtId="164" formatCode="`+html.EscapeString(format)+`"/></numFmts>`, "164"
	if number, builtin := strings.CutPrefix(format, "builtin "); builtin {
		custom, id = "", number
	}
	return map[string]string{
		"_rels/.rels":     `<Relationships><Relationship Id="a" Type="x/officeDocument" Target="/xl/Book.xml"/></Relationships>`,
		"xl/Book.xml":     `<x:workbook xmlns:x="x" xmlns:r="r"><x:workbookPr ` + properties + `/><x:sheets><x:sheet name="S" r:id="s"/></x:sheets></x:workbook>`,
		"xl/styles.xml":   `<styleSheet>` + custom + `<cellXfs><xf numFmtId="0"/><xf numFmtId="` + id + `"/></cellXfs></styleSheet>`,
		"xl/sheets/1.xml": `<worksheet>` + sheet + `</worksheet>`,

		"xl/_rels/Book.xml.rels": `<Relationships><Relationship Id="s" Type="x/worksheet" Target="sheets/1.xml"/></Relationships>`,
		"xl/sharedStrings.xml": `<sst><si><r><t>Jo </t></r>
			<r><rPr><b/></rPr><t>Lind</t></r></si><si><t>田中</t><rPh><t>タナカ</t></rPh></si><si><t>_x005F_x0041__xD83D__xDE00_</t></si></sst>`,
	}
}

// read returns the rows of a file as "line:cell|cell", with faults in place of their cells.
func read(file []byte) string {
	book, err := Open(bytes.NewReader(file), "")
	if err != nil {
		return err.Error()
	}
	var lines []string
	rows, err := book.Sheets[0].Rows()
	for err == nil {
		var cells []Cell
		var line int
		if cells, line, err = rows.Next(); err == io.EOF {
			return strings.Join(lines, " ")
		}
		var texts []string
		for _, c := range cells {
			if c.Fault != "" {
				c.Text = []byte(c.Fault)
			}
			texts = append(texts, string(c.Text))
		}
		lines = append(lines, strconv.Itoa(line)+":"+strings.Join(texts, "|"))
	}
	return err.Error()
}

func checkCell(t *testing.T, properties, format, kind, inner, want string) {
	t.Helper()
	sheet := fmt.Sprintf(`<sheetData><row><c s="1" t=%q>%s</c></row></sheetData>`, kind, inner)
	if got := read(workbook(properties, format, sheet)); got != "1:"+want {
		t.Errorf("%s as %s: got %q, want %q", inner, format, got, want)
	}
}

func TestNumberKeepsItsValue(t *testing.T) {
	for _, c := range [][3]string{
		{"General", "999999999999999", "999999999999999"}, {"@", "4.9301234567E+10", "49301234567"},
		{"General", "0.30000000000000004", "0.3"}, {"0", "2.5", "2.5"}, {"#,##0", "1234", "1234"}, {"0%", "3", "3"},
		{"0.00E+00", "123456", "123456"}, {";;;", "17", "17"}, {`"yes";;"no"`, "1", "1"}, {"0;(0)", "-4", "-4"},
		{"00000", "42", "00042"}, {`"K-"000`, "12345", "K-12345"}, {`[Red]00\.00_)`, "123", "01.23"}, {`"day "0`, "5", "day 5"},
		{`[<=999]0\-00;\(0\)\ 000`, "123", "1-23"}, {`[<=999]0\-00;\(0\)\ 000`, "1234", "(1) 234"},
		{"0", "4111111111111110", faultLong}, {"General", "-1.2E+17", faultLong}, {`"***-**-"0000`, "12345678", faultMasked},
		{"General", "NaN", faultDamaged}, {"General", "1,5", faultDamaged},

		{"builtin 14", "36526", "2000-01-01"}, {"builtin 56", "36526", "2000-01-01"}, {"mmm", "36526", "2000-01-01"},
		{"dd/mm/yy", "36526.75", "2000-01-01 18:00:00"}, {"d.m.yyyy", "36525.9999999999", "2000-01-01"},
		{"h:mm AM/PM", "0.75", "18:00:00"}, {"builtin 20", "36526.5", "2000-01-01 12:00:00"}, {"[h]:mm", "1.5", faultNoDate},
		{"builtin 14", "61", "1900-03-01"}, {"builtin 14", "60", faultEarly}, {"builtin 14", "0", faultEarly}, {"builtin 14", "20000101", faultNoDate},
	} {
		checkCell(t, "", c[0], "n", "<v>"+c[1]+"</v>", c[2])
	}
	checkCell(t, `date1904="true"`, "builtin 14", "n", "<v>35064</v>", "2000-01-01")
	checkCell(t, `date1904="1"`, "builtin 14", "n", "<v>0</v>", faultEarly)
}

func TestKindSaysWhetherTheTextFollowsTheFormat(t *testing.T) {
	for want, formats := range map[Kind][]string{
		Text:        {"00000", `"K-"0`, `[<=9999999]###\-####;\(###\)\ ###\-####`},
		Number:      {"General", "@", "0", "#", "builtin 1", "builtin 49"},
		Formatted:   {"0%", "#,##0", "0.00E+00", "000.000", `"yes";;"no"`, `"K-"General`, "builtin 2", "builtin 44"},
		Date:        {"dd/mm/yy", "h:mm", "builtin 14"},
		PartialDate: {"d-mmm", "mm/yyyy", "yyyy", "builtin 17"},
	} {
		for _, format := range formats {
			book, err := Open(bytes.NewReader(workbook("", format, "")), "")
			if err != nil {
				t.Fatal(err)
			}
			if got := book.cell("n", 1, content{text: []byte("36526")}).Kind; got != want {
				t.Errorf("%s: got kind %d, want %d", format, got, want)
			}
		}
	}
}

func TestNonNumericCellsIgnoreTheirNumberFormat(t *testing.T) {
	for _, c := range [][3]string{
		{"s", "<v>0</v>", "Jo Lind"}, {"s", "<v>1</v>", "田中"}, {"s", "<v>2</v>", "_x0041_😀"}, {"s", "<v>3</v>", faultDamaged},
		{"inlineStr", "<is><t>007</t></is>", "007"}, {"str", "<f>A1</f><v>a_x000A_b</v>", "a\nb"}, {"n", "<f>A1</f><v/>", faultNoResult},
		{"b", "<v>0</v>", "FALSE"}, {"e", "<v>#REF!</v>", "#REF!"},
		{"d", "<v>1850-02-03T00:00:00Z</v>", "1850-02-03"}, {"d", "<v>1990-02-03T23:00:00</v>", "1990-02-03T23:00:00"},
	} {
		checkCell(t, `date1904="1"`, `yyyy;;;"***"`, c[0], c[1], c[2])
	}
}

func TestAFormulaWithoutASavedResultIsAFault(t *testing.T) {
	const byExcel, byLibrary, manual = `calcId="1"`, `fullCalcOnLoad="1"`, `calcMode="manual" calcOnSave="0"`
	for _, c := range [][3]string{
		{byLibrary, `<c><f>X</f><v>0</v></c>`, faultNoResult},        // XlsxWriter
		{manual, `<c><f>X</f><v>0</v></c>`, faultNoResult},           // XlsxWriter
		{byLibrary, `<c t="str"><f>X</f><v></v></c>`, faultNoResult}, // XlsxWriter
		{byLibrary, `<c><f>X</f><v/></c>`, faultNoResult},            // openpyxl
		{byExcel, `<c t="str"><f>X</f></c>`, faultNoResult},          // openxlsx
		{byLibrary, `<c t="str"><f>X</f><v>Ada</v></c>`, "Ada"},
		{byLibrary, `<c><v>0</v></c>`, "0"},
		{byExcel, `<c><f>X</f><v>0</v></c>`, "0"},
		{byExcel, `<c t="str"><f>X</f><v></v></c><c><v>1</v></c>`, "|1"},
		{
			byLibrary, `<c><f t="array" ref="A1:B2">X</f><v>0</v></c></row><row><c><v>0</v></c></row><row><c><v>0</v></c>`,
			strings.ReplaceAll("F|F 2:F|F 3:0", "F", faultNoResult),
		},
	} {
		p := parts("", "0", "<row>"+c[1]+"</row>")
		p["xl/Book.xml"] = strings.Replace(p["xl/Book.xml"], "</x:sheets>", "</x:sheets><x:calcPr "+c[0]+"/>", 1)
		if got := read(pack(p)); got != "1:"+c[2] {
			t.Errorf("%s with %s: got %q, want %q", c[1], c[0], got, c[2])
		}
	}
}

const mergedSheet = `<sheetData><row r="2"><c r="A2"><v>1</v></c><c r="C2"><v>9</v></c></row><row><c><v>2</v></c></row>
	<row r="4"><c r="A4" s="1"/></row><row r="7"><c r="B7"><v>3</v></c></row></sheetData><mergeCells><mergeCell ref="C2:D4"/></mergeCells>`

func TestMergedCellCountsForEachRow(t *testing.T) {
	if got, want := read(workbook("", "0", mergedSheet)), "2:1||9 3:2||9 7:|3"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDamagedSheetGivesNoRow(t *testing.T) {
	for _, sheet := range []string{mergedSheet + "<row>", `<row><c r="ZZZZ1"><v>1</v></c></row>`} {
		if got := read(workbook("", "0", sheet)); got != ErrDamaged.Error() {
			t.Errorf("got %q", got)
		}
	}
}

func TestAWorkbookOverALimitGivesNoRow(t *testing.T) {
	const person = "<row><c><v>1</v></c></row>"
	run := "<r><t>" + strings.Repeat("x", maxText/2) + "</t></r>"
	for _, c := range []struct {
		format, filler string
		want           error
	}{
		{"0", strings.Repeat("<a>", maxDepth), errDeep},
		{"0", strings.Repeat(" ", 2*maxText), errLongText},
		{"0", "<row><c><is>" + run + run + run + "</is></c></row>", errLongText},
		{"0", "<a" + strings.Repeat(` b=""`, maxAttributes+1) + "/>", errSettings},
		{"0", strings.Repeat(`<row><c r="XFD2"><v>1</v></c></row>`, maxCells/maxColumns+1), errCells},
		{"0", strings.Repeat("<row/>", maxCells/maxColumns) + `<mergeCell ref="XFD1:XFD99999"/>`, errCells},
		{strings.Repeat("0", maxFormat+1), "", errSettings},
	} {
		if got := read(workbook("", c.format, person+c.filler)); got != c.want.Error() {
			t.Errorf("%.40s: got %.80q, want %q", c.filler, got, c.want)
		}
	}
}

func TestOnlyTheTextsThatASheetUsesAreKept(t *testing.T) {
	book, err := Open(bytes.NewReader(workbook("", "0", `<row><c t="s"><v>1</v></c></row>`)), "")
	if err != nil {
		t.Fatal(err)
	}
	if string(book.texts.all) != "田中" || len(book.texts.ends) != 2 {
		t.Errorf("got %q and %v", book.texts.all, book.texts.ends)
	}
}

func TestARepeatedTextCannotMakeARowOfAnySize(t *testing.T) {
	p := parts("", "0", "<row>"+strings.Repeat(`<c t="s"><v>0</v></c>`, 3)+"</row>")
	p["xl/sharedStrings.xml"] = "<sst><si><t>" + strings.Repeat("x", maxText/2) + "</t></si></sst>"
	if got := read(pack(p)); !strings.HasSuffix(got, "x|"+faultLongRow) {
		t.Errorf("got %d bytes", len(got))
	}
}

// FuzzSheet checks that no format and no sheet makes the reader panic.
func FuzzSheet(f *testing.F) {
	f.Add("0", mergedSheet)
	f.Fuzz(func(_ *testing.T, format, sheet string) { read(workbook("", format, sheet)) })
}

package rows

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

// readAll returns every record as strings, or the fault as one.
func readAll(t testing.TB, src io.Reader) (all []string) {
	t.Helper()
	c, err := NewCSV(src, ',')
	if err != nil {
		t.Fatal(err)
	}
	return recordsOf(c)
}

func recordsOf(c *CSV) (all []string) {
	for {
		cells, line, cell, err := c.Record()
		var fault *Fault
		switch {
		case err == io.EOF:
			return all
		case errors.As(err, &fault):
			all = append(all, fmt.Sprintf("%d: cell %d: %s", line, cell, fault.Reason))
		case err != nil:
			return append(all, fmt.Sprintf("%d: the end", line))
		default:
			all = append(all, fmt.Sprintf("%d: %q", line, cells))
		}
	}
}

func TestCSVSplitsRecordsAndContinuesAfterABadQuote(t *testing.T) {
	for _, test := range []struct {
		what, file string
		want       []string
	}{
		{"plain", "a,b\n1,2\n", []string{`1: ["a" "b"]`, `2: ["1" "2"]`}},
		{"no last newline", "a,b\n1,2", []string{`1: ["a" "b"]`, `2: ["1" "2"]`}},
		{"CRLF", "a,b\r\n1,2\r\n", []string{`1: ["a" "b"]`, `2: ["1" "2"]`}},
		{"CR at the end", "a,b\r", []string{`1: ["a" "b"]`}},
		{"byte order mark", "\xef\xbb\xbfa,b\n", []string{`1: ["a" "b"]`}},
		{"quotes", "\"a,\"\"x\"\"\",b\n", []string{`1: ["a,\"x\"" "b"]`}},
		{"quoted newline", "\"a\r\nb\",c\nd,e\n", []string{`1: ["a\nb" "c"]`, `3: ["d" "e"]`}},
		{"empty lines", "\n\r\na\n\nb\n", []string{`3: ["a"]`, `5: ["b"]`}},
		{"empty cells", ",\n\"\",\n", []string{`1: ["" ""]`, `2: ["" ""]`}},
		{"empty", "", nil},
		{"bare quote", "a,b\"c\nd,e\n", []string{"1: cell 1: a quote appears inside a cell that is not quoted", `2: ["d" "e"]`}},
		{"text behind quote", "\"a\"b,c\nd,e\n", []string{"1: cell 0: text follows the closing quote", `2: ["d" "e"]`}},
		{"quote never closed", "a,\"b\nc,d\ne,f", []string{"1: the end"}},
		{"quote open in the last line", "a\nb,\"c", []string{`1: ["a"]`, "2: cell 1: a quote is opened and never closed"}},
		{"quote closed by another row's", "\"a,b\nc,d\n\"e\",f\n", []string{"1: the end"}},
	} {
		if got := readAll(t, strings.NewReader(test.file)); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.what, got, test.want)
		}
		if got := readAll(t, iotest.OneByteReader(strings.NewReader(test.file))); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s, byte by byte: got %q, want %q", test.what, got, test.want)
		}
	}
}

func TestUTF16IsRefused(t *testing.T) {
	for _, file := range []string{"\xff\xfea\x00", "\xfe\xff\x00a"} {
		if _, err := NewCSV(strings.NewReader(file), ','); err != ErrUTF16 {
			t.Errorf("%q: %v", file, err)
		}
	}
}

// endless repeats a text for ever, and counts the bytes that are read.
type endless struct {
	text string
	read int
}

func (e *endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = e.text[(e.read+i)%len(e.text)]
	}
	e.read += len(p)
	return len(p), nil
}

// hugeFile is a file of a terabyte, which fails if much of it is read.
type hugeFile struct {
	start string
	endless
}

func (h *hugeFile) Seek(_ int64, whence int) (int64, error) {
	return int64(whence/io.SeekEnd) << 40, nil
}

func (h *hugeFile) ReadAt(p []byte, offset int64) (int, error) {
	if h.read > 16*MaxRecord {
		return 0, errors.New("read too far")
	}
	n := copy(p, h.start[min(int(offset), len(h.start)):])
	h.Read(p[n:])
	return len(p), nil
}

func TestAnOverlongRecordIsRefusedWithoutReadingItAll(t *testing.T) {
	const long, deep = "line 2: the record has more than 1 MiB", "line 2: the JSON is nested more than 10000 levels deep"
	for _, test := range []struct{ start, rest, want string }{
		{"email\n", "x", long},
		{"{}\n{\"email\":\"", "x", long},
		{"[{},\n{\"email\":\"", "x", long},
		{"{\"users\":[\n{\"email\":[", "1,", long},
		{"{\n\"note\":\"", "x", "line 2: a string has more than 1 MiB"},
		{"[{},\n{\"email\":", "[", deep},
		{"{\n\"note\":", "[", deep},
	} {
		_, err := Open(&hugeFile{test.start, endless{text: test.rest}}, config())
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q: got %v, want %q", test.start, err, test.want)
		}
	}
	quoted := io.MultiReader(strings.NewReader("\n\""), &endless{text: "x\n"})
	if _, _, _, err := newCSV(quoted, ',', MaxRecord, nil).Record(); err == nil || !strings.Contains(err.Error(), long+": shorten or remove it, or close its quote") {
		t.Errorf("an unclosed quote: got %v", err)
	}
	fits := "\"" + strings.Repeat("x", MaxRecord-3) + "\"\n"
	if _, _, _, err := newCSV(strings.NewReader(fits), ',', MaxRecord, nil).Record(); err != nil {
		t.Errorf("a record of MaxRecord bytes: %v", err)
	}
}

func TestAReadErrorIsNotMistakenForEOF(t *testing.T) {
	broken := errors.New("broken disk")
	for _, file := range []string{"a,b\n", "a,b", "a,\"b"} {
		c, err := NewCSV(io.MultiReader(strings.NewReader(file), iotest.ErrReader(broken)), ',')
		for err == nil {
			_, _, _, err = c.Record()
		}
		if err != broken {
			t.Errorf("%q: %v, want the read error", file, err)
		}
	}
}

func TestDialectsKeepTheirCellsAndLines(t *testing.T) {
	for _, test := range []struct {
		dialect    dialect
		file, want string
	}{
		{dialect{comma: ','}, "=\"07\", \"a\n\"\"b\" ,c\nd", `1: ["=\"07\"" "a\n\"b" "c"];3: ["d"]`},
		{dialect{comma: ','}, "\"a\" \"b\"\nc", `1: cell 0: text follows the closing quote;2: ["c"]`},
		{dialect{comma: '\t'}, "\ta \"b\"\t\"c\"\r\n", `1: ["" "a \"b\"" "c"]`},
		{dialect{comma: ',', escapes: true}, `"a\n\"",\N,b\,` + "\\\nc\r\nd,", `1: ["a\n\"" "\\N" "b,\nc"];3: ["d" ""]`},
		{dialect{comma: ',', escapes: true}, "\"a\"b\nc\\t", `1: cell 0: text follows the closing quote;2: ["c\t"]`},
		{dialect{comma: '\t', escapes: true, noQuotes: true}, "\"a\tb\n", `1: ["\"a" "b"]`},
	} {
		got := recordsOf(newCSV(strings.NewReader(test.file), test.dialect.comma, MaxRecord, &test.dialect))
		if got := strings.Join(got, ";"); got != test.want {
			t.Errorf("%q: got %s, want %s", test.file, got, test.want)
		}
	}
}

// FuzzCSV compares the reader with encoding/csv up to the first fault, and checks that the size of reads
// does not change the result.
func FuzzCSV(f *testing.F) {
	for _, seed := range []string{
		"a,b\n1,2\n", "\"a\r\nb\",c\r\n\r\n", "a\"b\n", "\"a\"b\n", "\"a", "\"\"\"\"", "a\r", "\"a\"\r", "\r\r\n", "\"a\r", ",\n,",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, file string) {
		if strings.HasPrefix(file, "\xef\xbb\xbf") || strings.HasPrefix(file, "\xff\xfe") || strings.HasPrefix(file, "\xfe\xff") {
			return
		}
		ours, theirs := readAll(t, strings.NewReader(file)), csv.NewReader(strings.NewReader(file))
		theirs.FieldsPerRecord = -1
		for i := 0; ; i++ {
			cells, err := theirs.Read()
			if err == io.EOF {
				if i != len(ours) {
					t.Fatalf("%d records, encoding/csv has %d", len(ours), i)
				}
				break
			}
			if i >= len(ours) {
				t.Fatalf("only %d records, encoding/csv has more", i)
			}
			if err != nil {
				if strings.HasSuffix(ours[i], "]") {
					t.Fatalf("record %d is %s, encoding/csv refuses it: %v", i, ours[i], err)
				}
				break
			}
			line, _ := theirs.FieldPos(0)
			if want := fmt.Sprintf("%d: %q", line, cells); ours[i] != want {
				t.Fatalf("record %d is %s, want %s", i, ours[i], want)
			}
		}
		if !strings.Contains(strings.Join(ours, ""), ": cell") && !strings.Contains(strings.Join(ours, ""), "the end") {
			for _, escapes := range []bool{false, !strings.Contains(file, `\`)} {
				got := recordsOf(newCSV(strings.NewReader(file), ',', MaxRecord, &dialect{comma: ',', escapes: escapes}))
				if !reflect.DeepEqual(got, ours) {
					t.Fatalf("as a dialect: %q, want %q", got, ours)
				}
			}
		}
		if again := readAll(t, iotest.HalfReader(iotest.DataErrReader(strings.NewReader(file)))); !reflect.DeepEqual(ours, again) {
			t.Fatalf("read in pieces: %q, want %q", again, ours)
		}
	})
}

package datacmd

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"

	"cloakroom/cmd/internal/rows"
	"cloakroom/internal/test/golden"
	"cloakroom/internal/test/terminal"
	"cloakroom/internal/ui/cli"
)

func openPoints(t *testing.T, in io.Reader, idColumn string) *rows.File {
	t.Helper()
	file, err := rows.Open(in, rows.Config{Fields: []string{"points", "name"}, JSON: []bool{true, false}, Key: idColumn})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestImportAsksOnlyIfAFileMayBeAMaskedExport(t *testing.T) {
	for _, test := range []struct {
		idColumn, text, answer string
		goesOn                 bool
	}{
		{"pseudonym", "pseudonym,points\na,0\nb,[]\n", "no", false},
		{"pseudonym", "pseudonym;points\r\na;0.0\r\n", "no", false},
		{"pseudonym", `{"pseudonym":"a","points":{"mail":false}}`, "no", false},
		{"pseudonym", "pseudonym,points\na,0\n", "yes", true},
		{"pseudonym", "pseudonym,points\na,0\nb,5\n", "no", true},
		{"pseudonym", "pseudonym,points,name\na,0,Ada\n", "no", false},
		{"pseudonym", "pseudonym,name\na,Ada\n", "no", true},
		{"id", "id,points\na,0\n", "no", true},
		{"", "points\n0\n", "no", true},
	} {
		tty := terminal.WithLine(t, test.answer)
		file := openPoints(t, strings.NewReader(test.text), test.idColumn)
		err := confirmZeros(&cli.Env{In: tty, Err: tty}, test.idColumn, file, func() bool { return false })
		if (err == nil) != test.goesOn {
			t.Errorf("%q, answered with %s: got %v", test.text, test.answer, err)
		}
	}
}

func TestALongMaskedExportIsRecordedBeforeItEnds(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	var out bytes.Buffer
	recorder := newMaskRecorder(&out, &formSigns{mask: true, zeros: true}, t.Output())
	fmt.Fprintln(recorder, "pseudonym,points")
	page := strings.Repeat("00000000-0000-4000-8000-000000000001,0\n", 1000)
	for out.Len() <= hashedBytes {
		fmt.Fprint(recorder, page)
	}
	if !isRecorded(io.Discard, openPoints(t, bytes.NewReader(out.Bytes()), "pseudonym")) {
		t.Error("an import at the other end of a pipe finds no record")
	}
}

// Release 0.10.0 wrote the golden file. It lists the records of a short export, and of one that is hashed only in part.
func TestTheRecordsOfMaskedExportsKeepTheirNames(t *testing.T) {
	config := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", config)
	for _, people := range []int{1, 500_000} {
		export := "pseudonym,points\n" + strings.Repeat("00000000-0000-4000-8000-000000000001,0\n", people)
		recorder := newMaskRecorder(io.Discard, &formSigns{mask: true, zeros: true}, t.Output())
		fmt.Fprint(recorder, export)
		recorder.record()
		if !isRecorded(io.Discard, openPoints(t, strings.NewReader(export), "pseudonym")) {
			t.Errorf("the export of %d people has no record", people)
		}
	}
	records, err := fs.Glob(os.DirFS(config), "*/*/*")
	if err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "testdata/masked-exports-1.golden", []byte(strings.Join(records, "\n")+"\n"))
}

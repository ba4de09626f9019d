package datacmd

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"cloakroom/cmd/cloakroom/rows"
	"cloakroom/internal/test/golden"
	"cloakroom/internal/ui/cli"
)

// terminalWith returns a terminal at which the user has typed a line.
func terminalWith(t *testing.T, line string) *os.File {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("this machine has no terminals:", err)
	}
	t.Cleanup(func() { keyboard.Close() })
	if err := unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close() })
	fmt.Fprintln(keyboard, line)
	return terminal
}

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
		terminal := terminalWith(t, test.answer)
		file := openPoints(t, strings.NewReader(test.text), test.idColumn)
		err := confirmZeros(&cli.Env{In: terminal, Err: terminal}, test.idColumn, file, func() bool { return false })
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

package wholefile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// wantFolder compares the names and contents of the current folder.
func wantFolder(t *testing.T, want string) {
	t.Helper()
	got := map[string]string{}
	for _, entry := range must(os.ReadDir(".")) {
		got[entry.Name()] = string(must(os.ReadFile(entry.Name())))
	}
	if fmt.Sprint(got) != "map["+want+"]" {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestFileAppearsWhenCommitted(t *testing.T) {
	t.Chdir(t.TempDir())
	f := must(Create("a"))
	must(f.Write([]byte("one")))
	if f.temp == "" { // a kill now would leave nothing
		wantFolder(t, "")
	}
	if err := f.CommitWith([]byte("two")); err != nil || must(os.Stat("a")).Mode() != 0o600 {
		t.Fatal(err)
	}
	dropped := must(Overwrite("a", 0o600))
	must(dropped.Write([]byte("three")))
	dropped.Discard()
	wantFolder(t, "a:onetwo")
}

func TestCommitFailsWithErrExistIfTheFileWasCreatedMeanwhile(t *testing.T) {
	t.Chdir(t.TempDir())
	unnamed, named := must(Create("a")), must(CreateVia("a", "a.partial"))
	if err := Replace("a", 0o644, []byte("first")); err != nil {
		t.Fatal(err)
	}
	for _, f := range []*File{unnamed, named} {
		if err := f.CommitWith([]byte("second")); !errors.Is(err, fs.ErrExist) {
			t.Errorf("got %v", err)
		}
	}
	wantFolder(t, "a:first a.partial:second")
}

func TestOnlyOverwriteFollowsALink(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(must(CreateVia("a", "a.partial")).CommitWith([]byte("old")), os.Symlink("a", "link"),
		must(Overwrite("link", 0o600)).CommitWith([]byte("new")), Replace("link", 0o600, []byte("own")))
	if err != nil {
		t.Fatal(err)
	}
	wantFolder(t, "a:new link:own")
}

func TestCreateRejectsExistingAndInvalidPathsWithTheMatchingError(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Symlink("nowhere", "link"), Replace("a", 0o600, nil)); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]error{"a": fs.ErrExist, ".": syscall.EISDIR, "new/": syscall.EISDIR,
		"no/a": fs.ErrNotExist, "a/b": syscall.ENOTDIR, "link": errDanglingLink} {
		if _, err := Create(path); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", path, err, want)
		}
	}
}

func TestStreamsAreWrittenDirectly(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	in := must(os.OpenFile(pipe, os.O_RDONLY|syscall.O_NONBLOCK, 0))
	defer in.Close()
	if err := must(Overwrite(pipe, 0o600)).CommitWith([]byte("piped")); err != nil || string(must(io.ReadAll(in))) != "piped" {
		t.Errorf("pipe: %v", err)
	}
	t.Chdir(t.TempDir())
	redirected := must(os.Create("out"))
	defer redirected.Close()
	must(redirected.WriteString("before,"))
	if err := must(Create(fmt.Sprint("/dev/fd/", redirected.Fd()))).CommitWith([]byte("after")); err != nil {
		t.Fatal(err)
	}
	wantFolder(t, "out:before,after")
}

package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// golden returns a backup in format 1. A test of package node writes it with -backup.golden, and restores it.
func golden(t testing.TB) []byte {
	data, err := os.ReadFile("testdata/backup-1.golden")
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func read(data []byte) (*Archive, error) { return Read(bytes.NewReader(data), nil) }

// repack passes each file of a backup through change, and packs it again.
func repack(t *testing.T, change func(*tar.Header, []byte) []byte) []byte {
	var out bytes.Buffer
	r, w := tar.NewReader(bytes.NewReader(golden(t))), tar.NewWriter(&out)
	for file, err := r.Next(); err == nil; file, err = r.Next() {
		data, _ := io.ReadAll(r)
		data = change(file, data)
		file.Size = int64(len(data))
		if err := w.WriteHeader(file); err != nil {
			t.Fatal(err)
		}
		w.Write(data)
	}
	w.Close()
	return out.Bytes()
}

func TestAFormat1BackupHasItsPartsInOrderAndIsReadable(t *testing.T) {
	var names []string
	again := repack(t, func(file *tar.Header, data []byte) []byte {
		names = append(names, file.Name)
		return data
	})
	if want := []string{"backup.json", "shard-0.snap", "directory.snap", "audit/n1/0-0.snap", "keyring.age", "manifest.json", "manifest.sig"}; !slices.Equal(names, want) {
		t.Errorf("got %v, want %v", names, want)
	}
	a, err := read(again)
	if err != nil || a.Format != 1 || a.Subjects != 2 || a.Lowest != 1 || !a.Audit || a.Size != int64(len(again)) {
		t.Fatalf("got %+v, %v", a, err)
	}
	if bytes.Contains(again, []byte("Ada")) && bytes.Contains(again, []byte("shop")) {
		t.Error("the backup shows a value and a principal")
	}
}

// step is the distance between the bytes that a test damages.
func step() int {
	if os.Getenv("FLIPS") == "all" {
		return 1
	}
	if testing.Short() {
		return 293
	}
	return 29
}

func TestAFlippedByteIsFound(t *testing.T) {
	data := golden(t)
	for at := len(data) - 1; at >= 0; at -= step() {
		data[at] ^= 1 << (at % 8)
		if _, err := read(data); err == nil {
			t.Errorf("byte %d can be changed", at)
		}
		data[at] ^= 1 << (at % 8)
	}
	if _, err := read(append(data, 0)); !errors.Is(err, ErrDamaged) {
		t.Errorf("with one more byte: got %v", err)
	}
}

func TestATruncatedBackupIsFound(t *testing.T) {
	data := golden(t)
	for size := len(data) - 1; size >= 0; size -= step() {
		if _, err := read(data[:size]); !errors.Is(err, ErrTruncated) && (size >= blockBytes || !errors.Is(err, ErrFormat)) {
			t.Errorf("%d bytes: got %v", size, err)
		}
	}
	broken := errors.New("connection reset")
	if _, err := Read(io.MultiReader(bytes.NewReader(data[:3000]), iotest.ErrReader(broken)), nil); err != broken {
		t.Errorf("got %v, want the reader's error", err)
	}
}

func TestABackupOfANewerFormatOrLevelReturnsErrNewer(t *testing.T) {
	for old, newer := range map[string]string{`"format":1`: `"format":2,"shards":"all"`, `"level":2`: `"level":200`} {
		data := repack(t, func(_ *tar.Header, data []byte) []byte { return bytes.Replace(data, []byte(old), []byte(newer), 1) })
		if _, err := read(data); !errors.Is(err, ErrNewer) {
			t.Errorf("%s: got %v", newer, err)
		}
	}
}

func TestPathsThatLeaveTheFolderAreRefused(t *testing.T) {
	for _, name := range []string{"../0-0.snap", "/audit/n1/0-0.snap", "audit/../0-0.snap", "audit/n1/../../0-0.snap", "audit/n1/0-0.snap/../x", "audit//0-0.snap", "audit/n1/-1-0.snap"} {
		data := repack(t, func(file *tar.Header, data []byte) []byte {
			if strings.HasPrefix(file.Name, "audit/") {
				file.Name = name
			}
			return data
		})
		_, _, _, valid := ParseAuditName(name)
		if _, err := read(data); valid || !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: got %v, and a valid name: %v", name, err, valid)
		}
	}
}

func FuzzRead(f *testing.F) {
	data := golden(f)
	f.Add(data)
	f.Fuzz(func(t *testing.T, changed []byte) {
		_, err := read(changed)
		if err == nil && !bytes.Equal(changed, data) {
			t.Error("a backup that nobody signed is accepted")
		}
		if _, skimmed := Skim(bytes.NewReader(changed)); skimmed != nil && err == nil {
			t.Errorf("a whole backup cannot be skimmed: %v", skimmed)
		}
	})
}

package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Rotation says when a file is renamed and a new one begun. The zero value never rotates.
// Rotated files are called NAME.000000001 and so on, so they sort oldest first.
type Rotation struct {
	MaxBytes int64        // only a single larger write makes a file exceed it; 0: no limit
	Keep     int          // rotated files that are not deleted; 0: all
	Logger   *slog.Logger // default discards
}

// rotates reports whether the file may be renamed: a link such as /dev/stdout may not.
func (d *diskFile) rotates() bool {
	info, err := os.Lstat(d.path)
	return d.rotation.MaxBytes > 0 && err == nil && info.Mode().IsRegular()
}

// rotateIfFull rotates the file if n more bytes would not fit. If that fails, the file
// keeps growing, and the next attempt comes after another MaxBytes.
func (d *diskFile) rotateIfFull(n int) {
	if size := d.size.Load(); d.rotation.MaxBytes == 0 || size == 0 || size+int64(n) <= d.rotation.MaxBytes {
		return
	}
	d.size.Store(0)
	if err := d.rotate(); err != nil {
		d.rotation.Logger.Error("audit file cannot be rotated", "error", err)
	}
}

// rotate gives the file the next number, begins a new file, and deletes the rotated files beyond [Rotation.Keep].
func (d *diskFile) rotate() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.rotates() {
		return fmt.Errorf("%s is not a regular file", d.path)
	}
	numbers, err := d.rotated()
	if err != nil {
		return err
	}
	next := 1
	if len(numbers) > 0 {
		next = numbers[len(numbers)-1] + 1
	}
	if err := os.Rename(d.path, d.rotatedPath(next)); err != nil {
		return err
	}
	if err := errors.Join(d.open(), syncDir(filepath.Dir(d.path))); err != nil {
		return err
	}
	numbers = append(numbers, next)
	excess := len(numbers) - d.rotation.Keep
	if d.rotation.Keep <= 0 || excess <= 0 {
		return nil
	}
	d.noteKept(numbers[excess])
	return d.deleteRotated(numbers[:excess])
}

// deleteRotated records the rotated files with those numbers as retired, and deletes them.
func (d *diskFile) deleteRotated(old []int) error {
	err := d.recordRetired(old) // they are deleted even if this fails, because the disk may be full
	for _, number := range old {
		if gone := os.Remove(d.rotatedPath(number)); !errors.Is(gone, os.ErrNotExist) {
			err = errors.Join(err, gone)
		}
	}
	return err
}

// maxRetired bounds the list of the files that [Rotation.Keep] has deleted.
const maxRetired = 4096

// retiredList is that list on disk. It is one line of JSON, so in a copy of the log's folder it counts as a file
// without entries.
type retiredList struct {
	Format int      `json:"format"`
	Files  []string `json:"files"`
}

func (s FileSet) retiredPath() string { return filepath.Join(s.Dir, "."+s.Live+".retired") }

// Retired returns the ids of the last files that [Rotation.Keep] has deleted, or none if their list cannot be read.
func (s FileSet) Retired() []string {
	var list retiredList
	if text, err := os.ReadFile(s.retiredPath()); err != nil || json.Unmarshal(text, &list) != nil || list.Format != 1 {
		return nil
	}
	return list.Files
}

// recordRetired adds files to the retiredList. It does not sync, because requests wait, and without the list backups
// only keep the files longer.
func (d *diskFile) recordRetired(numbers []int) error {
	if len(numbers) == 0 {
		return nil
	}
	s := d.files()
	ids := s.Retired()
	path := s.retiredPath()
	for _, number := range numbers {
		if id, _, found := strings.Cut(s.Handle(filepath.Base(d.rotatedPath(number))), ":"); found {
			ids = append(ids, id)
		}
	}
	text, err := json.Marshal(retiredList{1, ids[max(0, len(ids)-maxRetired):]})
	if err = errors.Join(err, os.WriteFile(path+".tmp", text, 0o600)); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}

const numberDigits = 9

func (d *diskFile) rotatedPath(number int) string {
	return fmt.Sprintf("%s.%0*d", d.path, numberDigits, number)
}

// rotated returns the numbers of the rotated files, ascending. A file that somebody
// has compressed counts, so that its number is not used again.
func (d *diskFile) rotated() (numbers []int, err error) {
	entries, err := os.ReadDir(filepath.Dir(d.path))
	for _, entry := range entries {
		rest, ours := strings.CutPrefix(entry.Name(), filepath.Base(d.path)+".")
		digits, _, _ := strings.Cut(rest, ".")
		if number, err := strconv.Atoi(digits); ours && err == nil && number > 0 && len(digits) == numberDigits {
			numbers = append(numbers, number)
		}
	}
	return slices.Compact(numbers), err
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

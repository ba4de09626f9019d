package audit

import (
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
	if err := errors.Join(d.open(), syncDir(filepath.Dir(d.path))); err != nil || d.rotation.Keep <= 0 {
		return err
	}
	for _, number := range numbers[:max(0, len(numbers)+1-d.rotation.Keep)] {
		if gone := os.Remove(d.rotatedPath(number)); !errors.Is(gone, os.ErrNotExist) {
			err = errors.Join(err, gone)
		}
	}
	return err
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

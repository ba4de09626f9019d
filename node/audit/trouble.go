package audit

import (
	"fmt"
	"os"
	"time"

	"cloakroom/internal/dates"
)

// Trouble describes the file's failure and its consequence, in words that can follow "the audit log"
// in a sentence. It returns "" while the file works.
func (l *Log) Trouble() string {
	switch {
	case l.healthy(l.cfg.Now()):
		return ""
	case l.cfg.OnFailure == Count:
		return "cannot be written, so requests go unrecorded"
	}
	return "cannot be written, so the node refuses requests"
}

// NearLimit returns a warning, worded as in [Log.Trouble], if the log will soon fill its disk or begin to delete old
// files, or if its rotated files cannot cover the duration needed. free is the free disk space in bytes.
func (l *Log) NearLimit(free uint64, needed time.Duration) string {
	d, ok := l.cfg.File.(*diskFile)
	if !ok {
		return ""
	}
	numbers, _ := d.rotated() // an unreadable folder is left for Trouble to report
	files := int64(len(numbers))
	keep := int64(d.rotation.Keep)
	size := d.rotation.MaxBytes
	used := files*size + d.size.Load()
	canFillDisk := keep == 0 || (keep+1)*size-used > int64(free)
	switch {
	case uint64(used) > free && canFillDisk:
		return fmt.Sprintf("takes %d MiB, and its disk has only %d MiB left", used>>20, free>>20)
	case keep == 0 || files < 2 || 2*files < keep:
		return ""
	}
	if first, err := os.Stat(d.rotatedPath(numbers[0])); err == nil {
		// Estimate the time that keep files cover. The oldest file was last modified when it was full, so its bytes do
		// not count.
		reach := l.cfg.Now().Sub(first.ModTime()).Seconds() * float64(keep*size) / float64(used-size)
		if reach >= 0 && reach < needed.Seconds() {
			return "has room for about " + dates.Amount(time.Duration(reach)*time.Second) +
				", so it will not reach back to the oldest backup"
		}
	}
	if numbers[0] == 1 && 4*files >= 3*keep {
		return fmt.Sprintf("has %d of the %d files of audit.keep, and will then delete the oldest", files, keep)
	}
	return ""
}

// CompleteFrom returns a time from which the log's files have every entry. It is zero unless old files are gone.
func (l *Log) CompleteFrom() time.Time {
	if d, ok := l.cfg.File.(*diskFile); ok {
		if numbers, _ := d.rotated(); len(numbers) > 0 && numbers[0] > 1 {
			if first, err := os.Stat(d.rotatedPath(numbers[0])); err == nil {
				return first.ModTime().UTC()
			}
		}
	}
	return time.Time{}
}

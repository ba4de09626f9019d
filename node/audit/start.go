package audit

import (
	"context"
	"path/filepath"
)

// Start returns the oldest entry that the files had when the log was opened, and the first entry that
// [Rotation.Keep] has left since then. Either is zero if there is none. Start does not touch the disk.
func (l *Log) Start() (oldest, kept Anchor) {
	d, onDisk := l.cfg.File.(*diskFile)
	if !onDisk {
		return Anchor{}, Anchor{}
	}
	oldest = d.oldest
	if oldest.Head.Seq > 0 && oldest.At.IsZero() {
		oldest.At = l.opened
	}
	if first := d.kept.Load(); first != nil {
		kept = *first
	}
	return oldest, kept
}

// Trimmed returns a channel that gets a value after [Rotation.Keep] has deleted files. It is for one receiver.
func (l *Log) Trimmed() <-chan struct{} {
	if d, onDisk := l.cfg.File.(*diskFile); onDisk {
		return d.trimmed
	}
	return nil
}

func (d *diskFile) files() FileSet {
	return FileSet{Dir: filepath.Dir(d.path), Live: filepath.Base(d.path)}
}

// oldest returns the first entry of the files. Without one, it returns only the number that it will have.
func (s FileSet) oldest() Anchor {
	list, _ := s.listFiles(context.Background()) // a check reports the files that cannot be read
	if len(list) == 0 {
		return Anchor{Head: Head{Seq: 1}}
	}
	return Anchor{Head: list[0].first, At: list[0].at}
}

// noteKept announces that a rotated file is now the oldest. If it cannot be read, the trim stays unconfirmed.
func (d *diskFile) noteKept(number int) {
	f, file, err := d.files().open(filepath.Base(d.rotatedPath(number)))
	if err != nil {
		return
	}
	defer f.Close()
	d.kept.Store(&Anchor{Head: file.first, At: file.at})
	select {
	case d.trimmed <- struct{}{}:
	default:
	}
}

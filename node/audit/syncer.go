package audit

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
)

// syncer makes one open file durable. After an fsync has failed, the kernel treats the pages
// as clean, so the next fsync would succeed without them. The syncer writes them again first.
type syncer struct {
	file    syncable
	inPlace *os.File // the same file without O_APPEND; nil if it allows only appending

	mu      sync.Mutex // one fsync at a time
	durable int64      // bytes at the start of the file that are on disk
	failed  bool       // the latest fsync failed
}

// syncable is what a syncer needs of an [os.File].
type syncable interface {
	io.ReaderAt
	io.Closer
	Stat() (fs.FileInfo, error)
	Sync() error
}

// newSyncer takes ownership of f. It opens the second descriptor now, before the file can be renamed.
func newSyncer(f *os.File, info fs.FileInfo) *syncer {
	s := &syncer{file: f, durable: info.Size()}
	if !info.Mode().IsRegular() {
		return s
	}
	if second, err := os.OpenFile(f.Name(), os.O_WRONLY, 0); err == nil {
		if there, err := second.Stat(); err == nil && os.SameFile(there, info) {
			s.inPlace = second
		} else {
			second.Close()
		}
	}
	return s
}

// sync makes the file durable. It does nothing for a pipe or a terminal.
func (s *syncer) sync() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	info, err := s.file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	if s.durable > info.Size() {
		s.durable = 0 // another process has truncated the file
	}
	if s.failed && s.inPlace != nil {
		doubtful := io.NewSectionReader(s.file, s.durable, info.Size()-s.durable)
		if _, err := io.Copy(io.NewOffsetWriter(s.inPlace, s.durable), doubtful); err != nil {
			return fmt.Errorf("write audit lines again: %w", err)
		}
	}
	err = s.file.Sync()
	s.failed = err != nil
	if err == nil {
		s.durable = info.Size()
	}
	return err
}

// close closes the file. If the latest fsync failed, it first tries once more.
func (s *syncer) close() (err error) {
	if s.failed {
		err = s.sync()
	}
	if s.inPlace != nil {
		err = errors.Join(err, s.inPlace.Close())
	}
	return errors.Join(err, s.file.Close())
}

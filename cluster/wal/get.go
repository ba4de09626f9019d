package wal

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
)

// location is the segment and byte range of an entry's record.
type location struct {
	segment  *segment
	from, to uint32
}

// GetLog reads an entry back from its file, and checks its checksum and signature. It
// returns raft.ErrLogNotFound if the log does not hold the entry. It does not wait for
// writes, and its errors do not stop them.
func (s *Store) GetLog(index uint64, entry *raft.Log) error {
	for at, found := s.log.locate(index); found; {
		err := s.readRecord(at, index, entry)
		if err == nil {
			return nil
		}
		// The file may have been deleted or replaced in the meantime.
		tried := at
		if at, found = s.log.locate(index); at == tried {
			return fmt.Errorf("read entry %d in %s: %w", index, filepath.Base(at.segment.name), err)
		}
	}
	return raft.ErrLogNotFound
}

func (l *log) locate(index uint64) (at location, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.runs) == 0 || index < l.first || index > l.last {
		return at, false
	}
	for _, g := range slices.Backward(l.live) {
		if g.base > index {
			continue
		}
		if i := index - g.base; i+1 < uint64(len(g.offsets)) {
			return location{g, g.offsets[i], g.offsets[i+1]}, true
		}
		break
	}
	return at, false
}

// readRecord opens the file for each read. An open file would keep its blocks on the disk
// after [Store.Forgotten] has reported them gone.
func (s *Store) readRecord(loc location, index uint64, entry *raft.Log) error {
	f, err := s.cfg.FS.Open(loc.segment.name)
	if err != nil {
		return err
	}
	defer f.Close()
	content := make([]byte, loc.to-loc.from)
	if n, err := f.ReadAt(content, int64(loc.from)); n < len(content) {
		return eofAsDamage(err)
	}
	r, _, err := loc.segment.decodeRecord(content)
	if err != nil || r.Index != index {
		return ErrDamaged
	}
	*entry = r.Log
	return nil
}

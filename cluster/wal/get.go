package wal

import (
	"fmt"
	"path/filepath"
	"sort"

	"github.com/hashicorp/raft"
)

// location is the segment and byte range of the records of consecutive entries.
type location struct {
	segment  *segment
	from, to uint32
}

// readBytes is how much readLogs reads at a time.
const readBytes = 256 << 10

// GetLog reads an entry back from its file, and checks its checksum and signature. It
// returns raft.ErrLogNotFound if the log does not hold the entry. It does not wait for
// writes, and its errors do not stop them.
func (s *Store) GetLog(index uint64, entry *raft.Log) error {
	entries, err := s.get(index, 0, false)
	if err == nil {
		*entry = entries[0]
	}
	return err
}

// GetLogs is like [Store.GetLog], but adds following entries of the same file, up to size bytes in all. It is for a
// caller that authenticates the data by decrypting it: an entry that Open has verified is compared only with a quick
// hash from then. A second SHA-256 would make a start a fifth slower.
func (s *Store) GetLogs(index uint64, size int) ([]raft.Log, error) { return s.get(index, size, true) }

func (s *Store) get(index uint64, size int, quick bool) ([]raft.Log, error) {
	for at, found := s.log.locate(index, size); found; {
		entries, err := s.readRecords(at, index, quick)
		if err == nil {
			return entries, nil
		}
		// The file may have been deleted or replaced in the meantime.
		tried := at
		if at, found = s.log.locate(index, size); at.segment == tried.segment {
			return nil, err
		}
	}
	return nil, raft.ErrLogNotFound
}

// readLogs calls each for the entries from first to last, which must be in the segments live.
func (s *Store) readLogs(live []*segment, first, last uint64, each func(*raft.Log) error) error {
	for first <= last {
		at, found := locate(live, first, last, readBytes)
		if !found {
			return fmt.Errorf("read entry %d: %w", first, raft.ErrLogNotFound)
		}
		entries, err := s.readRecords(at, first, false)
		if err != nil {
			return err
		}
		for i := range entries {
			if err := each(&entries[i]); err != nil {
				return err
			}
		}
		first += uint64(len(entries))
	}
	return nil
}

func (l *log) locate(index uint64, size int) (at location, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.runs) == 0 || index < l.first || index > l.last {
		return at, false
	}
	return locate(l.live, index, l.last, size)
}

// locate finds the record of entry index, and those after it up to last that are in the same segment and fit into size
// bytes.
func locate(live []*segment, index, last uint64, size int) (at location, found bool) {
	next := sort.Search(len(live), func(i int) bool { return live[i].base > index })
	if next == 0 {
		return at, false
	}
	if next < len(live) {
		last = min(last, live[next].base-1)
	}
	g := live[next-1]
	if last+1-g.base >= uint64(len(g.offsets)) {
		return at, false
	}
	offsets := g.offsets[index-g.base : last+2-g.base]
	end := 1
	for end+1 < len(offsets) && int(offsets[end+1]-offsets[0]) <= size {
		end++
	}
	return location{g, offsets[0], offsets[end]}, true
}

// readRecords returns the entries at loc, which begin with index. It stops before a damaged one, and fails if that is
// the first.
func (s *Store) readRecords(loc location, index uint64, quick bool) (entries []raft.Log, err error) {
	g := loc.segment
	valid := func(rec []byte) bool {
		if i := index - g.base + uint64(len(entries)); quick && i < uint64(len(g.verified)) {
			return s.quickHash(rec) == g.verified[i]
		}
		return g.hasValidSum(rec)
	}
	content, err := s.readRange(g.name, loc.from, loc.to)
	for err == nil && len(content) > 0 {
		r, size, invalid := decodeRecordIf(content, valid)
		if invalid != nil || r.Index != index+uint64(len(entries)) {
			err = ErrDamaged
			break
		}
		entries = append(entries, r.Log)
		content = content[size:]
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("read entry %d in %s: %w", index, filepath.Base(g.name), err)
	}
	return entries, nil
}

// readRange opens the file for each read. An open file would keep its blocks on the disk
// after [Store.Forgotten] has reported them gone.
func (s *Store) readRange(name string, from, to uint32) ([]byte, error) {
	f, err := s.cfg.FS.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content := make([]byte, to-from)
	if n, err := f.ReadAt(content, int64(from)); n < len(content) {
		return nil, eofAsDamage(err)
	}
	return content, nil
}

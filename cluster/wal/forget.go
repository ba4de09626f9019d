package wal

import (
	"fmt"
	"slices"
)

// Cut ends the current segment. It returns the last index of the log, or of the snapshot if the log is
// empty. Only whole segments are deleted, so this lets DeleteRange remove every byte up to that index.
func (s *Store) Cut() (uint64, error) {
	l := s.log
	l.writeMu <- struct{}{}
	defer func() { <-l.writeMu }()
	if reason := s.writable(); reason != nil {
		return 0, reason
	}
	_, last := l.span()
	if last == 0 {
		return s.snaps.newest().Index, nil
	}
	return last, l.roll(last+1, true, nil)
}

// Forgotten returns nil if no file holds an entry up to index, or a snapshot from before index. It first
// retries the removal of files that could not be removed earlier.
func (s *Store) Forgotten(index uint64) error {
	l, k := s.log, s.snaps
	l.writeMu <- struct{}{}
	defer func() { <-l.writeMu }()
	k.writeMu <- struct{}{}
	defer func() { <-k.writeMu }()
	k.mu.Lock()
	k.toRemove, k.abandonedTemps = append(k.toRemove, k.abandonedTemps...), nil
	k.mu.Unlock()
	l.toRemove, k.toRemove = s.remove(l.toRemove), s.remove(k.toRemove)
	if left := slices.Concat(l.toRemove, k.toRemove); len(left) > 0 {
		return fmt.Errorf("the disk does not give up %s", left[0])
	}
	if _, last := l.span(); k.newest().Index < index || last > 0 && l.live[0].base <= index {
		return fmt.Errorf("entry %d is still on disk", index)
	}
	return nil
}

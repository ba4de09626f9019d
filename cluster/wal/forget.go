package wal

import (
	"fmt"
	"slices"
)

// Cut ends the current segment and returns the log's last index. Only whole segments are deleted, so
// this lets a later DeleteRange remove every byte of the entries up to that index.
func (s *Store) Cut() (uint64, error) {
	l := s.log
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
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
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	k.turn <- struct{}{}
	defer func() { <-k.turn }()
	k.mu.Lock()
	k.left, k.given = append(k.left, k.given...), nil
	k.mu.Unlock()
	l.left, k.left = s.remove(l.left), s.remove(k.left)
	if left := slices.Concat(l.left, k.left); len(left) > 0 {
		return fmt.Errorf("the disk does not give up %s", left[0])
	}
	if _, last := l.span(); k.newest().Index < index || last > 0 && l.live[0].base <= index {
		return fmt.Errorf("entry %d is still on disk", index)
	}
	return nil
}

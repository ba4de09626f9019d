package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// log holds the entries on disk. Open checks all of them, and GetLogs reads them back.
type log struct {
	store   *Store
	writeMu chan struct{} // held while the log is written; take it before mu

	// Guarded by writeMu.
	toRemove  []string      // files that are still to be removed, in this order
	number    uint64        // number of the newest segment
	recovered []entryHeader // entries found at the start, kept until Headers
	buffer    []byte        // always empty; its capacity is reused for the records of a write

	mu    sync.Mutex
	live  []*segment // ascending; a segment's entries count only below the next one's base; writers also hold writeMu
	first uint64
	runs  []position // where each term begins, ascending; empty if the log is
	last  uint64
}

// keptBuffer bounds log.buffer. The entries of an import fit.
const keptBuffer = 256 << 10

// span returns the first and the last index, or 0 and 0 for an empty log.
func (l *log) span() (first, last uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.runs) == 0 {
		return 0, 0
	}
	return l.first, l.last
}

// term returns the term of an entry, which must be in the log.
func (l *log) term(index uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	term := uint64(0)
	for _, run := range l.runs {
		if run.index <= index {
			term = run.term
		}
	}
	return term
}

// noteAppended records in memory that an entry was appended.
func (l *log) noteAppended(at position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.runs) == 0 {
		l.first = at.index
	}
	if n := len(l.runs); n == 0 || l.runs[n-1].term != at.term {
		l.runs = append(l.runs, at)
	}
	l.last = at.index
}

// noteDeletedFrom records in memory that the entries from index on were deleted.
func (l *log) noteDeletedFrom(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs = slices.DeleteFunc(l.runs, func(run position) bool { return run.index >= index })
	l.last = index - 1
}

// noteDeletedBelow records in memory that the entries below index were deleted.
func (l *log) noteDeletedBelow(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first = index
	for len(l.runs) > 1 && l.runs[1].index <= index {
		l.runs = l.runs[1:]
	}
}

// StoreLogs appends entries and returns once they are durable. Their indexes must be consecutive and
// follow the last one; an empty log may begin at any index. An error that matches syscall.ENOSPC means
// that nothing was stored. After any other disk error the store must be opened again.
func (s *Store) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	l := s.log
	l.writeMu <- struct{}{}
	defer func() { <-l.writeMu }()
	if reason := s.writable(); reason != nil {
		return reason
	}
	_, last := l.span()
	for i, entry := range logs {
		if next := logs[0].Index + uint64(i); entry.Index != next || last > 0 && i == 0 && next != last+1 {
			return fmt.Errorf("store logs: index %d at the place of %d, after %d", entry.Index, next, last)
		}
	}
	if err := l.append(logs, last > 0); err != nil {
		return err
	}
	for _, entry := range logs {
		l.noteAppended(position{entry.Index, entry.Term})
	}
	end := logs[len(logs)-1]
	s.mark.raise(position{end.Index, end.Term})
	return nil
}

// append writes entries to the last segment, or to a new one if they do not fit. keep is true unless the
// log is empty.
func (l *log) append(logs []*raft.Log, keep bool) error {
	size := 0
	for _, entry := range logs {
		size += recordSize(entry)
	}
	tail := l.live[len(l.live)-1]
	if tail.f == nil || tail.used()+size > tail.size || !keep && tail.base != logs[0].Index {
		return l.roll(logs[0].Index, keep, logs)
	}
	records := slices.Grow(l.buffer, size)
	if cap(records) <= keptBuffer {
		l.buffer = records
	}
	defer clear(records[:size]) // this buffer is kept, and must not hold on to data that is erased later
	for _, entry := range logs {
		records = tail.appendRecord(records, entry, logs[0].Index)
	}
	if _, err := tail.f.WriteAt(records, int64(tail.used())); err != nil {
		// The segment may now end in a partial record, so close it: the next write starts a new one.
		return errors.Join(l.store.failed("store logs", err), tail.closeFile())
	}
	if err := syncFile(tail.f); err != nil {
		return l.store.failed("store logs", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, entry := range logs {
		tail.addOffset(entry)
	}
	return nil
}

// roll starts a new segment at index base, with logs as its first entries. It overrides the entries of
// earlier segments from base on, or all their entries if keep is false. Segments that are overridden
// completely are removed.
func (l *log) roll(base uint64, keep bool, logs []*raft.Log) error {
	next := &segment{number: l.number + 1, base: base, keep: keep, sign: l.store.signer()}
	if err := next.make(l.store.cfg.FS, l.store.cfg.Dir, l.store.self, l.store.cfg.SegmentSize, logs); err != nil {
		return l.store.failed("begin segment", err)
	}
	l.number++
	var dead []*segment
	l.mu.Lock()
	for n := len(l.live); n > 0 && (!keep || l.live[n-1].base >= base); n-- {
		dead = append(dead, l.live[n-1])
		l.live = l.live[:n-1]
	}
	l.live = append(l.live, next)
	l.mu.Unlock()
	if n := len(l.live); n > 1 {
		l.live[n-2].closeFile() // its content is durable
	}
	// Remove the newest first. A segment that a crash leaves behind must still have its predecessor.
	l.remove(dead)
	return nil
}

// closeFile closes the file of a segment that is no longer written to.
func (g *segment) closeFile() error {
	if g.f == nil {
		return nil
	}
	f := g.f
	g.f = nil
	return f.Close()
}

// remove removes the files of obsolete segments, after those whose removal failed earlier.
func (l *log) remove(dead []*segment) {
	for _, g := range dead {
		g.closeFile() // its content is obsolete
		l.toRemove = append(l.toRemove, g.name)
	}
	l.toRemove = l.store.remove(l.toRemove)
}

// remove removes obsolete files in order, each durably before the next. It stops at the first failure
// and returns the remaining names; some file systems need free space to remove a file. Those files do no
// harm. The caller must retry them before any others, so that the files on disk always form a valid log.
func (s *Store) remove(names []string) (left []string) {
	for i, name := range names {
		if err := s.cfg.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) || s.cfg.FS.SyncDir(s.cfg.Dir) != nil {
			return names[i:]
		}
	}
	return nil
}

// DeleteRange removes entries at either end of the log; raft asks for no other range. Entries deleted at
// the front may reappear after a restart, which is harmless because the snapshot covers them.
func (s *Store) DeleteRange(from, to uint64) error {
	l := s.log
	l.writeMu <- struct{}{}
	defer func() { <-l.writeMu }()
	if reason := s.writable(); reason != nil {
		return reason
	}
	first, last := l.span()
	switch {
	case last == 0 || from > to || to < first || from > last:
		return nil
	case from <= first && to >= last:
		return l.reset()
	case from <= first:
		l.deleteFront(to)
		return nil
	case to >= last:
		return l.deleteBack(from)
	}
	return fmt.Errorf("delete logs %d to %d: not at an end", from, to)
}

// reset empties the log. It first lowers the durability mark (see [marker]) to the snapshot's position.
func (l *log) reset() error {
	_, last := l.span()
	of := l.store.snaps.newest()
	if err := l.store.mark.lower(position{of.Index, of.Term}); err != nil {
		return err
	}
	if err := l.roll(max(last, of.Index)+1, false, nil); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs, l.first, l.last = nil, 0, 0
	return nil
}

// deleteBack drops every entry from index on. It lowers the durability mark (see [marker]) first, because after a crash a log
// that extends beyond the mark is valid, while one that ends before the mark counts as damaged.
func (l *log) deleteBack(index uint64) error {
	if err := l.store.mark.lower(position{index - 1, l.term(index - 1)}); err != nil {
		return err
	}
	if err := l.roll(index, true, nil); err != nil {
		return err
	}
	l.noteDeletedFrom(index)
	return nil
}

// deleteFront drops every entry up to index, and removes the segments that hold no later entry.
func (l *log) deleteFront(index uint64) {
	l.noteDeletedBelow(index + 1)
	l.mu.Lock()
	n := 0
	for n+1 < len(l.live) && l.live[n+1].base-1 <= index {
		n++
	}
	dead := l.live[:n]
	l.live = slices.Clone(l.live[n:])
	l.mu.Unlock()
	l.remove(dead) // oldest first, so that a crash leaves no gap
}

// entryHeader describes an entry without its content.
type entryHeader struct {
	Index, Term uint64
	Size        uint32 // bytes of data and extensions
	Type        raft.LogType
}

// Headers calls each for every entry that was in the log when the store was opened, oldest first. It passes only index,
// term and type, and the size of data and extensions. It may be called once, before anything is written.
func (s *Store) Headers(each func(header raft.Log, size int) error) error {
	entries := s.log.recovered
	s.log.recovered = nil
	for _, e := range entries {
		if err := each(raft.Log{Index: e.Index, Term: e.Term, Type: e.Type}, int(e.Size)); err != nil {
			return err
		}
	}
	return nil
}

func (l *log) close() error {
	var faults []error
	for _, g := range l.live {
		faults = append(faults, g.closeFile())
	}
	return errors.Join(faults...)
}

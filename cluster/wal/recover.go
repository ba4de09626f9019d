package wal

import (
	"errors"
	"fmt"
	"path/filepath"

	"cloakroom"

	"github.com/hashicorp/raft"
)

// recovery reconstructs the log from its segments. It has the content of one segment in memory at a time.
type recovery struct {
	store   *Store
	live    []*segment
	dead    []*segment    // superseded, the newest first
	entries []entryHeader // the valid entries, without gaps
	end     uint64        // last index of the newest segment
	clean   bool          // only zeros follow the last record
	refused error         // the first error of Config.Check
}

// openLog reads every segment, checks the entries against the durability mark (see [marker]) and the newest snapshot, and
// prepares the log for writing.
func openLog(s *Store) (*log, error) {
	r, number, err := readSegments(s)
	if err != nil {
		return nil, err
	}
	l := &log{store: s, number: number, writeMu: make(chan struct{}, 1)}
	if err := r.repair(l); err != nil {
		return nil, errors.Join(err, l.close())
	}
	l.recovered = r.entries
	for _, entry := range r.entries {
		l.noteAppended(position{entry.Index, entry.Term})
	}
	return l, nil
}

// readSegments reads and checks all segments, and returns the number of the newest. It begins with their headers, which
// say what is overridden, so that Config.Check gets only the entries that count.
func readSegments(s *Store) (r *recovery, newest uint64, err error) {
	numbers, err := segmentNumbers(s.cfg.FS, s.cfg.Dir)
	if err != nil {
		return nil, 0, err
	}
	r = &recovery{store: s}
	for _, number := range numbers {
		g, err := s.readSegmentHeader(number)
		if err != nil {
			return nil, 0, fmt.Errorf("segment %s: %w", segmentName(number), err)
		}
		r.supersede(g)
		newest = number
	}
	for i := range r.live {
		if err := r.read(i); err != nil {
			return nil, 0, err
		}
	}
	return r, newest, r.verify()
}

// readSegmentHeader reads and checks the header of a segment.
func (s *Store) readSegmentHeader(number uint64) (*segment, error) {
	name := filepath.Join(s.cfg.Dir, segmentName(number))
	header, err := s.readRange(name, 0, segmentHeader)
	if err != nil {
		return nil, err
	}
	g, err := decodeSegment(header, s.self, s.signerOf)
	if err != nil {
		return nil, err
	}
	if g.number != number {
		return nil, fmt.Errorf("%w: number %d", ErrDamaged, g.number)
	}
	g.name = name
	return g, nil
}

// supersede adds g, and drops the segments that it overrides completely.
func (r *recovery) supersede(g *segment) {
	for n := len(r.live); n > 0 && (!g.keep || r.live[n-1].base >= g.base); n-- {
		r.dead = append(r.dead, r.live[n-1])
		r.live = r.live[:n-1]
	}
	r.live = append(r.live, g)
}

// read reads live segment i, and adds the entries that the next one does not override. It fails if there is a gap after
// them.
func (r *recovery) read(i int) error {
	g := r.live[i]
	name := filepath.Base(g.name)
	content, err := r.store.cfg.FS.ReadFile(g.name)
	if err != nil {
		return fmt.Errorf("segment %s: %w", name, err)
	}
	if len(content) < segmentHeader {
		return fmt.Errorf("segment %s: %w: short", name, ErrDamaged)
	}
	records, used := scan(content, g)
	g.size = len(content)
	g.verified = make([]uint64, len(records))
	g.offsets = append(make([]uint32, 0, len(records)+1), segmentHeader)
	for j := range records {
		g.addOffset(&records[j].Log)
		g.verified[j] = r.store.quickHash(content[g.offsets[j]:g.offsets[j+1]])
	}
	r.end = g.base - 1 + uint64(len(records))
	switch isNewest := i == len(r.live)-1; {
	case isNewest && hasLaterWrite(content, g, used, r.end):
		return fmt.Errorf("%w: entry %d in %s can't be read, and one that was written after it stands there", ErrDamaged, r.end+1, name)
	case isNewest:
		r.clean = allZero(content[used:])
	case r.end+1 < r.live[i+1].base:
		return fmt.Errorf("%w: entry %d in %s can't be read", ErrDamaged, r.end+1, name)
	default:
		records = records[:r.live[i+1].base-g.base]
	}
	for j := range records {
		r.add(&records[j].Log)
	}
	return nil
}

// add adds a valid entry, and passes it to Config.Check if it is a command.
func (r *recovery) add(entry *raft.Log) {
	size := uint32(len(entry.Data) + len(entry.Extensions))
	r.entries = append(r.entries, entryHeader{Index: entry.Index, Term: entry.Term, Type: entry.Type, Size: size})
	check := r.store.cfg.Check
	if entry.Type != raft.LogCommand || check == nil || r.refused != nil {
		return
	}
	if err := check(entry.Index, entry.Data); errors.Is(err, cloakroom.ErrNoKey) {
		r.refused = fmt.Errorf("open entry %d: %w", entry.Index, err)
	} else if err != nil {
		r.refused = fmt.Errorf("%w: open entry %d%s: %w", ErrDamaged, entry.Index, r.inFile(entry.Index), err)
	}
}

// span returns the first and the last index, or 0 and 0 if there are no entries.
func (r *recovery) span() (first, last uint64) {
	if len(r.entries) == 0 {
		return 0, 0
	}
	return r.entries[0].Index, r.entries[len(r.entries)-1].Index
}

// inFile returns " in <file>" for an error message, naming the segment that holds or should hold an entry.
func (r *recovery) inFile(index uint64) string {
	for i := len(r.live) - 1; i >= 0; i-- {
		if r.live[i].base <= index || i == 0 {
			return " in " + filepath.Base(r.live[i].name)
		}
	}
	return " in a file that is gone"
}

// verify checks the log against the durability mark and the snapshot. If it passes, verify returns the error of
// Config.Check.
func (r *recovery) verify() error {
	s := r.store
	first, last := r.span()
	of, mark := s.snaps.newest(), s.mark.at()
	if mark.index > max(last, of.Index) {
		end := max(last, of.Index)
		return fmt.Errorf("%w: the log ends at %d, it reached %d: the next entry was%s", ErrDamaged, end, mark.index, r.inFile(end+1))
	}
	// A mark at the snapshot's position need not match the log: the mark is set before the log is
	// emptied, and a crash may have come in between.
	if mark != (position{of.Index, of.Term}) && first > 0 && mark.index >= first && mark.index <= last &&
		r.entries[mark.index-first].Term != mark.term {
		return fmt.Errorf("%w: entry %d%s is of another term than it was", ErrDamaged, mark.index, r.inFile(mark.index))
	}
	if first > of.Index+1 {
		return fmt.Errorf("%w: the log begins at %d%s, the snapshot ends at %d", ErrDamaged, first, r.inFile(first), of.Index)
	}
	term := uint64(0)
	for _, entry := range r.entries {
		if entry.Term < term {
			return fmt.Errorf("%w: entry %d%s is of an earlier term than the one before", ErrDamaged, entry.Index, r.inFile(entry.Index))
		}
		term = entry.Term
	}
	return r.refused
}

// repair finishes the work that a crash interrupted, and opens or creates the segment for new entries.
func (r *recovery) repair(l *log) error {
	s := r.store
	l.live = r.live
	l.remove(r.dead)
	of, mark := s.snaps.newest(), s.mark.at()
	first, last := r.span()
	switch {
	case r.abandoned(of):
		// A crash came after the snapshot and before the log was emptied.
		r.entries = nil
		if err := s.mark.lower(position{of.Index, of.Term}); err != nil {
			return err
		}
		return l.roll(of.Index+1, false, nil)
	case len(r.live) == 0:
		return l.roll(of.Index+1, false, nil)
	case last == 0 && !r.clean:
		return l.roll(r.end+1, false, nil)
	case last > mark.index || !r.clean:
		return r.rewrite(l, r.firstAtRisk(max(first, min(last, mark.index)+1)))
	}
	tail := l.live[len(l.live)-1]
	f, err := s.cfg.FS.Edit(tail.name)
	tail.f = f
	return err
}

// abandoned reports whether the snapshot has replaced the log: the log ends before the snapshot's index,
// or has another term there.
func (r *recovery) abandoned(of Snapshot) bool {
	first, last := r.span()
	if last == 0 || of.Index == 0 {
		return false
	}
	return last < of.Index || of.Index >= first && r.entries[of.Index-first].Term != of.Term
}

// blockSize is the unit in which a disk writes, and may lose, data.
const blockSize = 4096

// firstAtRisk returns the first entry that may be missing on disk, given that the entries from index on may be missing. A disk
// loses whole blocks, so earlier entries that end in the block in which entry index begins are at risk too.
func (r *recovery) firstAtRisk(index uint64) uint64 {
	n := len(r.live) - 1
	for n > 0 && r.live[n].base > index {
		n--
	}
	g := r.live[n]
	block := g.offsets[index-g.base] &^ (blockSize - 1)
	for index > g.base && g.offsets[index-g.base] > block {
		index--
	}
	return index
}

// rewrite copies the entries from index on into a new segment, and raises the durability mark to the last one. Entries beyond the
// mark are usually durable. But after a failed fsync they may be only in the page cache, and no later fsync would write them.
func (r *recovery) rewrite(l *log, index uint64) error {
	first, last := r.span()
	var again []*raft.Log
	err := r.store.readLogs(r.live, index, last, func(entry *raft.Log) error {
		again = append(again, entry)
		return nil
	})
	if err != nil {
		return err
	}
	if err := l.roll(index, index > first, again); err != nil {
		return err
	}
	return r.store.mark.set(position{last, r.entries[last-first].Term})
}

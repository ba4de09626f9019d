package wal

import (
	"errors"
	"fmt"
	"path/filepath"

	"cloakroom"

	"github.com/hashicorp/raft"
)

// recovery reconstructs the log from its segments.
type recovery struct {
	store   *Store
	live    []*segment
	dead    []*segment // superseded, the newest first
	ends    []uint64   // last index each live segment holds
	entries []record   // the valid entries, without gaps
	clean   bool       // only zeros follow the last record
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

// readSegments reads and checks all segments, and returns the number of the newest.
func readSegments(s *Store) (r *recovery, newest uint64, err error) {
	numbers, err := segmentNumbers(s.cfg.FS, s.cfg.Dir)
	if err != nil {
		return nil, 0, err
	}
	r = &recovery{store: s}
	for i, number := range numbers {
		if err := r.read(number, i == len(numbers)-1); err != nil {
			return nil, 0, err
		}
		newest = number
	}
	return r, newest, r.verify()
}

// read reads one segment and adds its entries.
func (r *recovery) read(number uint64, newest bool) error {
	s := r.store
	name := filepath.Join(s.cfg.Dir, segmentName(number))
	content, err := s.cfg.FS.ReadFile(name)
	var g *segment
	if err == nil {
		g, err = decodeSegment(content, s.self, s.signerOf)
	}
	if err == nil && g.number != number {
		err = fmt.Errorf("%w: number %d", ErrDamaged, g.number)
	}
	if err != nil {
		return fmt.Errorf("segment %s: %w", segmentName(number), err)
	}
	g.name, g.size = name, len(content)
	if err := r.supersede(g); err != nil {
		return err
	}
	records, used := scan(content, g)
	g.offsets = []uint32{segmentHeader}
	for i := range records {
		g.addOffset(&records[i].Log)
	}
	end := g.base - 1 + uint64(len(records))
	if newest {
		if hasLaterWrite(content, g, used, end) {
			return fmt.Errorf("%w: entry %d in %s can't be read, and one that was written after it stands there", ErrDamaged, end+1, segmentName(number))
		}
		r.clean = allZero(content[used:])
	}
	r.live, r.ends = append(r.live, g), append(r.ends, end)
	r.entries = append(r.entries, records...)
	return nil
}

// supersede drops the segments and entries that g overrides. It fails if there is a gap before g.
func (r *recovery) supersede(g *segment) error {
	for n := len(r.live); n > 0 && (!g.keep || r.live[n-1].base >= g.base); n-- {
		r.dead = append(r.dead, r.live[n-1])
		r.live, r.ends = r.live[:n-1], r.ends[:n-1]
	}
	if n := len(r.ends); n > 0 && r.ends[n-1] < g.base-1 {
		return fmt.Errorf("%w: entry %d%s can't be read", ErrDamaged, r.ends[n-1]+1, r.inFile(r.ends[n-1]+1))
	}
	kept := 0
	for kept < len(r.entries) && len(r.live) > 0 && r.entries[kept].Index < g.base {
		kept++
	}
	r.entries = r.entries[:kept]
	return nil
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

// verify checks the log against the durability mark and the snapshot, and passes every command to Config.Check.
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
		if entry.Type != raft.LogCommand || s.cfg.Check == nil {
			continue
		}
		if err := s.cfg.Check(entry.Index, entry.Data); errors.Is(err, cloakroom.ErrNoKey) {
			return fmt.Errorf("open entry %d: %w", entry.Index, err)
		} else if err != nil {
			return fmt.Errorf("%w: open entry %d%s: %w", ErrDamaged, entry.Index, r.inFile(entry.Index), err)
		}
	}
	return nil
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
		return l.roll(r.ends[len(r.ends)-1]+1, false, nil)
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
	first, _ := r.span()
	n := len(r.live) - 1
	for n > 0 && r.live[n].base > index {
		n--
	}
	base, at := max(first, r.live[n].base), segmentHeader
	for i := base; i < index; i++ {
		at += recordSize(&r.entries[i-first].Log)
	}
	for block := at &^ (blockSize - 1); index > base && at > block; index-- {
		at -= recordSize(&r.entries[index-1-first].Log)
	}
	return index
}

// rewrite copies the entries from index on into a new segment, and raises the durability mark to the last one. Entries beyond the
// mark are usually durable. But after a failed fsync they may be only in the page cache, and no later fsync would write them.
func (r *recovery) rewrite(l *log, index uint64) error {
	first, last := r.span()
	var again []*raft.Log
	for i := range r.entries[index-first:] {
		again = append(again, &r.entries[index-first+uint64(i)].Log)
	}
	if err := l.roll(index, index > first, again); err != nil {
		return err
	}
	return r.store.mark.set(position{last, r.entries[last-first].Term})
}

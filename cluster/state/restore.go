package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/checksum"
)

// ErrStream means that [Machine.Restore] was given an incomplete or damaged stream, or one of an
// unknown format.
var ErrStream = errors.New("not a valid state stream")

// Restore replaces the state with the one in a stream. It builds the new state beside the old one,
// checks the whole stream, and then switches in one step. Reads see the old state until then, so
// Restore needs memory for both.
//
// On an error ([ErrStream], cloakroom.ErrMemoryFull or an error from r) the old state is kept.
// A stopped machine stays stopped.
func (m *Machine) Restore(r io.Reader) error {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	if err := m.Err(); err != nil {
		return err
	}
	m.restoring.Store(true)
	defer m.restoring.Store(false)
	l := loader{machine: m, index: &index{slab: m.slab}, in: bufio.NewReaderSize(r, 64<<10)}
	if !m.signedStreams {
		l.sha = checksum.New()
	}
	if err := l.load(); err != nil {
		l.drop()
		return fmt.Errorf("restore state: %w", err)
	}
	m.mu.Lock()
	old, h := m.index, &l.header
	m.index, m.applied, m.hash, m.time, m.schema = l.index, h.applied, h.hash, h.time, h.schema
	m.level, m.lowest, m.changed = h.level, h.lowest, h.applied
	m.counts, m.superseded = l.counts, l.superseded
	m.mu.Unlock()
	if m.watch != nil {
		m.watch.Restored(h.applied)
	}
	m.drop(old)
	return nil
}

// Scan checks a stream as [Machine.Restore] does, but passes each record to visit instead of keeping it.
// isSubject marks the record of a subject, a secondary pseudonym or a handle. record is valid only during the call.
func Scan(r io.Reader, visit func(token cloakroom.RecordToken, record []byte, isSubject bool) error) error {
	l := loader{visit: visit, in: bufio.NewReaderSize(r, 64<<10), sha: checksum.New()}
	return l.load()
}

// ScanTrusted is [Scan] without the checksum, for a stream that the caller authenticates. That saves a fifth of a revert's time.
func ScanTrusted(r io.Reader, visit func(token cloakroom.RecordToken, record []byte, isSubject bool) error) error {
	l := loader{visit: visit, in: bufio.NewReaderSize(r, 64<<10)}
	return l.load()
}

// drop frees an index and all its records.
func (m *Machine) drop(x *index) { m.dropSegments(x, x.segments(nil)) }

// dropSegments frees segments of an index and their records, taking mu for one segment at a time.
// Memory that a view refers to is freed only when the view is released.
func (m *Machine) dropSegments(x *index, segments []*segment) {
	for _, s := range segments {
		m.mu.Lock()
		for b := range s.buckets {
			for i := range bucketEntries {
				if ref := s.bucket(b).ref(i); ref != 0 {
					m.free(ref, s.bucket(b).flags(i))
				}
			}
		}
		x.release(s)
		m.mu.Unlock()
	}
}

// loader builds an index from a stream. Records arrive in token order, so it builds the segments one
// after the other, each in its final size.
type loader struct {
	visit   func(cloakroom.RecordToken, []byte, bool) error // if set, it gets the records, and nothing is built
	machine *Machine
	index   *index
	depth   uint8      // depth of a segment, unless it has too many tokens and must split
	buffer  []entry    // reused
	pending []entry    // entries of the segment that is being read
	built   []*segment // finished segments, in token order
	in      *bufio.Reader
	sha     hash.Hash // nil if a signature covers the stream
	header  header
	head    [recordHead]byte // here, because a local variable would escape to the heap
	record  []byte

	last       cloakroom.RecordToken
	counts     counts
	superseded superseded
	links      [command.Secondary + 1]int // by kind: links that subjects list, minus link records found
}

func (l *loader) loadHeader() error {
	var head [headerBytes]byte
	if err := l.read(head[:]); err != nil {
		return err
	}
	var ok bool
	if l.header, ok = decodeHeader(&head); ok && hasLevel(&head) {
		var more [levelBytes]byte
		if err := l.read(more[:]); err != nil {
			return err
		}
		ok = l.header.decodeLevel(&more)
	}
	if !ok {
		return fmt.Errorf("%w: header", ErrStream)
	}
	return nil
}

func (l *loader) load() error {
	if err := l.loadHeader(); err != nil {
		return err
	}
	for l.depth < maxDepth && l.header.records>>l.depth > loadedEntries {
		l.depth++
	}
	for i := range l.header.records {
		if err := l.loadRecord(i == 0); err != nil {
			return err
		}
	}
	if uint64(l.counts.living) != l.header.living || uint64(l.counts.erased) != l.header.erased ||
		l.links != ([command.Secondary + 1]int{}) {
		return fmt.Errorf("%w: counts", ErrStream)
	}
	l.superseded.limit = maxSuperseded
	for range l.header.superseded {
		var raw [supersededBytes]byte
		if err := l.read(raw[:]); err != nil {
			return err
		}
		w, ok := decodeSuperseded(&raw)
		if !ok {
			return fmt.Errorf("%w: passed key", ErrStream)
		}
		l.superseded.add(w)
	}
	if err := l.checkEnd(); err != nil || l.visit != nil {
		return err
	}
	return l.finish()
}

// loadRecord reads one record and adds it to the index.
func (l *loader) loadRecord(first bool) error {
	if err := l.read(l.head[:]); err != nil {
		return err
	}
	token, length, flags, ok := decodeRecordHead(&l.head)
	if !ok || !first && bytes.Compare(l.last[:], token[:]) >= 0 {
		return fmt.Errorf("%w: record", ErrStream)
	}
	l.last = token
	l.record = slices.Grow(l.record[:0], length)[:length]
	if err := l.read(l.record); err != nil {
		return err
	}
	expiry := uint32(0)
	if flags&subject != 0 {
		var err error
		if expiry, err = l.countSubject(); err != nil {
			return err
		}
	}
	if l.visit != nil {
		return l.visit(token, l.record, flags&subject != 0)
	}
	return l.add(&token, flags, expiry)
}

// countSubject validates and counts the current record, which has the subject flag. For a living
// subject it returns the expiry.
func (l *loader) countSubject() (expiry uint32, err error) {
	if _, err := command.DecodeHandle(l.record); err == nil {
		l.counts.linked++
		if !command.IsForward(l.record) { // no subject lists a forward
			l.links[command.Handle]--
		}
		return 0, nil
	}
	s, err := command.DecodeSubject(l.record)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%w: subject record", ErrStream)
	case s.Secondary:
		l.counts.linked++
		l.links[command.Secondary]--
	case s.Erased:
		l.counts.erased++
	default:
		l.counts.living++
		for i := range s.Links.Len() {
			kind, _ := s.Links.At(i)
			l.links[kind]++
		}
		expiry = s.Expiry
	}
	return expiry, nil
}

// loadedEntries is the highest average number of entries per restored segment. A segment of maxPages holds 9,216 when it is
// filled to freshPercent; the margin allows for the uneven spread of random tokens.
const loadedEntries = 8800

// add stores the current record. It first builds the pending segment if the token lies beyond it.
func (l *loader) add(token *cloakroom.RecordToken, m flags, expiry uint32) error {
	if len(l.pending) > 0 && !covers(prefixOf(&l.pending[0].token, l.depth), l.depth, token) {
		if err := l.flush(); err != nil {
			return err
		}
	}
	l.machine.mu.Lock()
	defer l.machine.mu.Unlock()
	ref, m, err := l.machine.store(token, l.record, m)
	if err != nil {
		return err
	}
	l.pending = append(l.pending, entry{token: *token, ref: ref, expiry: expiry, flags: m})
	return nil
}

// flush builds a segment from the pending entries.
func (l *loader) flush() error {
	if len(l.pending) == 0 {
		return nil
	}
	l.machine.mu.Lock()
	defer l.machine.mu.Unlock()
	l.buffer = l.pending
	err := l.build(len(l.pending), l.depth)
	if err == nil {
		l.pending = l.buffer[:0]
	}
	return err
}

// build moves the next n pending entries, whose tokens share their first depth bits, into a segment,
// or into several if one would be too large.
func (l *loader) build(n int, depth uint8) error {
	if n == 0 {
		return nil
	}
	entries, prefix := l.pending[:n], prefixOf(&l.pending[0].token, depth)
	if pages := pagesFor(n); pages <= maxPages || depth == maxDepth {
		s, err := l.index.build(entries, pages, prefix, depth)
		if err == nil {
			l.built, l.pending = append(l.built, s), l.pending[n:]
		}
		return err
	}
	ones := countIn(entries, prefix|1<<(31-depth), depth+1)
	if err := l.build(n-ones, depth+1); err != nil {
		return err
	}
	return l.build(ones, depth+1)
}

// finish builds the last segment and assembles the index.
func (l *loader) finish() error {
	if err := l.flush(); err != nil {
		return err
	}
	l.machine.mu.Lock()
	defer l.machine.mu.Unlock()
	return l.index.assemble(l.built)
}

// drop frees the records and segments loaded so far.
func (l *loader) drop() {
	l.machine.dropSegments(l.index, l.built)
	l.machine.mu.Lock()
	defer l.machine.mu.Unlock()
	for i := range l.pending {
		l.machine.free(l.pending[i].ref, l.pending[i].flags)
	}
}

// checkEnd compares the checksum and makes sure that nothing follows it.
func (l *loader) checkEnd() error {
	var want, got [sha256.Size]byte
	if l.sha != nil {
		l.sha.Sum(want[:0])
	}
	if err := l.read(got[:]); err != nil {
		return err
	}
	if l.sha != nil && subtle.ConstantTimeCompare(got[:], want[:]) == 0 {
		return fmt.Errorf("%w: checksum", ErrStream)
	}
	switch _, err := l.in.ReadByte(); err {
	case io.EOF:
		return nil
	case nil:
		return fmt.Errorf("%w: it goes on behind its end", ErrStream)
	default:
		return err
	}
}

// read fills b from the stream.
func (l *loader) read(b []byte) error {
	if _, err := io.ReadFull(l.in, b); err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("%w: it ends early", ErrStream)
	} else if err != nil {
		return err
	}
	if l.sha != nil {
		l.sha.Write(b)
	}
	return nil
}

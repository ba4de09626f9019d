package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
)

// termFile holds the replica's term and its vote. The value of its slots:
//
//	offset  bytes  what (little endian)
//	0       8      current term
//	8       8      term of the last vote
//	16      …      virtual address of the candidate that got the vote
//
// Both slots are written each time, because a replica that forgot its vote could vote twice in a term.
type termFile struct {
	store *Store
	file  *slots

	writeMu         chan struct{} // held while the file is written; take it before mu
	mu              sync.Mutex
	now             vote
	pendingVoteTerm uint64 // term of a vote whose candidate raft has not set yet
}

type vote struct {
	term, voteTerm uint64
	candidate      string
}

// The keys that raft uses in its stable store.
const (
	keyTerm      = "CurrentTerm"
	keyVoteTerm  = "LastVoteTerm"
	keyCandidate = "LastVoteCand"
)

// errNotFound must have exactly this text, because raft compares the text.
var errNotFound = errors.New("not found")

func openTerm(s *Store) (*termFile, error) {
	file, value, err := openSlots(s, filepath.Join(s.cfg.Dir, termName))
	if err != nil {
		return nil, fmt.Errorf("term: %w", missingAsDamage(err))
	}
	t := &termFile{store: s, file: file, writeMu: make(chan struct{}, 1)}
	if len(value) == 0 {
		return t, nil
	}
	if len(value) < 16 {
		return nil, errors.Join(fmt.Errorf("%w: term", ErrDamaged), file.close())
	}
	t.now = vote{binary.LittleEndian.Uint64(value), binary.LittleEndian.Uint64(value[8:]), string(value[16:])}
	// Write the value again. A crash may have come between the two slots. Or an fsync may have failed,
	// so that the value is only in the page cache, and a vote that relies on it could be lost.
	if file.current != [2]bool{true, true} {
		s.cfg.Logger.Warn("one of the two copies of the Raft term on disk was out of date, and was rewritten", "group", s.self.Group)
	}
	if err := file.recreate(s.cfg.FS, filepath.Join(s.cfg.Dir, termName), value); err != nil {
		return nil, errors.Join(s.failed("write term", err), file.close())
	}
	return t, nil
}

func (v vote) encode() []byte {
	value := binary.LittleEndian.AppendUint64(nil, v.term)
	value = binary.LittleEndian.AppendUint64(value, v.voteTerm)
	return append(value, v.candidate...)
}

// set applies change to term and vote, and returns once the result is durable.
func (t *termFile) set(change func(*vote)) error {
	t.writeMu <- struct{}{}
	defer func() { <-t.writeMu }()
	if reason := t.store.writable(); reason != nil {
		return reason
	}
	t.mu.Lock()
	next := t.now
	t.mu.Unlock()
	change(&next)
	if len(next.candidate) > maxSlot-16 {
		return errors.New("the candidate's address is too long")
	}
	// A candidate that hears from its leader sets the term that it has. Heartbeats must not wait for those fsyncs.
	stored := next == t.now && t.file.current == [2]bool{true, true}
	if !stored {
		if err := t.file.putBoth(next.encode()); err != nil {
			return t.store.failed("write term", err)
		}
	}
	t.mu.Lock()
	t.now, t.pendingVoteTerm = next, 0
	t.mu.Unlock()
	return nil
}

// SetUint64 implements raft.StableStore for raft's own keys. The term of a vote is kept in memory until
// raft sets the candidate, so that the two are written together.
func (s *Store) SetUint64(key []byte, n uint64) error {
	t := s.term
	switch string(key) {
	case keyTerm:
		return t.set(func(v *vote) { v.term = n })
	case keyVoteTerm:
		t.mu.Lock()
		defer t.mu.Unlock()
		t.pendingVoteTerm = n
		return s.writable()
	}
	return fmt.Errorf("set %q: unknown key", key)
}

// Set implements raft.StableStore for raft's own keys.
func (s *Store) Set(key, value []byte) error {
	if string(key) != keyCandidate {
		return fmt.Errorf("set %q: unknown key", key)
	}
	t := s.term
	t.mu.Lock()
	pendingVoteTerm := t.pendingVoteTerm
	t.mu.Unlock()
	return t.set(func(v *vote) {
		v.candidate = string(value)
		if pendingVoteTerm != 0 {
			v.voteTerm = pendingVoteTerm
		}
	})
}

// GetUint64 implements raft.StableStore.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	t := s.term
	t.mu.Lock()
	defer t.mu.Unlock()
	n := uint64(0)
	switch string(key) {
	case keyTerm:
		n = t.now.term
	case keyVoteTerm:
		n = t.now.voteTerm
	}
	if n == 0 {
		return 0, errNotFound
	}
	return n, nil
}

// Get implements raft.StableStore.
func (s *Store) Get(key []byte) ([]byte, error) {
	t := s.term
	t.mu.Lock()
	defer t.mu.Unlock()
	if string(key) != keyCandidate || t.now.candidate == "" {
		return nil, errNotFound
	}
	return []byte(t.now.candidate), nil
}

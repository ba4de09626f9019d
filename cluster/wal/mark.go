package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"
)

// position is the index and term of an entry.
type position struct{ index, term uint64 }

func (p position) encode() []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, p.index), p.term)
}

// marker maintains the mark: the position up to which the log is known to be durable. The mark has a
// file of its own, and a log that ends before the mark has lost entries. The value in the file is an
// index and a term, 8 bytes each, little endian.
//
// The mark trails the log by about a second, so that a write neither waits for two fsyncs nor doubles
// the disk's work. Entries beyond the mark are durable all the same. The mark is lowered before the log
// is truncated.
type marker struct {
	store *Store
	file  *slots

	writeMu chan struct{} // held while the file is written; take it before mu
	kick    chan struct{} // signalled when want has changed
	halted  chan struct{}
	once    sync.Once
	running sync.WaitGroup

	mu      sync.Mutex
	want    position
	written position
}

func openMark(s *Store) (*marker, error) {
	file, at, err := readMark(s)
	if err != nil {
		return nil, err
	}
	m := &marker{
		store:   s,
		file:    file,
		written: at,
		writeMu: make(chan struct{}, 1),
		kick:    make(chan struct{}, 1),
		halted:  make(chan struct{}),
	}
	// Write the mark again. After a failed fsync, the value just read may be only in the page cache,
	// and the disk may hold a mark that the log no longer reaches.
	if file.serial > 1 {
		if err := file.put(at.encode()); err != nil {
			return nil, errors.Join(s.failed("write mark", err), file.close())
		}
	}
	m.want = m.written
	m.running.Go(m.flushLoop) // ended by halt
	return m, nil
}

// missingAsDamage turns fs.ErrNotExist into [ErrDamaged]. The files of term and mark are created before
// identity.json, so they must exist.
func missingAsDamage(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}

// markPause is the delay between a write to the log and the update of the mark.
const markPause = time.Second

// flushLoop writes the mark markPause after it was raised, until halt is called.
func (m *marker) flushLoop() {
	pause := time.NewTimer(markPause)
	defer pause.Stop()
	for {
		select {
		case <-m.kick:
		case <-m.halted:
			return
		}
		pause.Reset(markPause)
		select {
		case <-pause.C:
		case <-m.halted:
			return
		}
		m.flush() // if the error persists, the next write reports it
	}
}

// raise records that the log is durable up to at. It does not block; flushLoop writes the mark later.
func (m *marker) raise(at position) {
	m.mu.Lock()
	m.want = at
	m.mu.Unlock()
	select {
	case m.kick <- struct{}{}:
	default:
	}
}

// set moves the mark to at, and returns once that is durable.
func (m *marker) set(at position) error {
	m.mu.Lock()
	m.want = at
	m.mu.Unlock()
	return m.flush()
}

// lower calls set if the mark is above at, on disk or in memory.
func (m *marker) lower(at position) error {
	m.mu.Lock()
	below := m.want.index <= at.index && m.written.index <= at.index
	m.mu.Unlock()
	if below {
		return nil
	}
	return m.set(at)
}

// flush writes want to disk if it has changed, and returns once it is durable.
func (m *marker) flush() error {
	m.writeMu <- struct{}{}
	defer func() { <-m.writeMu }()
	m.mu.Lock()
	want, written := m.want, m.written
	m.mu.Unlock()
	if want == written {
		return nil
	}
	if reason := m.store.writable(); reason != nil {
		return reason
	}
	if err := m.file.put(want.encode()); err != nil {
		return m.store.failed("write mark", err)
	}
	m.mu.Lock()
	m.written = want
	m.mu.Unlock()
	return nil
}

// at returns the mark on disk.
func (m *marker) at() position {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.written
}

// halt ends flushLoop and waits for it.
func (m *marker) halt() {
	m.once.Do(func() { close(m.halted) })
	m.running.Wait()
}

package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"
)

// position is an entry's place.
type position struct{ index, term uint64 }

func (p position) encode() []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, p.index), p.term)
}

// marker keeps the mark: how far the log is known to be durable, in a file of
// its own. A log that ends before it has lost something. The value of its slots
// is an index and a term, 8 bytes each, little endian.
//
// It follows the log within a second, since writes must not wait for two fsyncs, nor
// the disk do twice the work: what is not marked yet was durable all the same. Before
// the log is cut back it is lowered first.
type marker struct {
	store *Store
	file  *slots

	turn    chan struct{} // held while the file is written; comes before mu
	kick    chan struct{} // a token: want has changed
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
	m := &marker{store: s, file: file, written: at, turn: make(chan struct{}, 1), kick: make(chan struct{}, 1), halted: make(chan struct{})}
	// After an fsync that failed, what was read is in memory only, and the disk may
	// have a mark that the log does not reach any more.
	if file.serial > 1 {
		if err := file.put(at.encode()); err != nil {
			return nil, errors.Join(s.failed("write mark", err), file.close())
		}
	}
	m.want = m.written
	m.running.Go(m.follow) // ended by halt
	return m, nil
}

// missing makes damage of a file that is not there: all are made before the
// identity's.
func missing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}

// markPause lies between the end of a write and the mark for it.
const markPause = time.Second

// follow writes the mark after the log.
func (m *marker) follow() {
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
		m.flush() //nolint:errcheck // whoever writes next is told
	}
}

// raise notes that the log is durable up to at. It waits for nothing.
func (m *marker) raise(at position) {
	m.mu.Lock()
	m.want = at
	m.mu.Unlock()
	select {
	case m.kick <- struct{}{}:
	default:
	}
}

// set puts the mark to at, durable when it returns.
func (m *marker) set(at position) error {
	m.mu.Lock()
	m.want = at
	m.mu.Unlock()
	return m.flush()
}

// lower is set for a mark that stands above at.
func (m *marker) lower(at position) error {
	m.mu.Lock()
	below := max(m.want.index, m.written.index) <= at.index
	m.mu.Unlock()
	if below {
		return nil
	}
	return m.set(at)
}

// flush writes what is wanted, and returns when that is durable.
func (m *marker) flush() error {
	m.turn <- struct{}{}
	defer func() { <-m.turn }()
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

// halt ends follow and waits for it.
func (m *marker) halt() {
	m.once.Do(func() { close(m.halted) })
	m.running.Wait()
}

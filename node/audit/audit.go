// Package audit keeps the record of who asked for what: one JSON line per
// request, written before the request is answered.
//
// It owns the format of the line and the promise about the sink: with a file,
// [Log.Write] returns when the line has been handed to the operating system,
// and it is on disk within a second; when that cannot be had, the request is
// denied, or counted, as configured. It never sees a value, writes a pseudonym
// only as a [Token] (see [Reads] and [Search]),
// and takes no free text of a caller: every name in an [Entry] comes from the
// schema or the directory. Lines are chained by hashes; [Check] holds a file
// to them and to a [Head] that was kept elsewhere.
//
// A [Log] is safe for concurrent use.
package audit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
)

// File is where lines go. [OpenFile] returns one on disk.
type File interface {
	Write(line []byte) (int, error)
	Sync() error
	Close() error
}

// SyncMode says what a request waits for.
type SyncMode uint8

const (
	SyncWithin SyncMode = iota // the write; fsync follows within a second
	SyncEach                   // the fsync too; one covers all that wait together
)

// OnFailure says what becomes of a request that cannot be recorded.
type OnFailure uint8

const (
	Deny  OnFailure = iota // it is answered with ErrAuditUnavailable
	Count                  // it goes on, and Stats.Lost grows
)

// ParseOnFailure reads "deny" or "count".
func ParseOnFailure(text string) (OnFailure, error) {
	switch text {
	case "deny":
		return Deny, nil
	case "count":
		return Count, nil
	}
	return 0, errors.New(`audit.on_failure: want "deny" or "count"`)
}

// Config is what a Log is made of.
type Config struct {
	File      File // closed by Close; nil keeps the latest lines in memory
	After     Head // what File ends with, as OpenFile says
	RingBytes int  // size of that memory, in bytes, default 1 MiB
	Sync      SyncMode
	OnFailure OnFailure
	// CountRepeats gives a read no line of its own if the log already names all its people.
	CountRepeats bool

	SyncEvery     time.Duration // pause between two fsyncs, default 500 ms, at most 1 s
	Deadline      time.Duration // longest wait of one request for the file, default 2 s
	MaxPending    int           // bytes that may wait for the file, default 32 MiB
	MaxNamedBytes int           // memory in which [Reads] remembers whom the log names, default 16 MiB

	Now    func() time.Time // default time.Now
	Logger *slog.Logger     // default discards
}

func (c *Config) fill() error {
	if c.RingBytes == 0 {
		c.RingBytes = 1 << 20
	}
	if c.SyncEvery == 0 {
		c.SyncEvery = 500 * time.Millisecond
	}
	if c.Deadline == 0 {
		c.Deadline = 2 * time.Second
	}
	if c.MaxPending == 0 {
		c.MaxPending = 32 << 20 // a line that names 1,000 people has 25 kB
	}
	if c.MaxNamedBytes == 0 {
		c.MaxNamedBytes = 16 << 20
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	var faults []error
	if c.RingBytes < 4096 {
		faults = append(faults, fmt.Errorf("ring of %d bytes: want at least 4096", c.RingBytes))
	}
	if c.SyncEvery < 0 || c.SyncEvery > time.Second {
		faults = append(faults, fmt.Errorf("sync every %v: want at most 1s", c.SyncEvery))
	}
	if c.Deadline < 0 {
		faults = append(faults, fmt.Errorf("deadline %v: want more than 0", c.Deadline))
	}
	if c.MaxPending < 4096 {
		faults = append(faults, fmt.Errorf("%d pending bytes: want at least 4096", c.MaxPending))
	}
	if c.Sync > SyncEach || c.OnFailure > Count {
		faults = append(faults, errors.New("unknown sync mode or failure mode"))
	}
	return errors.Join(faults...)
}

// Log records requests. See the package comment for what it promises.
type Log struct {
	cfg     Config
	started time.Time     // by the clock of timers
	waiters sync.Pool     // of *waiter
	wake    chan struct{} // holds one when there are pending lines
	stop    chan struct{} // closed by Close
	stopped chan struct{} // closed when both goroutines ended and the file is closed

	syncFailures atomic.Uint64 // every read looks at it

	mu      sync.Mutex
	lines   encoder
	chain   chain // of the lines in memory; with a file the writer has it
	whole   []byte
	ring    ring
	pending batch       // what the writer takes next
	writing batch       // what it has taken
	alarm   *time.Timer // calls endOverdue; nil: it is not set
	state   health
	stats   Stats

	crowds map[kind]*crowd
}

// health is what a Log knows of its file. It is guarded by Log.mu.
type health struct {
	closed     bool
	stalled    bool      // a request gave up waiting, and the writer is still out
	syncFailed bool      // the latest fsync failed
	dirtySince time.Time // when the oldest line not yet fsynced was written; zero: none
	written    uint64    // bytes written so far
	head       Head      // of what was written
	durable    Head      // of what is on disk for certain
	doubted    uint64    // the last entry that a failed fsync may have dropped
	failing    bool      // the latest thing logged was that the file fails
	unwritten  time.Time // when a write failed, if none was done since; zero: none
}

// Stats counts what a Log did since it was made.
type Stats struct {
	Entries       uint64        // recorded: in the file, or in memory
	Denied        uint64        // requests answered with ErrAuditUnavailable
	Lost          uint64        // requests that went on without a sure record
	WriteFailures uint64        // writes of the file that failed or fell short
	SyncFailures  uint64        // fsyncs that failed
	Stalls        uint64        // times a request gave up waiting for the file
	PendingBytes  int           // waiting for the file now
	Unsynced      time.Duration // age of the oldest line not yet fsynced
}

// New makes a Log. With a file it starts two goroutines, one that writes and
// one that syncs; Close stops both and waits for them.
func New(cfg Config) (*Log, error) {
	if err := cfg.fill(); err != nil {
		return nil, fmt.Errorf("configure audit log: %w", err)
	}
	l := &Log{
		cfg:     cfg,
		started: time.Now(),
		wake:    make(chan struct{}, 1),
		stop:    make(chan struct{}),
		stopped: make(chan struct{}),
		chain:   newChain(cfg.After),
	}
	l.state.head, l.state.durable = cfg.After, cfg.After
	if cfg.File == nil {
		l.ring.bytes = make([]byte, cfg.RingBytes)
		close(l.stopped)
		return l, nil
	}
	synced := make(chan struct{})
	go l.syncLoop(synced) // Close stops it, writeLoop waits for it
	go l.writeLoop(synced)
	return l, nil
}

// Write records e. It returns [cloakroom.ErrAuditUnavailable] when that was
// not possible within the deadline of ctx or of the Log and failures deny;
// the line may reach the file later all the same: too much is recorded
// rather than too little. Neither e nor what it points at is kept.
func (l *Log) Write(ctx context.Context, e *Entry) error {
	if l.writeAt(ctx, l.cfg.Now(), e) {
		return nil
	}
	return l.failed()
}

// Note records an entry that no request waits for, and reports whether it was written for
// certain. The caller can try again later.
func (l *Log) Note(e *Entry) bool { return l.writeAt(context.Background(), l.cfg.Now(), e) }

// writeAt records e with that time, and reports whether the line was written for certain.
func (l *Log) writeAt(ctx context.Context, now time.Time, e *Entry) bool {
	if l.cfg.File == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !l.state.closed {
			l.keep(now, e)
		}
		return !l.state.closed
	}
	w := l.waiterFor(now, e)
	l.mu.Lock()
	if !l.ready(now) {
		l.mu.Unlock()
		l.waiters.Put(w)
		return false
	}
	l.enqueue(w)
	l.mu.Unlock()
	l.callWriter()
	return l.await(ctx, w)
}

// keep records e in memory. l.mu is held.
func (l *Log) keep(now time.Time, e *Entry) {
	l.whole = l.chain.append(l.whole[:0], l.lines.line(now, e))
	l.ring.append(l.whole)
	l.stats.Entries++
}

// ready says whether a line can be taken now. l.mu is held.
func (l *Log) ready(now time.Time) bool {
	s := &l.state
	if s.closed {
		return false
	}
	if l.cfg.File == nil {
		return true
	}
	// An fsync that hangs shows as lines that stay dirty for too long.
	late := !s.dirtySince.IsZero() && now.Sub(s.dirtySince) > time.Second+l.cfg.Deadline
	return !s.stalled && !s.syncFailed && !late && l.stats.PendingBytes < l.cfg.MaxPending
}

// works reports whether the file takes lines.
func (l *Log) works(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ready(now) && !l.state.failing
}

// failed counts a request that could not be recorded and says what it is
// told. A Log that was closed denies in either mode.
func (l *Log) failed() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cfg.OnFailure == Count && !l.state.closed {
		l.stats.Lost++
		return nil
	}
	l.stats.Denied++
	return cloakroom.ErrAuditUnavailable
}

// Denies reports whether requests are denied now, because they can't be recorded.
func (l *Log) Denies() bool {
	now := l.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cfg.OnFailure == Count {
		return l.state.closed
	}
	return !l.ready(now) || !l.state.unwritten.IsZero()
}

// Recent appends the latest lines kept in memory to dst, oldest first. With a
// file there are none.
func (l *Log) Recent(dst []byte) []byte {
	now := l.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tellCrowds(now, false)
	return l.ring.appendTo(dst)
}

// Head returns where the log stands, as far as it is on disk for certain, and
// whether that is all that was written. Without a file it is the zero Head.
func (l *Log) Head() (durable Head, all bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.durable, l.state.durable == l.state.head
}

// Written returns the head of all that is in the file, whether it is on disk yet or not.
func (l *Log) Written() Head {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.head
}

// InMemory reports whether the log has no file.
func (l *Log) InMemory() bool { return l.cfg.File == nil }

// Stats returns the counters.
func (l *Log) Stats() Stats {
	now := l.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.stats
	s.SyncFailures = l.syncFailures.Load()
	if !l.state.dirtySince.IsZero() {
		s.Unsynced = max(0, now.Sub(l.state.dirtySince))
	}
	return s
}

// Close writes what is pending, syncs and closes the file, and waits for
// that, but for no longer than the deadline: a file that hangs is left
// behind, with an error. Writes after Close are denied.
func (l *Log) Close() error {
	l.mu.Lock()
	again := l.state.closed
	if !again {
		l.tellCrowds(l.cfg.Now(), true)
	}
	l.state.closed = true
	l.mu.Unlock()
	if !again {
		close(l.stop)
	}
	timer := time.NewTimer(l.cfg.Deadline)
	defer timer.Stop()
	select {
	case <-l.stopped:
		return nil
	case <-timer.C:
		return fmt.Errorf("close audit log: %w", cloakroom.ErrAuditUnavailable)
	}
}

// Package audit writes and reads the audit log: one JSON line per request, written before the request
// is answered. The log never holds a value or a caller's free text: every name in an [Entry] comes
// from the schema or the directory. A pseudonym appears only encrypted, as an audit [EncryptedID].
//
// Open a file with [OpenFile], pass it to [New], and call [Log.Write] for each request. Write returns
// when the operating system has the line, and the line is on disk within a second. If that fails, the
// request is denied or only counted, as configured. [Reads] wraps a Log and adds the audit tokens of the
// people that a request concerns.
//
// Lines are chained by hashes. [Check] verifies files against the chain and against each [Head] that
// was stored elsewhere. [Search] finds the lines about a person, a principal or an actor.
//
// [Log], [Reads] and [Actors] are safe for concurrent use. Check and Search are not.
package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
)

// File receives the lines of a [Log]. [OpenFile] returns one on disk.
type File interface {
	Write(line []byte) (int, error)
	Sync() error
	Close() error
}

// SyncMode says what a request waits for.
type SyncMode uint8

const (
	SyncWithin SyncMode = iota // wait for the write; the fsync follows within a second
	SyncEach                   // wait for the fsync too; concurrent requests share one
)

// OnFailure says what happens to a request that cannot be recorded.
type OnFailure uint8

const (
	Deny  OnFailure = iota // the request fails with ErrAuditUnavailable
	Count                  // the request proceeds, and Stats.Lost counts it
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

// Config configures a [Log].
type Config struct {
	File      File // closed by Close; nil keeps the latest lines in memory
	After     Head // the head of File, as OpenFile returned it
	RingBytes int  // size of the memory used if File is nil, default 1 MiB
	Sync      SyncMode
	OnFailure OnFailure
	// CountRepeats makes [Reads] count a read instead of writing a line, if the log already names all its people for
	// that hour.
	CountRepeats bool
	// Copy, if set, also gets the lines that were written to File. No request waits for it.
	Copy io.Writer

	SyncEvery     time.Duration // pause between two fsyncs, default 500 ms, at most 1 s
	Deadline      time.Duration // longest wait of one request for the file, default 2 s
	MaxPending    int           // bytes that may wait for the file, default 32 MiB
	MaxNamedBytes int           // memory for the set of people whom [Reads] has named, default 16 MiB

	Now    func() time.Time // default time.Now
	Logger *slog.Logger     // default discards
}

func (c *Config) setDefaults() error {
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

// Log records requests. See the package comment for its guarantees.
type Log struct {
	cfg     Config
	started time.Time     // taken from time.Now and not cfg.Now, because timers measure from it
	opened  time.Time     // the same moment by cfg.Now
	waiters sync.Pool     // pool of *waiter
	wake    chan struct{} // capacity 1; signals the writer that lines are pending
	stop    chan struct{} // closed by Close
	stopped chan struct{} // closed when both goroutines ended and the file is closed

	copier       copier
	syncFailures atomic.Uint64 // atomic, because every read checks it

	mu            sync.Mutex
	lines         encoder
	chain         chain // hash chain of the lines in the ring; with a file, the writer has its own copy
	lineBuf       []byte
	ring          ring
	pending       batch       // the lines that the writer takes next
	writing       batch       // the lines that the writer is writing
	deadlineTimer *time.Timer // calls endOverdue; nil if not running
	state         health
	stats         Stats

	limits map[limitKey]*lineLimit
}

// health is the state of a Log's file. It is guarded by Log.mu.
type health struct {
	closed        bool
	ended         bool      // see [Log.End]
	stalled       bool      // a request timed out, and the writer has not returned yet
	syncFailed    bool      // the latest fsync failed
	dirtySince    time.Time // when the oldest line not yet fsynced was written; zero: none
	written       uint64    // bytes written so far
	head          Head      // last line written
	durable       Head      // last line that is certainly on disk
	lastUnsafeSeq uint64    // the last entry that the file had at the start, or that a failed fsync may have dropped
	failing       bool      // a failure was logged, and no recovery since
	writeFailedAt time.Time // time of the latest write if it failed; otherwise zero
}

// Stats holds the counters of a Log since New.
type Stats struct {
	Entries       uint64        // entries recorded in the file or in memory
	Denied        uint64        // requests answered with ErrAuditUnavailable
	Lost          uint64        // requests that proceeded although their line may be missing
	WriteFailures uint64        // writes of the file that failed or fell short
	SyncFailures  uint64        // fsyncs that failed
	Stalls        uint64        // times a request gave up waiting for the file
	NotCopied     uint64        // lines that Config.Copy did not take
	PendingBytes  int           // waiting for the file now
	Unsynced      time.Duration // age of the oldest line not yet fsynced
}

// New makes a Log. With a file it starts two goroutines, one that writes and
// one that syncs; Close stops both and waits for them.
func New(cfg Config) (*Log, error) {
	if err := cfg.setDefaults(); err != nil {
		return nil, fmt.Errorf("configure audit log: %w", err)
	}
	l := &Log{
		cfg:     cfg,
		started: time.Now(),
		opened:  cfg.Now(),
		wake:    make(chan struct{}, 1),
		stop:    make(chan struct{}),
		stopped: make(chan struct{}),
		chain:   newChain(cfg.After),
	}
	l.state.head = cfg.After
	l.state.lastUnsafeSeq = cfg.After.Seq
	if cfg.After.Seq > 0 {
		l.chain.restart = cfg.After.Seq + 1
	}
	if cfg.File == nil {
		l.ring.bytes = make([]byte, cfg.RingBytes)
		close(l.stopped)
		return l, nil
	}
	if cfg.Copy != nil {
		l.copier.queue = make(chan []byte, maxCopyWrites)
		l.copier.done = make(chan struct{})
		go l.copier.run(cfg.Copy) // writeLoop stops it, and waits for it
	}
	synced := make(chan struct{})
	go l.syncLoop(synced) // Close stops it, writeLoop waits for it
	go l.writeLoop(synced)
	return l, nil
}

// Write records e, and waits until ctx ends or [Config.Deadline] passes. If the line is not written
// by then and OnFailure is Deny, it returns [cloakroom.ErrAuditUnavailable]. The line may still reach
// the file later, because recording too much is the safer mistake. Write retains no part of e.
func (l *Log) Write(ctx context.Context, e *Entry) error {
	if l.writeAt(ctx, l.cfg.Now(), e) {
		return nil
	}
	return l.failed()
}

// Note records an entry that belongs to no request, and reports whether it was certainly written.
// A failure is not counted as denied or lost, so the caller can try again later.
func (l *Log) Note(e *Entry) bool { return l.writeAt(context.Background(), l.cfg.Now(), e) }

// writeAt records e with the time now, and reports whether the line was certainly written.
func (l *Log) writeAt(ctx context.Context, now time.Time, e *Entry) bool {
	if l.cfg.File == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.state.closed || l.refuses(e) {
			return false
		}
		l.writeToRing(now, e)
		return true
	}
	w := l.waiterFor(now, e)
	l.mu.Lock()
	if !l.ready(now) || l.refuses(e) {
		l.mu.Unlock()
		l.waiters.Put(w)
		return false
	}
	l.enqueue(w)
	l.mu.Unlock()
	l.wakeWriter()
	return l.await(ctx, w)
}

// writeToRing records e in memory. l.mu is held.
func (l *Log) writeToRing(now time.Time, e *Entry) {
	l.lineBuf = l.chain.append(l.lineBuf[:0], l.lines.line(now, e))
	l.ring.append(l.lineBuf)
	l.stats.Entries++
}

// ready reports whether the log can accept a line now. l.mu is held.
func (l *Log) ready(now time.Time) bool {
	s := &l.state
	if s.closed {
		return false
	}
	if l.cfg.File == nil {
		return true
	}
	// Lines that stay unsynced for this long show that an fsync hangs.
	late := !s.dirtySince.IsZero() && now.Sub(s.dirtySince) > time.Second+l.cfg.Deadline
	return !s.stalled && !s.syncFailed && !late && l.stats.PendingBytes < l.cfg.MaxPending
}

// healthy reports whether the log is ready and its file is not failing.
func (l *Log) healthy(now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ready(now) && !l.state.failing
}

// failed counts a request that could not be recorded, and returns the error for it, which is nil
// under Count. A Log that is closed or has ended denies in either mode.
func (l *Log) failed() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state.ended {
		return ErrEnded
	}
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
	return !l.ready(now) || !l.state.writeFailedAt.IsZero()
}

// Recent appends the latest lines kept in memory to dst, oldest first. With a
// file there are none.
func (l *Log) Recent(dst []byte) []byte {
	now := l.cfg.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flushSuppressed(now, false)
	return l.ring.appendTo(dst)
}

// Head returns the head of the lines that are certainly on disk, and whether those are all the
// lines written. It returns the zero Head until a line of its own is on disk, because anybody could have
// written those that the file had before. Without a file it always does.
func (l *Log) Head() (durable Head, all bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wroteNothing := l.state.head == l.cfg.After
	return l.state.durable, wroteNothing || l.state.durable == l.state.head
}

// Written returns the head of all lines in the file, whether or not they are on disk yet.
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
	s.NotCopied = l.copier.dropped.Load()
	if !l.state.dirtySince.IsZero() {
		s.Unsynced = max(0, now.Sub(l.state.dirtySince))
	}
	return s
}

// Close writes the pending lines, then syncs and closes the file. If that takes longer than
// [Config.Deadline], it abandons the file and returns an error. Writes after Close are denied.
func (l *Log) Close() error {
	l.mu.Lock()
	again := l.state.closed
	if !again {
		l.flushSuppressed(l.cfg.Now(), true)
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

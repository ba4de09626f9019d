package audit_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/node/audit"
)

// faultyFile is an in-memory file that can be full, fail or hang.
type faultyFile struct {
	mu      sync.Mutex
	bytes   []byte
	free    int           // bytes that still fit; -1: any number
	syncErr error         // what Sync answers
	hang    chan struct{} // Write and Sync wait for it to close; nil: they don't
	syncs   int
	closed  bool
}

func (f *faultyFile) wait() {
	f.mu.Lock()
	hang := f.hang
	f.mu.Unlock()
	if hang != nil {
		<-hang
	}
}

func (f *faultyFile) Write(p []byte) (int, error) {
	f.wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.free >= 0 && len(p) > f.free {
		n := f.free
		f.bytes = append(f.bytes, p[:n]...)
		f.free = 0
		return n, syscall.ENOSPC
	}
	if f.free >= 0 {
		f.free -= len(p)
	}
	f.bytes = append(f.bytes, p...)
	return len(p), nil
}

func (f *faultyFile) Sync() error {
	f.wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.syncs++
	return f.syncErr
}

func (f *faultyFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	return nil
}

func (f *faultyFile) set(change func(*faultyFile)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

func (f *faultyFile) synced() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.syncs
}

// advance advances the synctest clock by d, and waits until all goroutines are idle.
func advance(d time.Duration) {
	<-time.NewTimer(d).C
	synctest.Wait()
}

// sequence returns the seq of each whole line, and how many lines are broken.
func (f *faultyFile) sequence() (whole []int, broken int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for line := range bytes.Lines(f.bytes) {
		var got struct{ Seq int }
		if json.Unmarshal(line, &got) != nil {
			broken++
			continue
		}
		whole = append(whole, got.Seq)
	}
	return whole, broken
}

// open creates a Log on f. Unset fields of cfg get their defaults.
func open(t *testing.T, f *faultyFile, cfg audit.Config) *audit.Log {
	t.Helper()
	cfg.File = f
	log, err := audit.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return log
}

func write(t *testing.T, log *audit.Log, want error) {
	t.Helper()
	entry := sample()
	if err := log.Write(t.Context(), &entry); !errors.Is(err, want) {
		t.Fatalf("Write = %v, want %v", err, want)
	}
}

func closeLog(t *testing.T, log *audit.Log) {
	t.Helper()
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestEveryLineIsInTheFileWhenWriteReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{})
		var group sync.WaitGroup
		for range 16 {
			group.Go(func() {
				for range 50 {
					write(t, log, nil)
				}
			})
		}
		group.Wait()
		whole, broken := f.sequence()
		if len(whole) != 800 || broken != 0 {
			t.Errorf("%d whole lines, %d broken; want 800, 0", len(whole), broken)
		}
		for i, seq := range whole {
			if seq != i+1 {
				t.Fatalf("line %d has seq %d", i+1, seq)
			}
		}
		closeLog(t, log)
		if !f.closed || f.syncs == 0 {
			t.Errorf("after Close: closed %v, %d syncs", f.closed, f.syncs)
		}
		write(t, log, cloakroom.ErrAuditUnavailable)
		closeLog(t, log) // a second Close does nothing
	})
}

func TestLinesAreSyncedWithinASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{})
		write(t, log, nil)
		if n := f.synced(); n != 0 {
			t.Errorf("%d syncs right after the write", n)
		}
		advance(time.Second)
		if n := f.synced(); n == 0 || log.Stats().Unsynced != 0 {
			t.Errorf("after a second: %d syncs, unsynced for %v", n, log.Stats().Unsynced)
		}
		closeLog(t, log)
	})
}

func TestSyncEachWaitsForTheSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{Sync: audit.SyncEach})
		for n := 1; n <= 3; n++ {
			write(t, log, nil)
			if got := f.synced(); got != n {
				t.Errorf("%d syncs after %d writes", got, n)
			}
		}
		f.set(func(f *faultyFile) { f.syncErr = syscall.EIO })
		write(t, log, cloakroom.ErrAuditUnavailable)
		f.set(func(f *faultyFile) { f.syncErr = nil })
		write(t, log, nil)
		closeLog(t, log)
	})
}

func TestFullDiskDeniesUntilThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: 500} // one line and a part of the second
		log := open(t, f, audit.Config{})
		write(t, log, nil)
		write(t, log, cloakroom.ErrAuditUnavailable)
		write(t, log, cloakroom.ErrAuditUnavailable)
		f.set(func(f *faultyFile) { f.free = -1 })
		write(t, log, nil)
		closeLog(t, log)
		whole, broken := f.sequence()
		if len(whole) != 2 || whole[0] != 1 || whole[1] != 2 || broken != 1 {
			t.Errorf("whole lines %v, %d broken; want [1 2], 1", whole, broken)
		}
		if s := log.Stats(); s.Entries != 2 || s.Denied != 2 || s.WriteFailures != 2 || s.Lost != 0 {
			t.Errorf("stats %+v", s)
		}
	})
}

// Between two failing writes, the file is synced with nothing new in it. That used to be logged as a
// recovery, twice a second.
func TestFullDiskIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, said := &faultyFile{free: 0}, &strings.Builder{}
		log := open(t, f, audit.Config{Logger: slog.New(slog.NewTextHandler(said, nil))})
		for range 5 {
			write(t, log, cloakroom.ErrAuditUnavailable)
			if !log.Denies() {
				t.Error("it does not say that it denies")
			}
			advance(time.Second)
		}
		advance(time.Minute)
		if !log.Denies() {
			t.Error("it forgets that the disk is full")
		}
		f.set(func(f *faultyFile) { f.free = -1 })
		advance(10 * time.Second)
		if log.Denies() || log.Trouble() != "" {
			t.Error("without requests nobody would see that there is room again")
		}
		write(t, log, nil)
		closeLog(t, log)
		if whole, broken := f.sequence(); len(whole) != 2 || whole[1] != 2 || broken != 0 || log.Stats().Denied != 5 {
			t.Errorf("whole lines %v, %d broken, %+v; want one line of its own and one of the request", whole, broken, log.Stats())
		}
		if text := said.String(); strings.Count(text, "cannot be written") != 1 || strings.Count(text, "works again") != 1 {
			t.Errorf("it said:\n%s", text)
		}
	})
}

func TestFullDiskCountsLostEntriesIfConfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: 0}
		log := open(t, f, audit.Config{OnFailure: audit.Count})
		write(t, log, nil)
		write(t, log, nil)
		if s := log.Stats(); s.Lost != 2 || s.Denied != 0 || s.Entries != 0 {
			t.Errorf("stats %+v", s)
		}
		closeLog(t, log)
		write(t, log, cloakroom.ErrAuditUnavailable) // a closed log denies requests, even with OnFailure: Count
	})
}

func TestFailedSyncDeniesUntilOneSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1, syncErr: syscall.EIO}
		log := open(t, f, audit.Config{})
		write(t, log, nil)
		advance(time.Second)
		write(t, log, cloakroom.ErrAuditUnavailable)
		f.set(func(f *faultyFile) { f.syncErr = nil })
		advance(time.Second)
		write(t, log, nil)
		if s := log.Stats(); s.SyncFailures == 0 || s.Denied != 1 {
			t.Errorf("stats %+v", s)
		}
		closeLog(t, log)
	})
}

func TestAHangingWriteDeniesRequestsByTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		f := &faultyFile{free: -1, hang: release}
		log := open(t, f, audit.Config{Deadline: time.Second})
		start := time.Now()
		write(t, log, cloakroom.ErrAuditUnavailable)
		if waited := time.Since(start); waited != time.Second {
			t.Errorf("the first request waited %v, want the deadline of 1s", waited)
		}
		start = time.Now()
		write(t, log, cloakroom.ErrAuditUnavailable)
		if waited := time.Since(start); waited != 0 {
			t.Errorf("the second request waited %v, want 0", waited)
		}
		if s := log.Stats(); s.Stalls != 1 || s.Denied != 2 {
			t.Errorf("stats %+v", s)
		}
		f.set(func(f *faultyFile) { f.hang = nil })
		close(release)
		synctest.Wait()
		write(t, log, nil)
		closeLog(t, log)
	})
}

func TestCanceledRequestStopsWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		f := &faultyFile{free: -1, hang: release}
		log := open(t, f, audit.Config{})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		start, entry := time.Now(), sample()
		err := log.Write(ctx, &entry)
		if waited := time.Since(start); waited != 10*time.Millisecond || !errors.Is(err, cloakroom.ErrAuditUnavailable) {
			t.Errorf("Write = %v after %v, want ErrAuditUnavailable after 10ms", err, waited)
		}
		f.set(func(f *faultyFile) { f.hang = nil })
		close(release)
		write(t, log, nil) // a caller that gave up early does not block later ones
		closeLog(t, log)
	})
}

func TestAHangingSyncDeniesNewRequestsWithoutWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{Deadline: time.Second})
		write(t, log, nil)
		f.set(func(f *faultyFile) { f.hang = release })
		advance(3 * time.Second)
		start := time.Now()
		write(t, log, cloakroom.ErrAuditUnavailable)
		if waited := time.Since(start); waited != 0 {
			t.Errorf("waited %v, want 0", waited)
		}
		f.set(func(f *faultyFile) { f.hang = nil })
		close(release)
		synctest.Wait()
		write(t, log, nil)
		closeLog(t, log)
	})
}

func TestCloseReturnsAnErrorInsteadOfWaitingForAHangingFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		log := open(t, &faultyFile{free: -1, hang: release}, audit.Config{})
		if err := log.Close(); !errors.Is(err, cloakroom.ErrAuditUnavailable) {
			t.Errorf("Close = %v, want ErrAuditUnavailable", err)
		}
		close(release)
	})
}

func TestPendingLinesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		f := &faultyFile{free: -1, hang: release}
		log := open(t, f, audit.Config{MaxPending: 4096})
		var group sync.WaitGroup
		var mu sync.Mutex
		denied := 0
		request := func() {
			entry := sample()
			if err := log.Write(t.Context(), &entry); err != nil {
				mu.Lock()
				denied++
				mu.Unlock()
			}
		}
		group.Go(request)
		synctest.Wait() // the writer now hangs, and takes none of the following lines
		for range 99 {
			group.Go(request)
		}
		synctest.Wait()
		if got := log.Stats().PendingBytes; got < 4096 || got > 4096+1024 {
			t.Errorf("%d bytes pending, want 4096 and at most one line more", got)
		}
		f.set(func(f *faultyFile) { f.hang = nil })
		close(release)
		group.Wait()
		whole, _ := f.sequence()
		if denied == 0 || len(whole)+denied != 100 {
			t.Errorf("%d lines and %d denied of 100", len(whole), denied)
		}
		closeLog(t, log)
	})
}

func TestConfigNamesEveryFault(t *testing.T) {
	_, err := audit.New(audit.Config{RingBytes: 1, SyncEvery: time.Hour, Deadline: -1, MaxPending: 1, Sync: 9})
	if err == nil {
		t.Fatal("accepted")
	}
	for _, part := range []string{"ring", "sync every", "deadline", "pending", "unknown"} {
		if !bytes.Contains([]byte(err.Error()), []byte(part)) {
			t.Errorf("%q does not mention %q", err, part)
		}
	}
}

func TestParseOnFailureAcceptsOnlyDenyAndCount(t *testing.T) {
	for _, mode := range []audit.OnFailure{audit.Deny, audit.Count} {
		if got, err := audit.ParseOnFailure(mode.String()); got != mode || err != nil {
			t.Errorf("ParseOnFailure(%q) = %v, %v", mode, got, err)
		}
	}
	if _, err := audit.ParseOnFailure("ignore"); err == nil {
		t.Error(`"ignore" was accepted`)
	}
}

func TestALineWhoseSyncFailedIsNeverTheDurableHead(t *testing.T) {
	for mode, answer := range map[audit.SyncMode]error{audit.SyncWithin: nil, audit.SyncEach: cloakroom.ErrAuditUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			f := &faultyFile{free: -1, syncErr: syscall.EIO}
			log := open(t, f, audit.Config{Sync: mode})
			defer closeLog(t, log)
			write(t, log, answer)
			advance(time.Second)
			f.set(func(f *faultyFile) { f.syncErr, f.free = nil, 0 })
			advance(time.Second)
			write(t, log, cloakroom.ErrAuditUnavailable)
			if head, all := log.Head(); head.Seq != 0 || all {
				t.Errorf("mode %d: got entry %d as the head, want none", mode, head.Seq)
			}
			f.set(func(f *faultyFile) { f.free = -1 })
			write(t, log, nil)
			advance(time.Second)
			if head, all := log.Head(); head.Seq != 2 || !all {
				t.Errorf("mode %d: got entry %d as the head, want 2", mode, head.Seq)
			}
		})
	}
}

func TestEachRequestGetsTheWholeDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{})
		write(t, log, nil)
		f.set(func(f *faultyFile) { f.hang = make(chan struct{}) })
		var group sync.WaitGroup
		for range 3 {
			advance(300 * time.Millisecond)
			group.Go(func() {
				start := time.Now()
				if write(t, log, cloakroom.ErrAuditUnavailable); time.Since(start) != 2*time.Second {
					t.Errorf("waited %v, want 2s", time.Since(start))
				}
			})
		}
		group.Wait()
		close(f.hang)
		closeLog(t, log)
	})
}

package audit_test

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/node/audit"
)

func TestTheCopyWriterGetsNoEntryThatFailedToReachTheFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var copied bytes.Buffer
		f := &faultyFile{free: -1}
		log := open(t, f, audit.Config{Copy: &copied})
		write(t, log, nil)
		for _, free := range []int{len(f.bytes) - 1, 30} {
			f.set(func(f *faultyFile) { f.free = free })
			write(t, log, cloakroom.ErrAuditUnavailable)
		}
		f.set(func(f *faultyFile) { f.free = -1 })
		write(t, log, nil)
		closeLog(t, log)
		if r := check(t, []audit.Head{log.Written()}, copied.Bytes()); r.Proven != 3 || r.Torn != 0 || len(r.Faults) != 0 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestAHungCopyDelaysNothingAndCountsItsLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lines = 17000
		r, w := io.Pipe()
		log, began := open(t, &faultyFile{free: -1}, audit.Config{Copy: w}), time.Now()
		for range lines {
			write(t, log, nil)
		}
		if s := log.Stats(); time.Since(began) != 0 || s.NotCopied == 0 || s.Entries != lines {
			t.Errorf("after %v: %+v", time.Since(began), s)
		}
		closeLog(t, log)
		r.Close()
		synctest.Wait()
		if got := log.Stats().NotCopied; got != lines {
			t.Errorf("got %d dropped lines, want %d", got, lines)
		}
	})
}

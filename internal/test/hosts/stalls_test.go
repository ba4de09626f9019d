//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	stallProbeEvery = 50 * time.Millisecond
	// shortestStall is about half the election timeout of package replica.
	shortestStall = 250 * time.Millisecond
	// stallRecovery is how long the effects of a stall may last. A call that it has caught ends within rpcTimeout of
	// package replica. An election takes less: Raft waits for up to twice diskElectionTimeout.
	stallRecovery = 5 * time.Second
)

// stall is a time in which the processor or the disk did not serve the test.
type stall struct{ begin, end time.Time }

func (s stall) explains(fault time.Time) bool {
	return !fault.Before(s.begin) && !fault.After(s.end.Add(stallRecovery))
}

// stallWatcher records the stalls of the machine. It is safe for concurrent use.
type stallWatcher struct {
	mu        sync.Mutex
	lastProbe time.Time
	ended     []stall
}

// watchStalls probes the processor and the disk until the test ends.
func watchStalls(t *testing.T) *stallWatcher {
	t.Helper()
	file, err := os.OpenFile(filepath.Join(t.TempDir(), "probe"), os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600)
	must(t, err)
	w := &stallWatcher{lastProbe: time.Now()}
	var watching sync.WaitGroup
	watching.Go(func() { // ends with the test
		defer file.Close()
		for tick := time.Tick(stallProbeEvery); t.Context().Err() == nil; <-tick {
			if _, err := file.Write([]byte{0}); err != nil {
				t.Errorf("probe the disk: %v", err)
				return
			}
			w.noteProbe(time.Now())
		}
	})
	t.Cleanup(watching.Wait)
	return w
}

func (w *stallWatcher) noteProbe(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = w.stallsLocked(now)
	w.lastProbe = now
}

// stallsLocked returns all stalls, including one that has lasted until now.
func (w *stallWatcher) stallsLocked(now time.Time) []stall {
	if now.Sub(w.lastProbe) <= stallProbeEvery+shortestStall {
		return w.ended
	}
	return append(slices.Clone(w.ended), stall{w.lastProbe, now})
}

// explains reports whether a stall explains a line that begins with "time=".
func (w *stallWatcher) explains(line string, now time.Time) bool {
	first, _, _ := strings.Cut(line, " ")
	at, err := time.Parse("time="+time.RFC3339, first)
	if err != nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.stallsLocked(now), func(s stall) bool { return s.explains(at) })
}

// unexcused returns the warnings or failed requests that no stall explains, or all of them with STRICT=1.
func (w *stallWatcher) unexcused(t *testing.T, lines []string) (rest []string) {
	t.Helper()
	if os.Getenv("STRICT") != "" {
		return lines
	}
	for _, line := range lines {
		if w.explains(line, time.Now()) {
			t.Log("excused by a stall:", line)
		} else {
			rest = append(rest, line)
		}
	}
	return rest
}

// checkFailures fails the test if a request of the load has failed since before, unless a stall explains that.
// It returns the load's current outcomes.
func (w *stallWatcher) checkFailures(t *testing.T, load *Load, during string, before LoadStats) LoadStats {
	t.Helper()
	now := load.Stats()
	failed := now.Failed[len(before.Failed):]
	t.Logf("%s: %d requests, %d failed", during, now.Requests-before.Requests, len(failed))
	report(t, "failed: "+during, w.unexcused(t, failed))
	return now
}

func TestStallWatcherExcusesOnlyFailuresDuringOrJustAfterAStall(t *testing.T) {
	noon := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	w := &stallWatcher{lastProbe: noon}
	for since := time.Second; since <= time.Minute; since += stallProbeEvery { // the first second is a stall
		w.noteProbe(noon.Add(since))
	}
	now := noon.Add(62 * time.Second)
	for line, want := range map[string]bool{
		"time=2027-01-01T11:59:59.900Z before the stall":            false,
		"time=2027-01-01T12:00:00.500Z during the stall":            true,
		"time=2027-01-01T12:00:05.900Z during the recovery":         true,
		"time=2027-01-01T12:00:06.100Z after the recovery":          false,
		"time=2027-01-01T12:01:01.000Z in a stall that still lasts": true,
		"without a time": false,
	} {
		if got := w.explains(line, now); got != want {
			t.Errorf("%s: explained %v, want %v", line, got, want)
		}
	}
}

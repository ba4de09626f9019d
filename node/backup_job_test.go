package node_test

import (
	"context"
	"testing"
	"time"
)

// awaitJob prepares the node's stop as the daemon does, and returns how long that took.
func (h *testNode) awaitJob() time.Duration {
	began := time.Now()
	h.node.Leave(0)
	ctx, cancel := context.WithTimeout(h.t.Context(), 50*time.Second)
	defer cancel()
	h.node.AwaitBackupJob(ctx)
	return time.Since(began)
}

func TestANodeWithADiskWaitsForALastBackupOnlyWhileItsJobRuns(t *testing.T) {
	for _, c := range []struct {
		name             string
		writes, jobStops bool
		wantBackups      int
		within           time.Duration
	}{
		{name: "unsaved writes", writes: true, wantBackups: 2, within: 5 * time.Second},
		{name: "nothing to save", wantBackups: 1, within: time.Second},
		{name: "the job has stopped", writes: true, jobStops: true, wantBackups: 1, within: 6 * time.Second},
	} {
		runBubble(t, c.name, func(t *testing.T) {
			s := newCluster(t, options{nodes: 1, shards: 2, disk: "continuous"})
			h := s.testNode
			disk := new(backupDisk)
			disk.save(h)
			stop := disk.runJob(t, h)
			defer stop()
			s.pause(3 * time.Second) // the job has called once
			if c.jobStops {
				stop()
			}
			if c.writes {
				h.callWithRetry("POST", "/v1/subjects", ada).want(t, 201, "")
			}
			if took := h.awaitJob(); took > c.within {
				t.Errorf("the stop took %v, want at most %v", took, c.within)
			}
			stop()
			if got := len(disk.backups); got != c.wantBackups {
				t.Errorf("got %d backups, want %d", got, c.wantBackups)
			}
		})
	}
}

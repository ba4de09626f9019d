//go:build linux

package hosts

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The disk of the directory's leader freezes, and later fills up, while clients work. Their requests
// still succeed, because other nodes take the lead. Only a write that the frozen disk interrupts may fail.
func TestRequestsSucceedWhileTheDirectoryLeadersDiskIsFrozenOrFull(t *testing.T) {
	t.Parallel() // most of the time it waits
	f := fleetAsRoot(t, nil)
	f.ExtraConfig = "audit: { file: audit-%s.log }" // on another disk, because a request that cannot be audited is denied
	disks := map[string]*Disk{}
	for _, name := range []string{"n1", "n2", "n3"} {
		disks[name] = f.Node(name).NewDisk()
	}
	n1 := f.BootstrapThree()
	stalls := watchStalls(t)
	load := f.StartLoad(f.Principal(n1, "worker", workerGrant...), 4, 40*time.Millisecond, f.Serving)
	load.awaitRequests(t, 30)
	at := stalls.checkFailures(t, load, "at rest", LoadStats{})
	leader := func() (name string) {
		Await(t, time.Minute, func() error {
			s, err := n1.Groups()
			if err != nil || s.Directory.Leader == "" {
				return fmt.Errorf("who leads the directory: %v, %w", s, err)
			}
			name = s.Directory.Leader
			return nil
		})
		return name
	}

	victim := leader()
	disks[victim].Freeze()
	load.awaitRequests(t, at.Requests+200)
	disks[victim].Thaw()
	frozen := load.Stats()
	wantOnlyInterruptedWrites(t, stalls.unexcused(t, frozen.Failed[len(at.Failed):]), len(load.clients))
	f.AwaitSettled(3, time.Minute)
	at = stalls.checkFailures(t, load, "the disk works again", frozen)

	victim = leader()
	disks[victim].Fill()
	load.awaitRequests(t, at.Requests+200)
	at = stalls.checkFailures(t, load, fmt.Sprintf("the disk of %s has %d bytes free", victim, disks[victim].Free()), at)
	disks[victim].Empty()
	f.AwaitSettled(3, time.Minute)
	load.awaitRequests(t, at.Requests+30)
	stalls.checkFailures(t, load, "there is room again", at)
	tally := load.Stop()
	report(t, "wrong", append(tally.Wrong, load.Verify()...))
}

// wantOnlyInterruptedWrites allows one failed request for each client, if it was told that the outcome is unknown.
func wantOnlyInterruptedWrites(t *testing.T, failed []string, clients int) {
	t.Helper()
	for i, request := range failed {
		if i >= clients || !strings.Contains(request, "outcome-unknown") {
			t.Errorf("failure %d of %d while the disk is frozen: %s", i+1, len(failed), request)
		}
	}
}

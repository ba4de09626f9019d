//go:build linux

package hosts

import (
	"fmt"
	"testing"
	"time"
)

// The disk of the directory's leader freezes, and later fills up, while clients work. Their requests
// still succeed, because data is in memory, and changes to the directory go to a node that can write
// them.
func TestRequestsSucceedWhileTheDirectoryLeadersDiskIsFrozenOrFull(t *testing.T) {
	t.Parallel() // most of the time it waits
	f := fleetAsRoot(t, nil)
	f.ExtraConfig = "audit: { file: audit-%s.log }" // on another disk, because a request that cannot be audited is denied
	disks := map[string]*Disk{}
	for _, name := range []string{"n1", "n2", "n3"} {
		disks[name] = f.Node(name).NewDisk()
	}
	n1 := f.BootstrapThree()
	load := f.StartLoad(f.Principal(n1, "worker", workerGrant...), 4, 40*time.Millisecond, f.Serving)
	load.awaitRequests(t, 30)
	at := load.checkFailures(t, "at rest", LoadStats{})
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
	at = load.checkFailures(t, fmt.Sprintf("the disk of %s stands still", victim), at)
	f.AwaitSettled(3, time.Minute)
	at = load.checkFailures(t, "it goes on", at)

	victim = leader()
	disks[victim].Fill()
	load.awaitRequests(t, at.Requests+200)
	at = load.checkFailures(t, fmt.Sprintf("the disk of %s has %d bytes free", victim, disks[victim].Free()), at)
	disks[victim].Empty()
	f.AwaitSettled(3, time.Minute)
	load.awaitRequests(t, at.Requests+30)
	load.checkFailures(t, "there is room again", at)
	tally := load.Stop()
	report(t, "wrong", append(tally.Wrong, load.Verify()...))
}

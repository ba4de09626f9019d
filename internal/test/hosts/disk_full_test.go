//go:build linux

package hosts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// diskCluster is a cluster whose nodes have their folders on file systems of three kinds, and
// clients that work on it.
type diskCluster struct {
	*Fleet
	t        *testing.T
	n1       *Node
	disks    map[string]*fsDisk
	replicas map[string][]string // the identities of each node's replicas
	token    string
	load     *Load
	stats    LoadStats
	stalls   *stallWatcher
}

func newDiskCluster(t *testing.T) *diskCluster {
	v := &diskCluster{Fleet: fleetAsRoot(t, nil), t: t, disks: map[string]*fsDisk{}, replicas: map[string][]string{}}
	v.ExtraConfig = "audit: { file: audit-%s.log }" // on another disk, because a request that cannot be audited is denied
	for name, kind := range map[string]string{"n1": "ext4", "n2": "xfs", "n3": "btrfs"} {
		v.disks[name] = v.Node(name).newFSDisk(t, kind)
	}
	v.n1 = v.BootstrapThree()
	for name := range v.disks {
		v.replicas[name] = v.Node(name).replicaIDs(t)
	}
	v.token = v.Principal(v.n1, "worker", workerGrant...)
	v.stalls = watchStalls(t)
	v.load = v.StartLoad(v.token, 4, 40*time.Millisecond, v.Serving)
	v.load.awaitRequests(t, 30)
	v.stats = v.stalls.checkFailures(t, v.load, "at rest", LoadStats{})
	return v
}

// checkProgress waits until 200 requests in a row succeed. Some may fail before that, while the node hands its
// shards over and the others learn which disks are full.
func (v *diskCluster) checkProgress(during string) {
	v.t.Helper()
	Await(v.t, 30*time.Second, func() error {
		before := v.load.Stats()
		v.load.awaitRequests(v.t, before.Requests+200)
		v.stats = v.load.Stats()
		if failed := v.stats.Failed[len(before.Failed):]; len(failed) > 0 {
			return fmt.Errorf("%s: %d requests failed, the first of them: %v", during, len(failed), failed[0])
		}
		return nil
	})
}

// awaitHealthy waits until the cluster is healthy again, with the same replicas as before.
func (v *diskCluster) awaitHealthy(after string) {
	v.t.Helper()
	took := v.AwaitSettled(3, time.Minute)
	for name := range v.disks {
		took += Await(v.t, time.Minute, func() error {
			// An earlier yes is a reason only if there is no other.
			if _, stderr, code := v.n1.As("operator", "nodes", "safe-to-stop", name); code != 0 && !strings.Contains(stderr, "was reported as safe to stop") {
				return fmt.Errorf("%s can't be spared: %s", name, stderr)
			}
			return nil
		})
	}
	v.t.Logf("%s: settled after %v", after, took.Round(time.Millisecond))
	for name, before := range v.replicas {
		if now := v.Node(name).replicaIDs(v.t); !slices.Equal(now, before) {
			v.t.Errorf("%s: %s has the replicas %q, and had %q", after, name, now, before)
		}
	}
	v.stats = v.load.Stats() // failures during the fault are not counted
}

// verify checks all responses that the clients got.
func (v *diskCluster) verify() {
	v.t.Helper()
	v.load.awaitRequests(v.t, v.stats.Requests+50)
	v.stalls.checkFailures(v.t, v.load, "in the end", v.stats)
	tally := v.load.Stop()
	report(v.t, "wrong", append(tally.Wrong, v.load.Verify()...))
}

func (v *diskCluster) leader() (name string) {
	v.t.Helper()
	Await(v.t, time.Minute, func() error {
		for _, n := range v.Serving() {
			if s, err := n.Groups(); err == nil && s.Directory.Leader != "" {
				name = s.Directory.Leader
				return nil
			}
		}
		return fmt.Errorf("nobody leads the directory")
	})
	return name
}

// Each disk in turn is completely full, over quota, or failing. The other nodes keep working, and so
// does the node once it has space. No replica is abandoned.
func TestDisksOfEachKind(t *testing.T) {
	t.Parallel() // most of the time it waits
	v := newDiskCluster(t)
	for _, name := range []string{"n1", "n2", "n3"} {
		d := v.disks[name]
		d.fillCompletely()
		v.checkProgress(fmt.Sprintf("%s has %d bytes free on %s", name, d.Free(), d.kind))
		d.freeSpace()
		v.awaitHealthy(d.kind + " has room again")
	}
	v.disks["n3"].setQuota(t)
	v.checkProgress("n3 is over its quota")
	v.disks["n3"].clearQuota()
	v.awaitHealthy("the quota is gone")
	v.stopLeader()
	v.fillAllDisks()
	v.failDisk("n1", "is read-only")
	v.failDisk("n2", "answers errors only")
	v.verify()
}

// stopLeader stops the directory's leader while another node's disk is full. Both remaining nodes are
// needed to elect a successor, so even btrfs, which copies on write, must have space for the vote.
func (v *diskCluster) stopLeader() {
	v.t.Helper()
	d := v.disks["n3"]
	for v.leader() == "n3" {
		v.restart("n3")
	}
	d.fillCompletely()
	leader := v.leader()
	v.Node(leader).Process().Kill()
	begun := time.Now()
	for v.leader() == leader {
		if time.Since(begun) > 20*time.Second {
			v.t.Errorf("%s was killed beside a full btrfs, and nobody takes its place", leader)
			break
		}
		v.load.awaitRequests(v.t, v.load.Stats().Requests+1)
	}
	v.t.Logf("%s led and was killed beside a full btrfs: another one leads after %v", leader, time.Since(begun).Round(time.Millisecond))
	d.freeSpace()
	v.Node(leader).Run("")
	v.awaitHealthy("the leader is back, and btrfs has room")
}

// failDisk makes a node's disk fail until it is remounted, which needs a restart.
func (v *diskCluster) failDisk(name, how string) {
	v.t.Helper()
	d := v.disks[name]
	d.injectError()
	v.checkProgress(fmt.Sprintf("the %s of %s %s", d.kind, name, how))
	v.Node(name).Process().Kill()
	d.remount()
	v.Node(name).Run("")
	v.awaitHealthy(d.kind + " is mounted again")
}

func (v *diskCluster) restart(name string) {
	v.t.Helper()
	v.Node(name).Process().Kill()
	v.Node(name).Run("")
	v.AwaitSettled(3, time.Minute)
}

// fillAllDisks fills every disk, and writes until deposits are refused.
func (v *diskCluster) fillAllDisks() {
	v.t.Helper()
	for _, d := range v.disks {
		d.fillCompletely()
	}
	client := v.Client()
	defer client.CloseIdleConnections()
	person := `{"fields":{"display_name":"` + strings.Repeat("x", 200) + `"}}`
	batch := `{"subjects":[` + strings.Repeat(person+",", 499) + person + `]}`
	const most = 500 // the space that logs have preallocated holds fewer batches
	for taken := 0; ; taken++ {
		a := v.Node("n1").send(client, v.token, "POST", "/v1/subjects/batch", batch)
		if !strings.Contains(string(a.body), `"version"`) {
			v.t.Logf("all disks are full: %d deposits were taken, and then %v", taken, a)
			break
		}
		if taken == most {
			v.t.Fatal("deposits are taken without end, with no room on any disk")
		}
	}
	for _, d := range v.disks {
		d.freeSpace()
	}
	// Nodes exchange their free space once a second, and refuse deposits until then.
	Await(v.t, time.Minute, func() error {
		a := v.Node("n1").send(client, v.token, "POST", "/v1/subjects/batch", batch)
		if taken := strings.Count(string(a.body), `"version"`); taken < 500 {
			return fmt.Errorf("%d of 500 deposits are taken", taken)
		}
		return nil
	})
	v.load.awaitRequests(v.t, v.load.Stats().Requests+200) // a node that leads nothing must also learn of the free space
	v.awaitHealthy("all disks have room again")
}

//go:build linux

package hosts

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// All nodes are killed at once under load, and restart from their disks. After one share, they serve
// every acknowledged subject. CUTS sets the number of rounds.
func TestPowerCutLosesNoSubject(t *testing.T) {
	t.Parallel()
	f, n := startThreeNodes(t, nil)
	cutPowerUnderLoad(t, f, n)
}

// A killed process leaves its writes in the page cache. Here the nodes also lose whatever they have not synced.
func TestPowerCutThatDropsThePageCacheLosesNoSubject(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("xfs_io"); err != nil {
		t.Skip(err)
	}
	f := fleetAsRoot(t, nil)
	disks := []*Disk{f.Node("n1").NewDisk(), f.Node("n2").NewDisk(), f.Node("n3").NewDisk()}
	n := f.BootstrapThree()
	cutPowerUnderLoad(t, f, n, disks...)
}

func cutPowerUnderLoad(t *testing.T, f *Fleet, n *Node, disks ...*Disk) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	token := f.Principal(n, "worker", workerGrant...)
	var back []time.Duration
	for range rounds("CUTS", 2) {
		load := f.StartLoad(token, 4, 5*time.Millisecond, f.Serving)
		if len(disks) > 0 {
			load.awaitRequests(t, 800) // about fifteen of them are erasures
		}
		pause := time.NewTimer(time.Duration(500+rng.IntN(1500)) * time.Millisecond)
		<-pause.C
		back = append(back, f.powerCut(t, disks...))
		tally := load.Stop()
		if tally.Subjects == 0 {
			t.Error("nobody was stored")
		}
		t.Logf("%d requests about %d subjects", tally.Requests, tally.Subjects)
		report(t, "wrong", append(tally.Wrong, load.Verify()...))
	}
	slices.Sort(back)
	t.Logf("%d times all were killed: ready after the last share in %v (median), %v (worst)", len(back), back[len(back)/2], back[len(back)-1])
}

// powerCut kills all nodes at once, drops what the disks have not synced, restarts the nodes, and submits the only
// share. It returns how long they then took to become ready.
func (f *Fleet) powerCut(t *testing.T, disks ...*Disk) time.Duration {
	t.Helper()
	f.write("share", f.Shares[0])
	names := f.Names()
	for _, name := range names {
		f.Node(name).Process().Kill()
	}
	for _, d := range disks {
		d.dropUnsynced()
	}
	for _, name := range names {
		f.Node(name).Start("")
	}
	for _, name := range names {
		f.Node(name).Process().AwaitLine(t, "stage=sealed", defaultTimeout)
	}
	begun := time.Now()
	if out := f.Do(append([]string{"unseal", "--share-file", f.token("share")}, f.Node(names[0]).At("operator")[:2]...)...); !strings.Contains(out, "Unsealed") {
		t.Fatal(out)
	}
	for _, name := range names {
		f.Node(name).Process().AwaitLine(t, readyLine, defaultTimeout)
	}
	took := time.Since(begun)
	f.AwaitSettled(3, time.Minute)
	return took
}

// dropUnsynced shuts the file system down without flushing its data or its journal, and mounts it again.
// xfs_io can do that to ext4 too.
func (d *Disk) dropUnsynced() {
	d.t.Helper()
	const text = "not synced"
	control := filepath.Join(d.folder, "control")
	must(d.t, os.WriteFile(control, []byte(text), 0o600))
	// mountpoint makes sure that the shutdown cannot reach the file system of the machine. rmdir detaches the copies
	// of the mount in the namespaces of other tests.
	const script = `mountpoint "$0" && xfs_io -x -c shutdown "$0" && umount "$0" && rmdir "$0" && mkdir "$0" && mount -o loop "$1" "$0"`
	mustRun(d.t, exec.Command("sh", "-c", script, d.folder, d.image))
	if got, _ := os.ReadFile(control); string(got) == text {
		d.t.Error("a write that was not synced has survived, so the test shows nothing")
	}
	os.Remove(control) // an empty file may have survived
}

//go:build linux

package hosts

import (
	"math/rand/v2"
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
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	token := f.Principal(n, "worker", workerGrant...)
	var back []time.Duration
	for range rounds("CUTS", 2) {
		load := f.StartLoad(token, 4, 5*time.Millisecond, f.Serving)
		pause := time.NewTimer(time.Duration(500+rng.IntN(1500)) * time.Millisecond)
		<-pause.C
		back = append(back, f.powerCut(t))
		tally := load.Stop()
		if tally.Subjects == 0 {
			t.Error("nobody was stored")
		}
		report(t, "wrong", append(tally.Wrong, load.Verify()...))
	}
	slices.Sort(back)
	t.Logf("%d times all were killed: ready after the last share in %v (median), %v (worst)", len(back), back[len(back)/2], back[len(back)-1])
}

// powerCut kills all nodes at once, restarts them, and submits the only share. It returns how long
// they then took to become ready.
func (f *Fleet) powerCut(t *testing.T) time.Duration {
	t.Helper()
	f.write("share", f.Shares[0])
	names := f.Names()
	for _, name := range names {
		f.Node(name).Process().Kill()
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

package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/cluster/internal/replicas"
)

// holders returns the nodes whose files contain the erased subject's value, in plaintext or masked by the tests' seal function.
func (w *recoveryCluster) holders() (nodes []string) {
	value := []byte("<value 1>")
	sealed, _ := seal(nil, 0, 1, value)
	sealed = sealed[len(sealed)-len(value):]
	for name, fsys := range w.cellar.disks {
		if slices.ContainsFunc(fsys.Files(), func(file string) bool {
			return bytes.Contains(fsys.Peek(file), value) || bytes.Contains(fsys.Peek(file), sealed)
		}) {
			nodes = append(nodes, name)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// heldBy checks that exactly those nodes have the value in their files, and that Keepers reports that many.
func (w *recoveryCluster) heldBy(want ...string) {
	w.t.Helper()
	missing, err := w.node("n1").Keepers(0, put(1, 0).Subject)
	if got := w.holders(); !slices.Equal(got, want) || missing != len(want) || err != nil {
		w.t.Fatalf("held by %v, and %d have yet to report (%v); want %v", got, missing, err, want)
	}
}

// forgetTime is half of recovery.forget, and the longest that an idle shard takes for its next
// entry. That fits into the other half of what an operator can set.
const forgetTime = time.Duration(forgetSeconds/2+2*replicas.NoopTicks) * time.Second

func TestWhatWasErasedLeavesTheFiles(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(w *recoveryCluster){
		"by itself":            func(*recoveryCluster) {},
		"with clocks set back": func(w *recoveryCluster) { w.behind.Store(int64(48 * time.Hour)) },
		"of a node that was away": func(w *recoveryCluster) {
			w.kill("n3")
			advance(forgetTime)
			w.heldBy("n3")
			w.start("n3")
		},
		"of a disk that was full": func(w *recoveryCluster) {
			w.cellar.disks["n3"].Before(func(op disktest.Op) error {
				if op.Kind == disktest.Write && strings.Contains(op.Path, ".snap") {
					return syscall.ENOSPC
				}
				return nil
			})
			advance(forgetTime)
			w.heldBy("n3")
			w.cellar.disks["n3"].Before(nil)
		},
		"only when there is a majority": func(w *recoveryCluster) {
			w.kill("n2")
			w.kill("n3")
			advance(forgetTime)
			w.heldBy("n1", "n2", "n3")
			w.startAll("n2", "n3")
		},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "by itself" {
				t.Skip("long: it simulates minutes of three nodes")
			}
			inBubble(t, func(t *testing.T) {
				w := newRecoveryCluster(t, directory.Continuous)
				w.heldBy("n1", "n2", "n3")
				meanwhile(w)
				advance(forgetTime)
				w.heldBy()
				w.cellar.cut(w.testCluster, func(int) int { return 0 })
				w.startAll("n1", "n2", "n3")
				w.heldBy()
				w.check("n2")
			})
		})
	}
}

func TestTheDisksOfDeadNodesCountUntilTheyAreWiped(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.kill("n2")
		w.kill("n3")
		w.recover("n1", without("n2", "n3"))
		advance(forgetTime)
		w.heldBy("n2", "n3")
		n1 := w.node("n1")
		if err := n1.Wiped(t.Context(), "n1"); err == nil {
			t.Error("a node of the cluster counts as wiped")
		}
		for _, name := range n1.Unwiped() {
			w.cellar.disks[name] = disktest.New()
			w.must(n1.Wiped(t.Context(), name))
		}
		w.heldBy()
		if logs, _ := w.cellar.disks["n1"].ReadDir("/directory"); len(logs) != 1 {
			t.Errorf("%d logs of the directory are left, want none set aside", len(logs))
		}
	})
}

func TestADrainedNodeHasNoFilesOfShards(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.start("n4")
		n1 := w.node("n1")
		w.must(n1.Drain(t.Context(), "n3", false, false))
		w.await("it is drained", func() (bool, string) {
			s, err := n1.DrainStatus("n3")
			return s.Done && s.Replicas == 0, fmt.Sprint(s, err)
		})
		w.kill("n3")
		w.must(n1.Remove(t.Context(), "n3", false))
		if logs, _ := w.cellar.disks["n3"].ReadDir("/shards"); len(logs) > 0 || len(n1.Unwiped()) > 0 {
			t.Errorf("%d logs are left; to be wiped: %v", len(logs), n1.Unwiped())
		}
	})
}

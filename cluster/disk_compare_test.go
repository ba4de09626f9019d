package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/test/simnet"
)

// backUp copies the disks of running nodes, once their counters reflect everything that happened before.
func (w *recoveryCluster) backUp(names ...string) map[string]*diskCopy {
	advance(4 * time.Second)
	copies := map[string]*diskCopy{}
	for _, name := range names {
		copies[name] = w.cellar.copyDisk(name)
	}
	return copies
}

// changeSubjects stores and erases people whom no earlier copy knows of.
func (w *recoveryCluster) changeSubjects() {
	w.fill("n1", 5)
	w.erase("n1", 2)
	advance(3 * time.Second)
}

// restore kills nodes and puts the copies in place.
func (w *recoveryCluster) restore(copies map[string]*diskCopy, kill ...string) {
	for _, name := range kill {
		w.kill(name)
	}
	for name, old := range copies {
		w.cellar.putBack(name, old)
	}
}

// wantsStopped waits until the nodes refuse requests and name the old folders, and wants that to last.
func (w *recoveryCluster) wantsStopped(old []string, nodes ...string) {
	w.t.Helper()
	stopped := func() (bool, string) {
		for _, name := range nodes {
			n := w.node(name)
			if found := n.OldFolders(); found == nil || found.Majority || !slices.Equal(found.Nodes, old) || slices.Contains(old, found.Witness) || !n.Stale(n.LeasedView(), 0) {
				return false, fmt.Sprintf("%s reports %+v", name, found)
			}
		}
		return true, ""
	}
	w.await("the nodes stop", stopped)
	advance(5 * time.Second)
	if still, why := stopped(); !still {
		w.t.Fatal(why)
	}
}

// recoverAtWitness recovers the cluster from n1 alone, and checks that all subjects are as n1 knew them.
func (w *recoveryCluster) recoverAtWitness(up <-chan error) {
	w.t.Helper()
	w.kill("n2")
	w.kill("n3")
	w.recover("n1", without("n2", "n3"))
	if up != nil {
		w.must(<-up)
	}
	w.check("n1")
	if found := w.node("n1").OldFolders(); found != nil {
		w.t.Errorf("after the recovery: %+v", found)
	}
}

// countPast commits changes on the running nodes until their counters, terms and logs are ahead of n1's.
func (w *recoveryCluster) countPast(at string) {
	for i := range 12 {
		w.node(at).addDomain(w.t, fmt.Sprintf("domain-%d", i))
		if w.node(at).Directory().Settings.RecoveryMode == directory.Continuous { // else the shard waits for n1
			w.propose(at, subject(uint64(1000+i), "only on the old copies"))
		}
		advance(witnessTime)
	}
}

var twoOld = []string{"n2", "n3"}

func TestTwoOldFoldersDoNotOutvoteTheCurrentOne(t *testing.T) {
	for name, comeBack := range map[string]func(w *recoveryCluster) <-chan error{
		"it starts first": func(w *recoveryCluster) <-chan error {
			up := w.startAlone("n1")
			w.startAlone("n2")
			w.startAlone("n3")
			return up
		},
		"it starts when they serve": func(w *recoveryCluster) <-chan error {
			w.startAll("n2", "n3")
			return w.startAlone("n1")
		},
		"it starts when they have counted past it and restarted": func(w *recoveryCluster) <-chan error {
			w.startAll("n2", "n3")
			w.countPast("n2")
			w.restore(nil, "n2", "n3")
			w.startAll("n2", "n3")
			return w.startAlone("n1")
		},
		"they have removed it": func(w *recoveryCluster) <-chan error {
			w.startAll("n2", "n3")
			w.order("n2", &directory.Command{RemoveNode: &directory.RemoveNode{Name: "n1", Dead: true}})
			return w.startAlone("n1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "it starts when they serve" {
				t.Skip("long: one case is enough for the quick tests")
			}
			inBubble(t, func(t *testing.T) {
				w := newRecoveryCluster(t, directory.Continuous)
				copies := w.backUp(twoOld...)
				w.changeSubjects()
				w.restore(copies, "n1", "n2", "n3")
				up := comeBack(w)
				w.wantsStopped(twoOld, "n1", "n2", "n3")
				w.recoverAtWitness(up)
			})
		})
	}
}

// Without logs on disk, the memory of that node is the only copy.
func TestARunningNodeKeepsItsDataWhenTwoOthersStartFromOldFolders(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestTwoOldFoldersDoNotOutvoteTheCurrentOne")
	}
	inEachMode(t, func(t *testing.T, w *recoveryCluster) {
		copies := w.backUp(twoOld...)
		w.changeSubjects()
		w.cutOff("n1")
		w.restore(copies, "n2", "n3")
		w.startAll("n2", "n3")
		w.countPast("n2")
		w.restore(nil, "n2", "n3")
		w.startAll("n2", "n3")
		for _, other := range twoOld {
			w.net.SetCut("n1", other, simnet.Open)
			w.net.SetCut(other, "n1", simnet.Open)
		}
		w.wantsStopped(twoOld, "n1", "n2", "n3")
		w.recoverAtWitness(nil)
	})
}

func TestTheClusterStopsEvenIfOldFoldersLackOnlyDeposits(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestTwoOldFoldersDoNotOutvoteTheCurrentOne")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		copies := w.backUp(twoOld...)
		w.fill("n1", 5)
		advance(3 * time.Second)
		w.restore(copies, "n1", "n2", "n3")
		w.startAll("n2", "n3")
		up := w.startAlone("n1")
		w.wantsStopped(twoOld, "n1", "n2", "n3")
		w.recoverAtWitness(up)
	})
}

// stopTwo leaves n2 and n3 stopped after they have served. It returns their current disks.
func stopTwo(t *testing.T) (w *recoveryCluster, current map[string]*diskCopy, n1Up <-chan error) {
	w = newRecoveryCluster(t, directory.Continuous)
	copies := w.backUp(twoOld...)
	w.changeSubjects()
	w.restore(nil, "n1", "n2", "n3")
	current = map[string]*diskCopy{"n2": w.cellar.copyDisk("n2"), "n3": w.cellar.copyDisk("n3")}
	w.restore(copies)
	w.startAll("n2", "n3")
	w.countPast("n2")
	n1Up = w.startAlone("n1")
	w.wantsStopped(twoOld, "n1", "n2", "n3")
	return w, current, n1Up
}

func TestNodesOnOldFoldersStayStoppedWithoutTheNewerNodeUntilRecovered(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestTwoOldFoldersDoNotOutvoteTheCurrentOne")
	}
	inBubble(t, func(t *testing.T) {
		w, _, _ := stopTwo(t)
		w.restore(nil, "n1", "n2", "n3")
		up := w.startAlone("n2")
		w.startAlone("n3")
		w.wantsStopped(twoOld, "n2", "n3")

		// Custodians may still choose the old data. The node with the newer data is then superseded.
		w.kill("n3")
		plan := w.recover("n2", without("n1", "n3"))
		if !slices.ContainsFunc(plan.Warnings, func(s string) bool { return strings.Contains(s, "n1 has newer data") }) {
			t.Errorf("the plan warns of %q", plan.Warnings)
		}
		w.must(<-up)
		w.startAlone("n1")
		w.await("n1 gives way", func() (bool, string) { return w.node("n1").Superseded(), "it has not" })
		advance(10 * time.Second)
		w.wants("n2", map[uint64]string{1000: "only on the old copies"})
		if n2 := w.node("n2"); n2.Stale(n2.LeasedView(), 0) {
			t.Errorf("the recovered node has stopped: %+v", n2.OldFolders())
		}
	})
}

func TestTheNodeWithNewerDataRefusesToRecoverFromAnOldFoldersBackup(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestTwoOldFoldersDoNotOutvoteTheCurrentOne")
	}
	inBubble(t, func(t *testing.T) {
		w, _, _ := stopTwo(t)
		w.restore(nil, "n2", "n3")
		w.copyBackup(w.cellar.disks["n2"], "n1")
		order := backup
		order.Gone = twoOld
		w.refuses("n1", order, "the backup is behind")
	})
}

func TestAStoppedClusterResumesOnceAMajorityHasCurrentFolders(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w, current, up := stopTwo(t)
		w.restore(map[string]*diskCopy{"n2": current["n2"]}, "n2")
		w.start("n2") // the directory of n3 knows another n2, and must not count
		w.must(<-up)
		w.await("n3 asks for a restart", func() (bool, string) {
			found := w.node("n3").OldFolders()
			return found != nil && found.Majority, fmt.Sprintf("%+v", found)
		})
		w.kill("n3")
		w.start("n3")
		w.awaitTolerance(1)
		w.check("n3")
	})
}

func TestOneOldFolderIsReplacedAfterAStopOfAllNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		copies := w.backUp("n2")
		w.changeSubjects()
		w.restore(copies, "n1", "n2", "n3")
		ups := []<-chan error{w.startAlone("n1"), w.startAlone("n2")}
		if found := w.node("n1").OldFolders(); found == nil || !found.Majority {
			t.Errorf("n1 reports %+v, want n2 and a majority without it", found)
		}
		w.start("n3")
		for _, up := range ups {
			w.must(<-up)
		}
		w.awaitTolerance(1)
		w.check("n2")
	})
}

// n3's folder is genuine, but n3 was down. Together with an old copy of n2 it forms a majority that lacks writes.
func TestANodeThatFollowsAnOldFolderStops(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestTwoOldFoldersDoNotOutvoteTheCurrentOne")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		copies := w.backUp("n2")
		w.kill("n3")
		w.changeSubjects()
		w.restore(copies, "n1", "n2")
		w.startAll("n2", "n3")
		w.countPast("n3")
		up := w.startAlone("n1")
		w.wantsStopped([]string{"n2"}, "n1", "n2", "n3")
		w.recoverAtWitness(up)
	})
}

// n2 first stops because it follows n3, and learns only later that its own folder is old too.
func TestANodeThatStoppedForAnotherReportsItsOwnOldFolder(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestTwoOldFoldersDoNotOutvoteTheCurrentOne")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		copies := w.backUp(twoOld...)
		w.changeSubjects()
		w.restore(copies, "n1", "n2", "n3")
		w.startAll("n2", "n3")
		w.net.SetCut("n1", "n2", simnet.Swallow)
		w.net.SetCut("n2", "n1", simnet.Swallow)
		up := w.startAlone("n1")
		w.wantsStopped([]string{"n3"}, "n2", "n3")

		w.net.SetCut("n1", "n2", simnet.Open)
		w.net.SetCut("n2", "n1", simnet.Open)
		w.wantsStopped(twoOld, "n1", "n2", "n3")
		for _, name := range twoOld {
			w.kill(name)
			w.startAlone(name)
			w.wantsStopped(twoOld, "n1", "n2", "n3")
		}
		w.recoverAtWitness(up)
	})
}

func TestTheClusterStopsIfThreeOfFiveNodesStartFromOldFolders(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestTwoOldFoldersDoNotOutvoteTheCurrentOne")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.startAll("n4", "n5")
		old := []string{"n2", "n3", "n4"}
		copies := w.backUp(old...)
		w.changeSubjects()
		w.restore(copies, w.names()...)
		w.startAll(old...)
		w.startAlone("n1")
		w.startAlone("n5")
		w.wantsStopped(old, w.names()...)
		for _, name := range []string{"n1", "n5"} {
			if w.node(name).local.RolledBack() {
				t.Errorf("%s takes its current folder for an old one", name)
			}
		}
	})
}

func TestOldLogsOfTheDirectoryAloneElectNobody(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestTwoOldFoldersDoNotOutvoteTheCurrentOne")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		copies := w.backUp(twoOld...)
		w.changeSubjects()
		w.restore(nil, "n1", "n2", "n3")
		up := w.startAlone("n1")
		for name, old := range copies {
			w.cellar.putPartBack(t, name, "/directory/", old)
			w.startAlone(name)
		}
		w.wantsStopped(twoOld, "n1")
		for _, name := range twoOld {
			if n := w.node(name); !n.Stale(n.LeasedView(), 0) {
				t.Errorf("%s serves", name)
			}
		}
		w.recoverAtWitness(up)
	})
}

// The directory has forgotten a removed node's counters, but a node that was down still remembers them.
func TestANodeThatJoinedAnewIsNotTakenForAnOldCopy(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.startAll("n4")
		w.changeSubjects()
		w.kill("n4")
		w.lose("n2")
		w.order("n1", &directory.Command{RemoveNode: &directory.RemoveNode{Name: "n2", Dead: true}})
		w.join("n1", "n2")
		w.start("n4")
		advance(10 * time.Second)
		w.awaitTolerance(1)
		w.check("n2")
	})
}

package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/cluster/internal/local"
)

// fiveNodes is a recoveryCluster whose directory outlasts two of the three nodes that hold the shard.
type fiveNodes struct {
	*recoveryCluster
	holders []string // the shard's leader is the last
	spare   string   // holds no replica of the shard
}

func newFiveNodesOnDisk(t *testing.T) *fiveNodes {
	w := &fiveNodes{recoveryCluster: newRecoveryCluster(t, directory.Continuous)}
	w.start("n4")
	w.start("n5")
	w.awaitDirectoryVoters(5)
	advance(10 * time.Second)
	w.awaitTolerance(1)
	leader := w.node("n1").Leaders()[directory.ShardGroup(0)]
	for _, r := range w.node("n1").Directory().Shards[0].Replicas {
		if r.Node != leader {
			w.holders = append(w.holders, r.Node)
		}
	}
	w.holders = append(w.holders, leader)
	for _, name := range w.names() {
		if !slices.Contains(w.holders, name) {
			w.spare = name
		}
	}
	return w
}

// writeWithoutOne stores people while the first holder is down. Then the other two lose their power, and it returns.
func (w *fiveNodes) writeWithoutOne() (late string, dark []string) {
	late, dark = w.holders[0], w.holders[1:]
	w.kill(late)
	w.fill(w.spare, 5)
	advance(2 * witnessTime)
	for _, name := range dark {
		w.kill(name)
	}
	w.start(late)
	return late, dark
}

func (w *fiveNodes) removeDead(names ...string) {
	for _, name := range names {
		w.order(w.spare, &directory.Command{RemoveNode: &directory.RemoveNode{Name: name, Dead: true}})
		advance(5 * time.Second)
	}
}

// recoverFromTheLateCopy loses five people, whom the logs of the two returned nodes have. These have joined again.
func (w *fiveNodes) recoverFromTheLateCopy() (dark []string) {
	_, dark = w.writeWithoutOne()
	w.removeDead(dark...)
	if f := w.recover(w.spare, without()).Shards[0]; f.Copy.Subjects != 9 {
		w.t.Fatalf("the copy has %d people, want 9 of 14", f.Copy.Subjects)
	}
	w.join(w.spare, dark...)
	w.awaitTolerance(1)
	advance(5 * time.Second)
	return dark
}

// wantSetAside checks that exactly those running nodes have set a log aside, and say so.
func (w *recoveryCluster) wantSetAside(want ...string) {
	w.t.Helper()
	for _, name := range w.names() {
		logs, _ := w.cellar.disks[name].ReadDir("/shards/aside")
		said := w.node(name).SetAsideDir()
		if wanted := slices.Contains(want, name); wanted != (len(logs) > 0) || wanted != (said == "/shards/aside") {
			w.t.Fatalf("%s has set %d logs aside, and names %q; want logs on %v", name, len(logs), said, want)
		}
	}
}

func TestRejoiningKeepsTheLogsThatARecoveryLacks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newFiveNodesOnDisk(t)
		dark := w.recoverFromTheLateCopy()
		w.wantSetAside(dark...)

		at := w.node(w.spare)
		for what, err := range map[string]error{"wiped": at.Wiped(t.Context(), dark[0]), "removed": at.CheckNoKeptLogs(t.Context(), dark[0])} {
			if !errors.Is(err, cloakroom.ErrConflict) || !strings.Contains(err.Error(), "/shards/aside") {
				t.Errorf("the node counts as %s: %v", what, err)
			}
		}

		w.kill(dark[0])
		if !at.MayKeepLogs(dark[0]) || at.MayKeepLogs(w.spare) {
			t.Error("the directory does not tell which node may keep logs")
		}
		w.acceptLoss(w.spare)
		advance(3 * time.Second)
		w.wantSetAside()
		if err := at.Wiped(t.Context(), dark[0]); !errors.Is(err, cloakroom.ErrUnavailable) {
			t.Errorf("a node that is down counts as wiped: %v", err)
		}
		w.start(dark[0])
		advance(3 * time.Second)
		w.wantSetAside()
		for _, name := range dark {
			w.must(at.Wiped(t.Context(), name))
		}
	})
}

// Damaged logs may still hold what the one sound copy lacks.
func TestAMemberKeepsTheLogThatARecoveryDidNotUse(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates minutes of three nodes")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.erase("n1", 2)
		advance(2 * witnessTime)
		for _, name := range w.names() {
			w.kill(name)
		}
		w.damageShard("n2")
		w.damageShard("n3")
		w.startAll("n1", "n2", "n3")
		w.recover("n1", without())
		w.awaitTolerance(1)
		advance(forgetTime)
		w.wantSetAside("n2", "n3") // n1 has given all that it had to the new generation
		w.heldBy("n2", "n3")
		w.acceptLoss("n1")
		advance(3 * time.Second)
		w.wantSetAside()
		w.heldBy()
	})
}

// The damaged log and the backup are of the same replica, and the damaged one is the newer.
func TestADamagedLogOutlastsARecoveryFromItsOwnBackup(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates a minute of three nodes")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		old := w.cellar.copyDisk("n1")
		w.fill("n1", 3)
		w.lose("n2", "n3")
		w.kill("n1")
		w.damageShard("n1")
		w.copyBackup(old.disk, "n1")
		up := w.startAlone("n1")
		w.recover("n1", Recovery{Gone: []string{"n2", "n3"}, Directory: backup.Directory, Shards: backup.Shards})
		w.must(<-up)
		advance(5 * time.Second)
		w.wantSetAside("n1")
	})
}

func (w *recoveryCluster) damageShard(name string) {
	for _, file := range w.cellar.disks[name].Files() {
		if strings.HasPrefix(file, "/shards/") && strings.HasSuffix(file, ".seg") {
			w.cellar.disks[name].Poke(file, 300, []byte("damage"))
		}
	}
}

// The new generation is lost too. A newer log that is left wins over the old ones, and without one they bring everybody back.
func TestASecondRecoveryUsesTheLogsThatWereSetAside(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates minutes of five nodes")
	}
	inBubble(t, func(t *testing.T) {
		w := newFiveNodesOnDisk(t)
		dark := w.recoverFromTheLateCopy()
		w.erase(w.spare, 2)
		loseReplicas := func(keep int) {
			w.awaitTolerance(1)
			advance(10 * time.Second)
			replicas := w.node(w.spare).Directory().Shards[0].Replicas
			names := w.names()
			for _, name := range names {
				w.kill(name)
			}
			for _, r := range replicas[keep:] {
				w.must(w.cellar.disks[r.Node].RemoveAll("/shards/" + r.ID))
			}
			w.startAll(names...)
		}

		loseReplicas(1)
		if f := w.recover(w.spare, without()).Shards[0]; f.Copy.Generation != 2 {
			t.Fatalf("the recovery uses generation %d, want 2", f.Copy.Generation)
		}
		advance(5 * time.Second)
		w.wantSetAside(dark...)

		loseReplicas(0)
		advance(time.Minute)
		if _, err := w.node(w.spare).AcceptLoss(t.Context(), nil, true); !errors.Is(err, cloakroom.ErrState) {
			t.Fatalf("the shard starts empty beside a copy: %v", err)
		}
		w.recover(w.spare, without())
		w.check(w.spare)
	})
}

func TestAKeyRotationWaitsForLogsThatWereSetAsideButNotForRemovedNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates minutes of five nodes")
	}
	inBubble(t, func(t *testing.T) {
		w := newFiveNodesOnDisk(t)
		_, dark := w.writeWithoutOne()
		w.removeDead(dark...)
		w.recover(w.spare, without())
		w.order(w.spare, &directory.Command{StepRotation: &directory.StepRotation{To: directory.Switch, At: w.Now().Unix()}})
		advance(time.Second)
		waitsFor := func(name, want string) {
			t.Helper()
			w.await("the rotation waits for "+want, func() (bool, string) {
				advance(local.TickInterval / 4)
				n := w.node(name)
				reason := fmt.Sprint(n.Epochs().Forget(t.Context(), n.Directory(), 0))
				return strings.Contains(reason, want), reason
			})
		}
		waitsFor(w.spare, "<nil>")
		if got, want := w.node(w.spare).Epochs().RemovedDisks(), slices.Sorted(slices.Values(dark)); !slices.Equal(got, want) {
			t.Errorf("got the removed disks %v, want %v", got, want)
		}
		w.join(w.spare, dark...)
		waitsFor(dark[0], "/shards/aside holds old logs")
		if got := w.node(w.spare).Epochs().RemovedDisks(); len(got) > 0 {
			t.Errorf("got the removed disks %v, although all have joined", got)
		}
		w.acceptLoss(w.spare)
		waitsFor(dark[0], "<nil>")
	})
}

// Removed nodes that join with their folders, before any recovery, bring a stopped shard back with every acknowledged write.
func TestRejoiningBringsAStoppedShardBack(t *testing.T) {
	t.Parallel()
	cases := map[string]func(w *fiveNodes){
		"the first of two": func(w *fiveNodes) {
			_, dark := w.writeWithoutOne()
			w.removeDead(dark...)
			w.join(w.spare, dark[0])
		},
		"the second of two": func(w *fiveNodes) {
			_, dark := w.writeWithoutOne()
			w.removeDead(dark...)
			w.join(w.spare, dark[1])
		},
		"both at once": func(w *fiveNodes) {
			_, dark := w.writeWithoutOne()
			w.removeDead(dark...)
			w.join(w.spare, dark...)
		},
		"one that was removed, while the other is down": func(w *fiveNodes) {
			_, dark := w.writeWithoutOne()
			w.removeDead(dark[0])
			w.join(w.spare, dark[0])
			w.check(w.spare)
			w.removeDead(dark[1])
		},
		"after it was turned away": func(w *fiveNodes) {
			_, dark := w.writeWithoutOne()
			w.removeDead(dark...)
			for range 2 {
				if _, err := w.open(dark[0]); !errors.Is(err, ErrRemoved) {
					w.t.Fatalf("got %v, want ErrRemoved", err)
				}
			}
			w.join(w.spare, dark[0])
		},
		"slowly": func(w *fiveNodes) {
			_, dark := w.writeWithoutOne()
			w.removeDead(dark...)
			w.admit(dark[0])
			advance(time.Minute)
			w.enterAndWait(dark[0], time.Minute)
		},
		"after a new machine has not helped": func(w *fiveNodes) {
			_, dark := w.writeWithoutOne()
			w.removeDead(dark...)
			w.start("n6")
			advance(time.Minute)
			w.join(w.spare, dark[0])
		},
		"after it has joined with an empty folder": func(w *fiveNodes) {
			_, dark := w.writeWithoutOne()
			w.removeDead(dark...)
			w.cellar.putBack(dark[0], &diskCopy{disk: disktest.New(), boot: 1})
			w.join(w.spare, dark[0])
			advance(time.Minute)
			w.join(w.spare, dark[1])
		},
	}
	for _, order := range [][]int{{0, 1}, {1, 0}, {0, 2}, {2, 0}, {1, 2}, {2, 1}, {0, 1, 2}} {
		cases[fmt.Sprint("all three were removed, and ", order, " return")] = func(w *fiveNodes) {
			late, dark := w.writeWithoutOne()
			w.removeDead(dark...)
			advance(10 * time.Second)
			w.kill(late)
			w.removeDead(late)
			for _, i := range order {
				w.join(w.spare, w.holders[i])
				advance(30 * time.Second)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			if testing.Short() {
				t.Skip("long: it simulates minutes of five nodes")
			}
			inBubble(t, func(t *testing.T) {
				w := newFiveNodesOnDisk(t)
				cases[name](w)
				w.check(w.spare)
				w.awaitShardWhole()
				if losses := w.node(w.spare).Losses(); len(losses) > 0 {
					t.Errorf("losses: %+v", losses)
				}
				w.wantSetAside()
			})
		})
	}
}

// A majority that includes an old copy proves nothing, so the shard must wait for the node with the newest log.
func TestRejoiningWithAnOldCopyHidesNoLoss(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates minutes of five nodes")
	}
	inBubble(t, func(t *testing.T) {
		w := newFiveNodesOnDisk(t)
		old := w.cellar.copyDisk(w.holders[1])
		_, dark := w.writeWithoutOne()
		w.removeDead(dark...)
		w.cellar.putBack(dark[0], old)
		w.join(w.spare, dark[0])
		advance(time.Minute)
		if s := w.node(w.spare).Directory().Shards[0]; s.Generation > 1 && s.Loss == nil {
			t.Fatal("the shard has started over from old logs, and reports no loss")
		}
		w.join(w.spare, dark[1])
		w.check(w.spare)
	})
}

// admit lets a removed node join again.
func (w *fiveNodes) admit(name string) {
	was, _ := w.node(w.spare).Directory().Node(name)
	w.invite(w.spare, directory.NodeInfo{Name: name, Address: was.Address, Key: was.Key})
	w.order(w.spare, &directory.Command{AdmitNode: &directory.AdmitNode{Name: name, Key: was.Key, At: w.Now().UnixMilli()}})
}

// enterAndWait starts a node that pauses between its registration and the start of its shards.
func (w *fiveNodes) enterAndWait(name string, pause time.Duration) {
	n, err := w.open(name)
	w.must(err)
	advance(pause)
	w.nodes[name] = n
	w.must(n.Start(w.t.Context()))
}

// awaitShardWhole waits until the shard can lose a node again.
func (w *fiveNodes) awaitShardWhole() {
	w.t.Helper()
	w.await("the shard can lose a node", func() (bool, string) {
		s := w.node(w.spare).Status()
		return s.Shards[0].Tolerates == 1, describe(&s)
	})
	advance(5 * time.Second)
}

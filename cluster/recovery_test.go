package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/cluster/internal/bootstrap"
	"cloakroom/cluster/internal/local"
)

func TestAClusterIsRecoveredFromOneSurvivingNode(t *testing.T) {
	inEachMode(t, func(t *testing.T, w *recoveryCluster) {
		w.refuses("n1", without(), "nothing to recover")
		w.refuses("n1", without("n2"), "n2 is not gone")
		w.lose("n2", "n3")
		lost := time.Now()
		w.refuses("n1", without("n2"), "--gone n3")
		w.refuses("n1", without("n2", "n3", "n9"), "n9 is no other node")
		if w.node("n1").CanServe() {
			t.Error("a node without a shard says that it answers")
		}
		plan := w.recover("n1", without("n2", "n3"))
		if f := plan.Shards[0]; !plan.Alone || f.Had != 9 || f.Copy.Subjects != 9 || lost.Sub(plan.Newest) > local.IdleTimeInterval {
			t.Errorf("the plan: %+v", plan)
		}
		if waited := time.Since(lost); waited < w.node("n1").local.ViewLength() {
			t.Errorf("it went on after %v, within the lease of a node that might be cut off", waited)
		}
		w.check("n1")
		w.join("n1", "n2", "n3")
		w.awaitTolerance(1)
		if losses := w.acceptLoss("n2"); len(losses) != 1 || losses[0].Stopped || len(w.node("n2").Losses()) > 0 {
			t.Errorf("accepted %+v, left %+v", losses, w.node("n2").Losses())
		}
		w.kill("n1")
		w.check("n3")
	})
}

// The directory is intact, and the shard has only one copy left.
func TestAShardGoesOnFromItsLastCopy(t *testing.T) {
	inEachMode(t, func(t *testing.T, w *recoveryCluster) {
		w.twoLoseTheShard("n2", "n3")
		if w.node("n1").Directory().KeepsShardsInMemory() {
			w.awaitOwnRecovery("n2", 2)
			if losses := w.node("n2").Losses(); len(losses) != 1 || losses[0].Had != 9 || losses[0].Kept != 9 || losses[0].From == 0 {
				t.Errorf("losses: %+v", losses)
			}
			w.check("n3")
			w.awaitTolerance(1)
			return
		}
		if losses := w.node("n2").Losses(); len(losses) != 1 || !losses[0].Stopped || losses[0].Had != 9 {
			t.Errorf("losses: %+v", losses)
		}
		if _, err := w.node("n2").AcceptLoss(t.Context(), nil, true); !errors.Is(err, cloakroom.ErrState) || !strings.Contains(err.Error(), "n1 has a copy") {
			t.Fatalf("the last copy is given up: %v", err)
		}
		if plan := w.recover("n2", without()); plan.Alone || plan.Shards[0].Node != "n1" {
			t.Errorf("the plan: %+v", plan)
		}
		w.check("n3")
		w.awaitTolerance(1)
	})
}

func TestRecoveryWaitsUntilTheLastReplicaMissesItsLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.start("n4")
		w.start("n5")
		w.awaitDirectoryVoters(5)
		survivor := w.node("n4").Status().Directory.Leader
		var gone []string
		for _, r := range w.node("n4").Directory().Shards[0].Replicas {
			if r.Node != survivor && len(gone) < 2 {
				gone = append(gone, r.Node)
			}
		}
		w.lose(gone...)
		for _, name := range gone {
			w.order(survivor, &directory.Command{RemoveNode: &directory.RemoveNode{Name: name, Dead: true}})
		}
		plan, err := w.node(survivor).PlanRecovery(t.Context(), without())
		if err != nil || plan.Alone || len(plan.Shards) != 1 {
			t.Fatalf("got %+v and %v, want a plan for the shard", plan, err)
		}
	})
}

// The only voter has promoted a second one, and is lost before the directory learns that.
func TestRecoveryCountsAVoterThatTheDirectoryDoesNotKnow(t *testing.T) {
	inEachMode(t, func(t *testing.T, w *recoveryCluster) {
		w.stopWithTwoVoters()
		w.lose("n1")
		advance(10 * time.Second)
		w.stopAtSecondVoter.Store(false)
		w.recover("n2", without("n1"))
		w.check("n3")
	})
}

// The same, but the unknown voter is the node that is lost.
func TestRecoveryCountsALostVoterThatTheDirectoryDoesNotKnow(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAClusterIsRecoveredFromOneSurvivingNode")
	}
	inEachMode(t, func(t *testing.T, w *recoveryCluster) {
		second := w.stopWithTwoVoters()
		w.lose(second)
		advance(10 * time.Second)
		w.stopAtSecondVoter.Store(false)
		w.recover("n1", without(second))
		w.check("n1")
	})
}

// stopWithTwoVoters gives the shard a voter besides n1, which the directory lists as preparing. It returns that node.
func (w *recoveryCluster) stopWithTwoVoters() (second string) {
	w.lose("n2", "n3")
	w.recover("n1", without("n2", "n3"))
	w.check("n1")
	w.stopAtSecondVoter.Store(true)
	w.join("n1", "n2", "n3")
	w.await("the directory has three voters, and the shard two", func() (bool, string) {
		for _, name := range []string{"n2", "n3"} {
			if m := w.node(name).groups.Group(directory.ShardGroup(0)).Member(); m != nil && m.IsVoter() {
				second = name
			}
		}
		return second != "" && w.node("n2").Directory().Voters(directory.DirectoryGroup) == 3, second
	})
	return second
}

func (w *recoveryCluster) twoLoseTheShard(names ...string) {
	for _, name := range names {
		w.kill(name)
		w.must(w.cellar.disks[name].RemoveAll("/shards"))
	}
	w.startAll(names...)
}

// awaitOwnRecovery waits until the shard has its state in a generation that no operator has begun.
func (w *recoveryCluster) awaitOwnRecovery(at string, generation uint32) {
	w.await("the shard continues by itself", func() (bool, string) {
		s := w.node(at).Directory().Shards[0]
		return s.Generation == generation && s.Seed == nil && w.node(at).CanServe(), fmt.Sprint(s)
	})
}

func TestOnlyAShardInMemoryBeginsAnewByItself(t *testing.T) {
	inEachMode(t, func(t *testing.T, w *recoveryCluster) {
		w.loseShards("n1", "n2", "n3")
		advance(time.Minute)
		n := w.node("n2")
		onDisk := n.Directory().Settings.RecoveryMode == directory.Continuous
		losses := n.Losses()
		if len(losses) != 1 || losses[0].InMemory() == onDisk {
			t.Fatalf("losses: got %+v, want one that has a period only in memory", losses)
		}
		if want := (Loss{Loss: directory.Loss{Had: 9, Until: losses[0].Until}, Stopped: onDisk}); losses[0] != want || n.CanServe() == onDisk {
			t.Fatalf("loss: got %+v, want %+v; it answers: %v", losses[0], want, n.CanServe())
		}
		w.acceptLoss("n2")
		clear(w.living)
		w.fill("n3", 1)
		w.check("n3")
		w.awaitTolerance(1)
	})
}

// A field's ledger row erases the field from an older copy, but not a value that was written after the erasure.
func TestAnErasedFieldStaysOutOfABackup(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		remove := func(serial uint64) {
			c := erasureOf(serial)
			c.Kind = command.Put
			_, at := w.propose("n1", c)
			w.must(w.node("n1").RecordErasure(t.Context(), directory.Erasure{Subject: c.Subject, Fields: []cloakroom.FieldNumber{2}, Generation: at.Generation, Index: at.Index}))
			w.living[serial] = ""
		}
		remove(2)
		w.living[2] = "given again"
		w.propose("n1", subject(2, w.living[2]))
		advance(time.Second)
		old := w.cellar.copyOf(w.node("n2"))
		remove(3)
		w.loseShards("n1", "n2", "n3")
		w.copyBackup(old.disk, "n3")
		w.recover("n3", backup)
		w.check("n1")
	})
}

// The one voter of a shard is on the survivor, so the shard works.
func TestNoBackupReplacesAShardThatWorks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		old := w.cellar.copyOf(w.node("n1"))
		w.fill("n1", 5)
		w.twoLoseTheShard("n2", "n3")
		for _, name := range []string{"n2", "n3"} {
			w.order("n1", &directory.Command{DrainNode: &directory.DrainNode{Name: name}}) // they get no new replica
		}
		w.recover("n1", without())
		w.check("n1")
		w.lose("n2", "n3")
		w.copyBackup(old.disk, "n1")
		if plan := w.recover("n1", Recovery{Gone: []string{"n2", "n3"}, Directory: backup.Directory, Shards: backup.Shards}); len(plan.Shards) > 0 {
			t.Errorf("the plan: %+v", plan.Shards)
		}
		w.check("n1")
	})
}

// All machines are gone, and a new one starts from the older of two backups.
func TestARecoveryFromAnOldFolderSaysWhatItLacks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		older := w.cellar.copyOf(w.node("n1"))
		w.erase("n1", 2)
		advance(time.Second)
		newer := w.cellar.copyOf(w.node("n2"))
		w.lose("n1", "n2", "n3")
		w.must(older.disk.RemoveAll("/shards"))
		w.cellar.putBack("n1", older)
		up := w.startAlone("n1")
		w.recover("n1", without("n2", "n3"))
		w.must(<-up)
		if got := w.node("n1").Unwiped(); len(got) != 3 {
			t.Errorf("disks to wipe: got %v, want the first of n1 too", got)
		}
		w.copyBackup(newer.disk, "n1")
		if said := w.plan("n1", backup).Warnings; len(said) != 1 || !strings.Contains(said[0], "lacks 1 erasures") {
			t.Errorf("warnings: %q", said)
		}
	})
}

func TestADamagedCopyIsNamedAndNotUsed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.lose("n2", "n3")
		w.end("n1", (*Cluster).Close)
		fsys := w.cellar.disks["n1"]
		sound := fsys.Clone()
		for _, name := range fsys.Files() {
			if strings.HasPrefix(name, "/shards/") && strings.HasSuffix(name, ".seg") {
				fsys.Poke(name, 300, []byte("damage"))
			}
		}
		up := w.startAlone("n1")
		if f := w.recover("n1", without("n2", "n3")).Shards[0]; f.Copy.Replica != "" || len(f.Faults) != 1 || !strings.Contains(f.Faults[0], "/shards/") {
			t.Fatalf("found %+v", f)
		}
		w.must(<-up)
		if _, err := w.node("n1").AcceptLoss(t.Context(), nil, true); err == nil || !strings.Contains(err.Error(), "move its folder away") {
			t.Errorf("the damaged copy is given up: %v", err)
		}
		w.copyBackup(sound, "n1")
		w.recover("n1", backup)
		w.check("n1")
	})
}

func TestPartitionedNodesAreSupersededByARecoveryWithoutThem(t *testing.T) {
	inEachMode(t, func(t *testing.T, w *recoveryCluster) {
		w.cutOff("n1")
		w.recover("n1", without("n2", "n3"))
		w.check("n2")
		w.fill("n1", 1)
		w.invite("n1", directory.NodeInfo{Name: "n2", Address: "n4:8202", Key: directory.Digest{2}}) // a new machine takes the name
		w.net.Heal()
		w.await("they give way", func() (bool, string) { return w.node("n2").Superseded() && w.node("n3").Superseded(), "not both" })
		if w.check("n1"); w.node("n1").Removed() {
			t.Error("the newer one gave way")
		}
	})
}

func TestNoRecoveryIfTheOthersComeBackInTime(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAClusterIsRecoveredFromOneSurvivingNode")
	}
	inEachMode(t, func(t *testing.T, w *recoveryCluster) {
		w.cutOff("n1")
		plan := w.plan("n1", without("n2", "n3"))
		w.net.Heal()
		if err := w.node("n1").Recover(t.Context(), plan); !errors.Is(err, cloakroom.ErrState) {
			t.Errorf("got %v", err)
		}
		w.check("n1")
	})
}

func TestExactlyOneOfTwoCompetingRecoveriesIsSuperseded(t *testing.T) {
	inEachMode(t, func(t *testing.T, w *recoveryCluster) {
		w.lose("n3")
		w.cutOff("n1")
		first, second := w.plan("n1", without("n2", "n3")), w.plan("n2", without("n1", "n3"))
		done := make(chan error)
		go func() { done <- w.node("n1").Recover(t.Context(), first) }()
		w.must(errors.Join(w.node("n2").Recover(t.Context(), second), <-done))
		w.check("n1")
		w.check("n2")
		w.copyBackup(w.cellar.copyOf(w.node("n2")).disk, "n1")
		w.refuses("n1", backup, "different recoveries")
		w.net.Heal()
		advance(6 * bootstrap.AnnounceInterval)
		if one, other := w.node("n1").Superseded(), w.node("n2").Superseded(); one == other {
			t.Errorf("gave way: %v and %v", one, other)
		}
	})
}

func TestANodeReturningAfterARecoveryIsRefusedAndKeepsItsFolder(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		replica := w.node("n2").identities()[1]
		w.kill("n2")
		w.kill("n3")
		w.recover("n1", without("n2", "n3"))
		w.erase("n1", 2)
		if _, err := w.open("n2"); !errors.Is(err, ErrSuperseded) {
			t.Errorf("got %v", err)
		}
		if len(replicaFiles(w.cellar.disks["n2"], replica)) == 0 {
			t.Error("it has not kept its folder")
		}
		w.check("n1")
	})
}

// After a power cut at any point of a recovery, the node either starts or can be recovered again.
func TestAfterAPowerCutDuringRecoveryANodeStartsOrCanBeRecoveredAgain(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAClusterIsRecoveredFromOneSurvivingNode")
	}
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, directory.Continuous)
		w.lose("n2", "n3")
		plan := w.plan("n1", without("n2", "n3"))
		advance(w.node("n1").LeasesLeft(plan))
		fsys := w.cellar.disks["n1"]
		from := len(fsys.Ops())
		w.must(w.node("n1").Recover(t.Context(), plan))
		w.check("n1")
		advance(2 * time.Second)
		left := w.cellar.copyOf(w.node("n1"))
		w.kill("n1")
		for at := from; at < len(fsys.Ops()); at += int(simNumber(t, "SIM_STRIDE", 5)) {
			t.Logf("cut at step %d, which is the seed", at)
			left.disk = fsys.Crash(at, disktest.Some(rand.New(rand.NewPCG(uint64(at), 0)).IntN))
			w.cellar.putBack("n1", left)
			up := w.startAlone("n1")
			if w.node("n1").Directory().Lineage.Serial == 0 {
				w.recover("n1", without("n2", "n3"))
			}
			w.must(<-up)
			w.check("n1")
			w.kill("n1")
		}
	})
}

// Each seed has five losses of any kind, one after the other.
func TestAClusterRecoversFromRandomSequencesOfLosses(t *testing.T) {
	if testing.Short() {
		t.Skip("long: combines the losses of the other tests")
	}
	t.Parallel()
	seeds := simNumber(t, "SIM_SEEDS", 4)
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				onDisk, mode := seed%4 > 0, "none"
				if onDisk {
					mode = directory.Continuous
				}
				w, rng := newRecoveryCluster(t, mode), rand.New(rand.NewPCG(seed, 0))
				for range 5 {
					w.randomLoss(rng, onDisk)
				}
			})
		})
	}
}

func (w *recoveryCluster) randomLoss(rng *rand.Rand, onDisk bool) {
	names := []string{"n1", "n2", "n3"}
	rng.Shuffle(3, func(i, j int) { names[i], names[j] = names[j], names[i] })
	at, others := names[0], names[1:]
	w.fill(at, 4)
	advance(time.Second)
	old, copied := w.cellar.copyOf(w.node(names[rng.IntN(3)])), w.serial
	w.fill(others[0], 4)
	for range 3 {
		w.erase(others[1], slices.Sorted(maps.Keys(w.living))[rng.IntN(len(w.living))])
	}
	advance(2 * witnessTime)
	had, kind := len(w.living), rng.IntN(3)
	if onDisk {
		kind = rng.IntN(6)
	}
	w.t.Logf("loss of kind %d, at %s", kind, at)
	switch kind {
	case 0: // one survivor
		w.lose(others...)
		w.recover(at, without(others...))
	case 1:
		generation := w.node(at).Directory().Shards[0].Generation
		w.twoLoseTheShard(others...)
		if onDisk {
			w.recover(others[0], without())
		} else {
			w.awaitOwnRecovery(others[0], generation+1)
		}
	case 2: // no copy
		w.loseShards(names...)
		clear(w.living)
	case 3: // one survivor that was stopped, and a backup that is older than it
		w.lose(others...)
		w.kill(at)
		w.copyBackup(old.disk, at)
		up := w.startAlone(at)
		w.recover(at, Recovery{Gone: others, Directory: backup.Directory, Shards: backup.Shards})
		w.must(<-up)
	case 4, 5: // nothing but the backup, beside a whole directory or one copy of it
		w.loseShards(names...)
		w.copyBackup(old.disk, at)
		order := backup
		if kind == 5 {
			w.lose(others...)
			order.Gone = others
		}
		w.recover(at, order)
		maps.DeleteFunc(w.living, func(serial uint64, _ string) bool { return serial > copied })
	}
	advance(3 * time.Second)
	kept := len(w.living)
	if losses := w.acceptLoss(at); len(losses) != 1 || losses[0].Had != had || losses[0].Kept != kept {
		w.t.Fatalf("the operator is told %+v, want %d of %d kept", losses, kept, had)
	}
	w.check(at)
	if len(w.names()) == 1 {
		w.join(at, others...)
	}
	w.awaitTolerance(1)
	w.check(others[0])
}

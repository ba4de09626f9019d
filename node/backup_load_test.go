package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

// memoryCluster keeps its people only in memory. n1 loads them from disk.
type memoryCluster struct {
	*testCluster
	disk   *backupDisk
	people []string
}

// newMemoryCluster returns a cluster with a backup of all its people.
func newMemoryCluster(t *testing.T, nodes, shards int) *memoryCluster {
	t.Helper()
	disk := new(backupDisk)
	s := &memoryCluster{disk: disk, testCluster: newCluster(t, options{nodes: nodes, shards: shards, disk: "none", config: disk.loadAt("n1")})}
	s.add(s.testNode, 3*shards)
	s.save()
	return s
}

func (s *memoryCluster) add(at *testNode, count int) {
	for range count {
		s.people = append(s.people, at.deposit(withName("Ada")).ID)
	}
}

// save returns when every node knows that the loader has found a new backup.
func (s *memoryCluster) save() {
	s.t.Helper()
	s.disk.save(s.testNode)
	for _, h := range s.nodes {
		await(s.t, "the loader has found the backup", func() bool {
			l := h.node.DirectoryView().Loader
			return l != nil && l.Backup != nil && l.Backup.Hash == s.node.DirectoryView().Backup.Hash
		})
	}
}

func (s *memoryCluster) wantPeople(at *testNode, want int) {
	s.t.Helper()
	await(s.t, fmt.Sprint(want, " people have names"), func() bool {
		a := at.call("POST", "/v1/resolve", resolveBody(`"display_name"`, s.people...))
		return strings.Count(string(a.body), "Ada") == want
	})
}

// stop stops a node in order, and returns the error with which it exits, and how long it has waited.
func (s *memoryCluster) stop(name string) (time.Duration, error) {
	h, began := s.nodes[name], time.Now()
	err := h.prepareStop(nil)
	h.close()
	delete(s.nodes, name)
	return time.Since(began), err
}

func (s *memoryCluster) mustStop(names ...string) {
	s.t.Helper()
	for _, name := range names {
		_, err := s.stop(name)
		s.must(err)
	}
}

func (s *testCluster) pause(d time.Duration) { s.must(wait.For(s.t.Context(), d)) }

func (h *testNode) acceptLoss() error {
	_, err := h.node.Operators().AcceptLoss(h.t.Context(), "operator", nil, true)
	return err
}

func TestMemoryOnlyNodesComeBackFromTheirBackupWithLaterErasures(t *testing.T) {
	sizes := []int{1, 2, 3, 5}
	if testing.Short() {
		sizes = []int{3}
	}
	for _, nodes := range sizes {
		runBubble(t, fmt.Sprint(nodes), func(t *testing.T) {
			s := newMemoryCluster(t, nodes, 2)
			backedUp := s.node.DirectoryView().Backup.At
			erased := deposited{ID: s.people[0]}
			s.callSubject("DELETE", erased, "", "").want(t, 200, "")
			s.deposit(withName("Grace"))
			s.powerCut(fmt.Sprint("n", nodes), func() error { return wait.For(t.Context(), time.Hour) })
			s.wantPeople(s.nodes[fmt.Sprint("n", nodes)], len(s.people)-1)
			for _, shard := range s.node.DirectoryView().Shards {
				if l := shard.Loss; l == nil || l.From != backedUp || l.Until < backedUp+time.Hour.Milliseconds() {
					t.Errorf("shard %d: got the loss %+v, want one from %d", shard.ID, l, backedUp)
				}
			}
			retryCommand(t, s.acceptLoss)
			s.callSubject("PUT", erased, "", withName("Ada")).want(t, 409, "erased")
			if s.disk.expired == 0 {
				t.Error("the backups from before the load never expire")
			}
		})
	}
}

func TestLostShardsWaitForTheirBackupsAndForAnotherLoader(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it waits out the leases of three nodes twice")
	}
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 3, 1)
		s.reportStore(s.disk.backups[0], false)
		wantWaiting := func(h *testNode, advice string) {
			t.Helper()
			s.pause(40 * time.Second) // longer than any lease
			if err := h.acceptLoss(); !errors.Is(err, cloakroom.ErrState) || !strings.Contains(err.Error(), advice) {
				t.Fatalf("accept-loss: got %v, want a refusal with %q", err, advice)
			}
		}
		s.disk.setAway(true)
		s.powerCut("n2")
		wantWaiting(s.nodes["n2"], "until n1 has loaded it")
		if l := s.node.DirectoryView().Loader; !strings.Contains(l.Failure, errDiskAway.Error()) {
			t.Errorf("got %+v, want the failure", l)
		}

		s.kill("n1")
		retryCommand(t, func() error { return s.nodes["n2"].node.RemoveDead(t.Context(), "n1") })
		wantWaiting(s.nodes["n2"], "recovery.backups of another node")
		s.disk.setAway(false)
		s.wantPeople(s.restart(s.nodes["n2"], s.disk.loadAt("n2")), len(s.people))
	})
}

func TestSeveralNodesLoadNoOldCopyOfTheirBackupsUnlessTold(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restarts three nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 3, 1)
		s.add(s.testNode, 2)
		s.save()
		s.powerCut("n1", func() error {
			s.disk.backups = s.disk.backups[:1]
			return nil
		})
		s.pause(30 * time.Second)
		if l := s.node.DirectoryView().Loader; !strings.Contains(l.Failure, "cloakroom backup forget /backups/") {
			t.Fatalf("got %+v, want a failure with the way on", l)
		}
		s.must(s.node.Backups().ReportStore(t.Context(), sysapi.BackupStore{Name: "/backups/"}))
		s.wantPeople(s.testNode, len(s.people)-2)
	})
}

func TestNewKeysLeaveAMemoryOnlyNodeABackupThatItCanLoad(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 1, 1)
		s.add(s.testNode, 1)
		s.save()
		s.kill("n1")
		stopped := make(chan []byte, 1)
		s.reconfigure("n1", func(cfg *node.Config) { cfg.Restart = func(order []byte) { stopped <- order } })
		s.startSealed()
		identity := must[*age.X25519Identity](t)(age.GenerateX25519Identity())
		plan := func(from saved) (string, sysapi.RecoveryProgress) {
			path := filepath.Join(t.TempDir(), "from.tar")
			s.must(os.WriteFile(path, from.data, 0o600))
			return s.planRecovery(sysapi.RecoveryOrder{From: path, NewKeys: &sysapi.Recipients{Custodians: []string{identity.Recipient().String()}}})
		}
		if _, p := plan(s.disk.backups[0]); !strings.Contains(p.Error, "is newer than") {
			t.Fatalf("new keys from an older backup: got %+v", p)
		}
		ticket, p := plan(s.disk.backups[1])
		must[sysapi.RecoveryProgress](t)(s.node.Operators().FollowRecovery(ticket, true))
		<-stopped
		at := slices.IndexFunc(p.Plan.NewKeys.Files, func(f sysapi.Delivery) bool { return f.Name == "custodian-1.share.age" })
		share := must[[]byte](t)(io.ReadAll(must[io.Reader](t)(age.Decrypt(bytes.NewReader(p.Plan.NewKeys.Files[at].Data), identity))))
		for range 2 {
			s.kill("n1")
			s.startSealed()
			_, err := s.node.Membership().Unseal(t.Context(), share)
			s.must(err)
			s.waitReady()
			if s.node.DirectoryView().Backup == nil {
				t.Fatal("the rotation need not keep the key of the only backup")
			}
			s.pause(time.Minute) // for that rotation
			s.must(s.prepareStop(nil))
		}
		if got := s.node.Subjects(); got != len(s.people) {
			t.Errorf("got %d people, want %d", got, len(s.people))
		}
	})
}

func TestLostShardsRestartEmptyOnceTheLoaderStartsWithoutItsSetting(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restarts three nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 3, 1)
		s.reconfigure("n1", withoutBackups)
		s.powerCut("n1")
		view := s.node.DirectoryView()
		if l := view.Shards[0].Loss; view.Loader != nil || l == nil || l.Kept != 0 || l.From != 0 {
			t.Errorf("got the loader %+v and the loss %+v, want none and everything", view.Loader, l)
		}
	})
}

func TestTheLoaderLoadsOneLostShardWhileItRuns(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restarts three of four nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 4, 4)
		await(t, "n1 lacks one shard", func() bool {
			view := s.node.DirectoryView()
			held := slices.DeleteFunc(slices.Clone(view.Shards), func(shard directory.ShardInfo) bool {
				return !view.Lists(directory.ShardGroup(shard.ID), "n1")
			})
			return len(held) == 3 && settled(s.list()) && !s.clusterHealth().Checkup.Rebalancing
		})
		s.kill("n2", "n3", "n4")
		for _, name := range []string{"n2", "n3", "n4"} {
			s.start(name)
		}
		await(t, "n1 has loaded a shard", func() bool {
			began, _ := s.node.LoadedBackup()
			return !began.IsZero() && s.node.DirectoryView().Restarts() > 0
		})
		s.pause(10 * time.Second)
		restarts := s.node.DirectoryView().Restarts()
		if copies := strings.Count(s.logs.String(), "continues from the newest one"); restarts != 4 || copies != 3 {
			t.Errorf("%d shards have restarted, %d of them from a copy, but n1 has copies of all but one", restarts, copies)
		}
	})
}

func TestAStopWaitsForABackupOnlyIfItTakesAMajority(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it stops and starts up to five nodes")
	}
	for _, nodes := range []int{3, 5} {
		runBubble(t, fmt.Sprint(nodes), func(t *testing.T) {
			s := newMemoryCluster(t, nodes, 3)
			stopJob := s.disk.runJob(t, s.testNode)
			s.add(s.testNode, 9)
			if waited, err := s.stop(fmt.Sprint("n", nodes)); err != nil || waited > time.Second {
				t.Errorf("the first stop: got %v after %v", err, waited)
			}
			for i := nodes - 1; i > 1; i-- {
				s.mustStop(fmt.Sprint("n", i))
			}
			stopJob()
			s.mustStop("n1")
			s.powerCut("n1")
			s.wantPeople(s.testNode, len(s.people))
		})
	}
}

func TestNodesThatStopTogetherWaitForABackup(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it stops and starts three nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 3, 1)
		stopJob := s.disk.runJob(t, s.testNode)
		s.add(s.testNode, 3)
		var all sync.WaitGroup
		for name, h := range s.nodes {
			all.Go(func() {
				if err := h.prepareStop(nil); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				if name == "n1" {
					stopJob()
				}
				h.close()
			})
		}
		all.Wait()
		s.powerCut("n1")
		s.wantPeople(s.testNode, len(s.people))
	})
}

func TestOnlyTheStopOfTheLastCopyReportsUnsavedWrites(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a stop waits for its whole time")
	}
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 3, 1)
		s.add(s.testNode, 1)
		takeBackup(t, s.node, full) // to another place
		s.mustStop("n3")
		if waited, err := s.stop("n2"); err != nil || waited < 50*time.Second {
			t.Errorf("n2: got %v after %v, want no error after its whole time", err, waited)
		}
		if waited, err := s.stop("n1"); !errors.Is(err, node.ErrUnsavedWrites) || waited > 15*time.Second {
			t.Errorf("n1: got %v after %v, want a loss, and no wait for a backup that cannot be taken", err, waited)
		}
	})
}

func TestALoneStartThatTookNoWriteIsNoCrash(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 1, 2)
		s.callSubject("DELETE", deposited{ID: s.people[0]}, "", "").want(t, 200, "")
		s.save()
		s.mustStop("n1")

		s.startSealed().crash()
		s.disk.setAway(true)
		wantError(t, s.giveShares(s.startSealed()).waitFailed(), errDiskAway.Error())
		s.disk.setAway(false)
		s.close()
		ctx, cancel := context.WithCancel(t.Context())
		interrupted := openNode(t, with(s.configs["n1"], s.disk.afterLoad(cancel)))
		ended := make(chan error)
		go func() { ended <- interrupted.node.Run(ctx) }()
		s.unseal(interrupted)
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Fatalf("the interrupted start: %v", err)
		}
		interrupted.crash()
		clear(s.nodes)

		for range 2 { // no job saves the loaded shards again
			s.powerCut("n1")
			if len(s.node.Losses()) > 0 {
				t.Fatal("the start reports a loss")
			}
			s.pause(5 * time.Second) // the leaders set their shards' level and time
			s.mustStop("n1")
		}
		s.powerCut("n1")
		s.powerCut("n1")
		if len(s.node.Losses()) == 0 {
			t.Error("the crash of a ready node is no loss")
		}
	})
}

func TestARotationKeepsTheKeyOfTheBackupThatWouldBeLoaded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 1, 1)
		rotate(t, s.node)
		await(t, "the rotation waits for a backup", func() bool { return s.node.DirectoryView().AwaitsBackup() })
		takeBackup(t, s.node, full) // to another place
		s.pause(time.Minute)
		s.powerCut("n1")
		s.wantPeople(s.testNode, len(s.people))
		await(t, "the rotation ends", func() bool {
			s.save()
			s.pause(time.Second)
			return s.node.Keys().Status().Phase == sysapi.PhaseIdle
		})
		s.powerCut("n1")
		s.wantPeople(s.testNode, len(s.people))
	})
}

func TestARestoredClusterLoadsItsBackupsAndAcceptsOnlyTheLossOfItsRestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 1, 2)
		s.kill("n1")
		s.testCluster = s.restore(s.disk.backups[0])
		if l := s.node.DirectoryView().Loader; l != nil {
			t.Errorf("the restored cluster waits for %+v", l)
		}
		s.reconfigure("new1", s.disk.loadAt("new1"))
		s.powerCut("new1")
		if view := s.node.DirectoryView(); view.Restoring() || len(s.node.LossesOfRestore()) > 0 {
			t.Errorf("the crash counts as a part of the restore: %+v", view.Shards)
		}
		s.accept()
		s.wantPeople(s.testNode, len(s.people))
	})
}

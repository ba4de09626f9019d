package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// mountAt makes a node load from d.
func (d *backupDisk) mountAt(cfg *node.Config) { d.loadAt(cfg.Name)(cfg) }

// newLoadingCluster returns memory-only nodes with one person, who is in a backup that n1 would load.
func newLoadingCluster(t *testing.T, nodes int) (*testCluster, *backupDisk) {
	d := new(backupDisk)
	s := newCluster(t, options{nodes: nodes, disk: "none", shards: 2, config: func(cfg *node.Config) {
		if cfg.Name == "n1" {
			d.mountAt(cfg)
		}
	}})
	s.deposit(ada)
	d.save(s.testNode)
	s.reportStore(d.backups[len(d.backups)-1], false)
	for _, h := range s.nodes {
		await(t, "the loader has found the backup", func() bool {
			l := h.node.DirectoryView().Loader
			return l != nil && l.Backup != nil
		})
	}
	return s, d
}

// cutPowerAndStart kills all nodes, starts the named ones, and returns the first of them when it is ready.
func (s *testCluster) cutPowerAndStart(names ...string) *testNode {
	s.kill("n1", "n2", "n3")
	for _, name := range names {
		s.start(name)
	}
	h := s.unseal(s.nodes[names[0]])
	h.waitReady()
	return h
}

// wantWaiting fails if health advises anything that overlooks the backup.
func (h *testNode) wantWaiting() {
	h.t.Helper()
	c := h.clusterHealth()
	c.Refusal = "unavailable" // the answer of /readyz
	said := fmt.Sprint(c.Judge().Problems)
	if !strings.Contains(said, "must be loaded from the backups in /backups") || strings.Contains(said, "accept-loss") || strings.Contains(said, "cloakroom recover") {
		h.t.Errorf("got %s", said)
	}
}

// awaitKept waits until every shard serves again, and fails unless they have kept so many people.
func (h *testNode) awaitKept(people int) {
	h.t.Helper()
	var sum sysapi.LossSummary
	awaitSlowly(h.t, "every shard serves, with a loss", func() bool {
		sum = sysapi.SummarizeLosses(h.node.Losses())
		return sum.Shards == 2
	})
	c := h.clusterHealth()
	if said := fmt.Sprint(c.Judge().Problems); sum.Kept != people || !sum.HasPeriod() || !strings.Contains(said, sum.Period()) {
		h.t.Errorf("got %+v and %s, want %d people", sum, said, people)
	}
}

func (h *testNode) removeDead(name string) {
	awaitSlowly(h.t, name+" is removed", func() bool { return h.node.Operators().Remove(h.t.Context(), "operator", name, true) == nil })
}

func TestAdviceOnShardsThatWaitForAnotherNode(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it waits out the start of shards without a majority")
	}
	bubble(t, func(t *testing.T) {
		s, _ := newLoadingCluster(t, 3)
		n1 := s.cutPowerAndStart("n1", "n2")
		follow(t, n1.node, "which gives up the writes that only its memory has", func() {
			n1.wantWaiting()
			n1.removeDead("n3")
		})
		n1.awaitKept(1)

		const line = "may have lost subjects"
		n1.waitLog(line)
		if log := n1.logs.String(); strings.Count(log, line) != 1 || strings.Count(log, "without a majority") != 1 || !strings.Contains(log, "audit query") {
			t.Errorf("want one line for all shards, with the command for the audit log:\n%s", log)
		}
		follow(t, n1.node, "repeat those writes if you can", func() {
			_, err := n1.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
			s.must(err)
		})
	})
}

func TestAdviceOnShardsThatWaitForTheLoader(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it waits out the start of shards without a majority")
	}
	bubble(t, func(t *testing.T) {
		s, d := newLoadingCluster(t, 3)
		n2 := s.cutPowerAndStart("n2", "n3")
		follow(t, n2.node, "and unseal it if it asks", func() {
			n2.wantWaiting()
			d.setAway(true)
			s.start("n1")
		})
		follow(t, n2.node, "tries again by itself; only if the backups are lost", func() {
			n2.wantWaiting()
			s.waitReady()
			if p := s.recover(""); p.Plan == nil || !strings.Contains(strings.Join(p.Plan.Warnings, " "), "waits until n1 has loaded it") {
				t.Errorf("a recovery does not mention the backups: %+v", p)
			}
			d.setAway(false)
		})
		n2.awaitKept(1)
	})
}

func TestAdviceOnBackupsThatAreLostForGood(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restarts three nodes twice")
	}
	bubble(t, func(t *testing.T) {
		s, d := newLoadingCluster(t, 3)
		d.setAway(true)
		n2 := s.cutPowerAndStart("n2", "n1", "n3")
		follow(t, n2.node, "restart it without recovery.backups", func() {
			s.restart(s.nodes["n1"], func(cfg *node.Config) { cfg.FindBackup, cfg.BackupFolder = nil, "" })
		})
		n2.awaitKept(0)
	})
}

func TestAdviceOnBackupsThatAreLostWithTheirLoader(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it waits out the start of shards without a majority")
	}
	bubble(t, func(t *testing.T) {
		s, _ := newLoadingCluster(t, 3)
		n2 := s.cutPowerAndStart("n2", "n3")
		n2.removeDead("n1")
		follow(t, n2.node, "for each of their folders", func() {
			n2.wantWaiting()
			s.must(n2.node.Backups().ReportStore(t.Context(), sysapi.BackupStore{Name: "/backups/"}))
		})
		n2.awaitKept(0)
	})
}

func TestAdviceOnALoaderThatIsRemovedWhileTheClusterServes(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it replaces one of four nodes")
	}
	bubble(t, func(t *testing.T) {
		s, d := newLoadingCluster(t, 4)
		n2 := s.nodes["n2"]
		s.kill("n1")
		n2.removeDead("n1")
		follow(t, n2.node, "before all nodes stop, ", func() {
			s.waitSettled()
			s.restart(s.nodes["n3"], d.mountAt).waitReady()
		})
	})
}

func TestAdviceOnShardsThatWaitForARemovedLoader(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restarts three nodes twice")
	}
	bubble(t, func(t *testing.T) {
		s, d := newLoadingCluster(t, 3)
		n2 := s.cutPowerAndStart("n2", "n3")
		n2.removeDead("n1")
		follow(t, n2.node, "give another node the backups or a copy", func() { s.restart(s.nodes["n3"], d.mountAt).waitReady() })
		n2.awaitKept(1)
	})
}

func TestAdviceOnALoaderThatIsGoneForGood(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it restarts three nodes twice")
	}
	bubble(t, func(t *testing.T) {
		s, d := newLoadingCluster(t, 3)
		n2 := s.cutPowerAndStart("n2", "n3")
		if c := n2.clusterHealth(); !strings.Contains(c.LoaderWarning("n1"), "/backups") || c.LoaderWarning("n2") != "" {
			t.Errorf("only the removal of n1 needs a warning, got %q", c.LoaderWarning("n1"))
		}
		follow(t, n2.node, "if its machine is gone for good", func() {
			s.restart(s.nodes["n3"], d.mountAt).waitReady()
			n2.removeDead("n1")
		})
		n2.awaitKept(1)
	})
}

func TestAdviceOnBackupsThatAServingClusterCouldNotLoad(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, d := newLoadingCluster(t, 1)
		d.setAway(true)
		takeBackup(t, s.node, full)
		follow(t, s.node, "mount that folder or remove the cause, and save a backup there", func() {
			d.setAway(false)
			d.save(s.testNode)
		})

		s.deposit(withName("Grace"))
		takeBackup(t, s.node, full) // to another folder
		follow(t, s.node, "save one where that node looks", func() { d.save(s.testNode) })

		rotate(t, s.node)
		awaitSlowly(t, "the rotation names the folder", func() bool { return waitsFor(t, s.node, "forget", "`cloakroom backup save` into /backups") })
		d.save(s.testNode)
		s.awaitEpoch(2)

		s.must(s.node.Backups().ReportStore(t.Context(), sysapi.BackupStore{ID: "a", Name: "/backups/", Failure: "no room"}))
		saysToDelete := func(w sysapi.Warning) bool { return strings.Contains(w.Action, "delete its backups") }
		if warnings := s.clusterHealth().Nodes[0].Warnings; slices.ContainsFunc(warnings, saysToDelete) {
			t.Errorf("about the folder that the node loads, got %v", warnings)
		}
		s.must(s.node.Backups().ReportStore(t.Context(), sysapi.BackupStore{ID: "b", Name: "/other/", Failure: "no room"}))
		isCautious := func(w sysapi.Warning) bool {
			return strings.Contains(w.Action, "backup forget") && strings.Contains(w.Action, "their only copy")
		}
		if warnings := s.clusterHealth().Nodes[0].Warnings; !slices.ContainsFunc(warnings, isCautious) {
			t.Errorf("got %v", warnings)
		}
	})
}

func TestAdviceOnARestoredClusterWithoutALoader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, d := newLoadingCluster(t, 1)
		s.kill("n1")
		r := s.restore(d.backups[len(d.backups)-1]).accept()
		followStanding(t, r.node, "name their folder in recovery.backups of one node", func() {
			d.save(r.testNode)
			r.unseal(r.restart(r.testNode, d.mountAt)).waitReady()
		})
		if c := r.clusterHealth(); c.Subjects != 1 || advises(t, r.node, "name their folder") {
			t.Errorf("got %d people and %v", c.Subjects, c.Judge())
		}
	})
}

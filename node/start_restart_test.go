package node_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/node/folder"
)

// wantPrincipals checks that a node knows the principals that init made.
func (s *testCluster) wantPrincipals(i *testNode) {
	s.t.Helper()
	for _, token := range s.made.Tokens {
		if c, err := i.node.APICallers().Authenticate([]byte(secretText(token.Token)), ""); err != nil || c.Principal != token.Principal {
			s.t.Errorf("%s: token of %s: %v, %v", i.node.Name(), token.Principal, c, err)
		}
	}
}

// After the whole cluster has stopped, one share at one node brings back all nodes, and the shards too
// if they are on disk.
func TestUnsealingOneNodeUnsealsAllAfterAFullClusterStop(t *testing.T) {
	t.Parallel()
	for mode, begunAnew := range map[string]int{"continuous": 0, "none": 2} {
		runBubble(t, mode, func(t *testing.T) { allNodesComeBack(t, mode, begunAnew) })
	}
}

func allNodesComeBack(t *testing.T, mode string, begunAnew int) {
	s := newCluster(t, options{nodes: 3, shards: 2, disk: mode})
	s.kill("n1", "n2", "n3")
	for _, name := range []string{"n3", "n2", "n1"} {
		s.start(name)
	}
	for _, i := range s.nodes {
		i.waitStage(node.Sealed)
		if _, err := i.node.APICallers().Authenticate([]byte(secretText(s.made.Tokens[0].Token)), ""); !errors.Is(err, cloakroom.ErrSealed) {
			t.Errorf("a sealed node answers a caller: %v", err)
		}
	}
	s.unseal(s.nodes["n2"])
	s.waitAllReady()
	s.waitSettled()
	for _, i := range s.nodes {
		s.wantPrincipals(i)
	}
	refounded := 0
	for _, i := range s.nodes {
		refounded += strings.Count(i.node.AuditLines(), `"action":"shard-refound"`)
	}
	if refounded != begunAnew {
		t.Errorf("%d entries of shards that began anew, want %d", refounded, begunAnew)
	}
}

// One of three nodes restarts without help, and keeps its replicas.
func TestARestartedNodeRejoinsWithoutSharesAndKeepsItsReplicas(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		before := s.nodes["n1"].node.DirectoryView().Directory.Replicas
		for _, name := range []string{"n2", "n1"} {
			s.kill(name)
			s.start(name).waitReady()
			s.waitSettled()
			s.wantPrincipals(s.nodes[name])
		}
		after := s.nodes["n1"].node.DirectoryView()
		if len(after.Directory.Replicas) != len(before) {
			t.Errorf("the directory has %+v, had %+v", after.Directory.Replicas, before)
		}
		for _, shard := range after.Shards {
			if shard.Generation != 1 {
				t.Errorf("shard %d began anew", shard.ID)
			}
		}
	})
}

// A node was down while another joined, so it does not know the new node. After a stop of the whole
// cluster, it is unsealed first. It must not reject the new node as removed.
func TestANodeWithStaleMembershipDoesNotRejectANewerNodeAsRemoved(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestUnsealingOneNodeUnsealsAllAfterAFullClusterStop")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		s.kill("n3")
		s.join("n4").waitReady()
		s.kill("n1", "n2", "n4")
		s.unseal(s.start("n3"))
		n4 := s.start("n4", func(cfg *node.Config) { cfg.JoinToken = nil })
		n4.waitLog(" says: ")
		for _, name := range []string{"n1", "n2"} {
			s.start(name)
		}
		s.waitAllReady()
		s.waitSettled()
	})
}

// rollBackFolder resets the folder of a stopped node to its state before the node's latest start.
func (s *testCluster) rollBackFolder(name string) {
	s.t.Helper()
	folder := s.configs[name].Folder
	old := filepath.Join(s.t.TempDir(), "old")
	if err := os.CopyFS(old, os.DirFS(folder)); err != nil {
		s.t.Fatal(err)
	}
	s.start(name).waitReady()
	s.waitSettled()
	s.kill(name)
	if err := errors.Join(os.RemoveAll(folder), os.Rename(old, folder)); err != nil {
		s.t.Fatal(err)
	}
}

// A restored or copied folder is detected, however often a supervisor restarts the node. If no other
// copy exists, the node can join again with it.
func TestAnOldCopyOfAFolderGetsNoKeys(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		s.kill("n2")
		s.rollBackFolder("n2")
		for start := range 3 {
			if err := s.start("n2").waitFailed(); !strings.Contains(err.Error(), "put back from a backup") {
				t.Errorf("start %d: got %v", start, err)
			}
			s.kill("n2")
		}
		if err := s.nodes["n1"].node.RemoveDead(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		s.giveJoinToken("n2")
		s.start("n2").waitReady()
		s.waitSettled()
	})
}

// A warning calls for action, so no node warns about a restart.
func TestRestartCausesNoWarning(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		s.kill("n2")
		s.start("n2").waitReady()
		s.waitSettled()
		for name, i := range s.nodes {
			for line := range strings.Lines(i.logs.String()) {
				warns := strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR")
				ofSetUp := strings.Contains(line, "memory.lock is off") || strings.Contains(line, "build does not wipe")
				if warns && !ofSetUp {
					t.Errorf("%s: %s", name, line)
				}
			}
		}
	})
}

// Each node reports the version and disk of every node, until that node is gone.
func TestNodesReportVersionAndDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 2, disk: "continuous"})
		for _, gone := range []string{"", "n2"} {
			if gone != "" {
				s.kill(gone)
			}
			list, err := s.nodes["n1"].node.Operators().Nodes(t.Context())
			if err != nil || len(list) != 2 {
				t.Fatalf("%+v, %v", list, err)
			}
			for _, n := range list {
				if there := n.Version == node.Version() && n.Level > 0 && n.DiskFree > 0; there != (n.Name != gone) {
					t.Errorf("with %q gone, %s is said to be %+v", gone, n.Name, n)
				}
			}
		}
	})
}

// A node knows its cluster's id even while it waits for the directory.
func TestAStartingNodeNamesItsCluster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 2, disk: "continuous"})
		s.kill("n1", "n2")
		i := s.start("n1")
		s.unseal(i)
		await(t, "it has its keys", func() bool { return i.node.Stage() == node.Starting })
		if got := i.node.Operators().Public(); got.Cluster != s.made.Cluster {
			t.Errorf("it says %+v, want cluster %s", got, s.made.Cluster)
		}
	})
}

// A node that waits for its custodians says so in its log.
func TestASealedNodeSaysWhatItWaitsFor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		s.kill("n1")
		i := s.start("n1")
		i.waitLog("`cloakroom unseal`")
		s.unseal(i).waitReady()
	})
}

// After all nodes have stopped, no peer can tell a sealed node that its folder is an old copy. The
// node detects that once it has the keys, however often it was started before.
func TestANodeUnsealedOnAnOldCopyOfItsFolderStartsOver(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAnOldCopyOfAFolderGetsNoKeys")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		s.kill("n2")
		s.rollBackFolder("n2")
		s.kill("n1", "n3")
		for range 3 {
			i := s.start("n2")
			i.waitStage(node.Sealed)
			s.kill("n2")
		}
		for _, name := range []string{"n1", "n2", "n3"} {
			s.start(name)
		}
		s.unseal(s.nodes["n2"])
		s.waitAllReady()
		s.waitSettled()
		if log := s.nodes["n2"].logs.String(); !strings.Contains(log, "this node begins anew") {
			t.Errorf("n2 went on from an old copy:\n%s", log)
		}
	})
}

// Two processes on one folder would both act as the same node.
func TestOpenRefusesAFolderThatARunningNodeUses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		if _, err := node.Open(t.Context(), s.configs["n1"]); !errors.Is(err, folder.ErrTaken) {
			t.Errorf("got %v", err)
		}
		s.wantPrincipals(s.nodes["n1"])
	})
}

// A member uses the cluster's settings, and reports where its configuration file differs.
func TestClusterSettingsOverrideANodesConfigFileAndTheMismatchIsLogged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous", shards: 2})
		s.kill("n1")
		i := s.start("n1", withShards(8))
		s.unseal(i).waitReady()
		if log := i.logs.String(); !strings.Contains(log, "cluster.shards is 8 in the node's file and 2 in the cluster") {
			t.Errorf("no word of it in the log:\n%s", log)
		}
		cfg := s.cfg
		cfg.Shards, cfg.Name = 0, "n7"
		s.kill("n1")
		if _, err := node.Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), `is of node "n1"`) {
			t.Errorf("under another name: %v", err)
		}
	})
}

// A running node learns of its removal and stops serving. Its next start reports the removal.
func TestRemovedNodeStopsServingAndFailsToRestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		i := s.nodes["n3"]
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
		defer cancel()
		if err := s.nodes["n1"].node.RemoveDead(ctx, "n3"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-i.node.Gone():
		case <-ctx.Done():
			t.Fatalf("it goes on: %s\n%s", i.node.Stage(), i.logs)
		}
		_, err := i.node.APICallers().Authenticate([]byte(secretText(s.made.Tokens[0].Token)), "")
		if i.node.Stage() != node.Removed || !errors.Is(err, cloakroom.ErrStarting) || !strings.Contains(err.Error(), "removed") {
			t.Errorf("stage %s, answers %v", i.node.Stage(), err)
		}
		if _, err := i.node.APIMonitor().Ready(false); err == nil {
			t.Error("it says that it is ready")
		}
		s.kill("n3")
		if err := s.start("n3").waitFailed(); !strings.Contains(err.Error(), "removed from the cluster") {
			t.Errorf("when it comes back: %v", err)
		}
	})
}

// An unauthenticated route must not use the keys, which a sealed node lacks.
func TestASealedNodeSaysSoOnEveryRoute(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		l.kill("n1")
		l.startSealed()
		for _, path := range []string{"/v1/keys", "/readyz", "/readyz?verbose", "/v1/schema", "/v1/sys/status", "/v1/events"} {
			l.call("GET", path, "").want(t, 503, "sealed")
		}
		wantLines(t, l.call("GET", "/metrics", "").want(t, 200, "").body, "cloakroom_sealed 1")
		if lines := l.node.AuditLines(); strings.Contains(lines, `"outcome":"failed"`) || !strings.Contains(lines, `"outcome":"sealed"`) {
			t.Errorf("the audit log does not name the cause:\n%s", lines)
		}
	})
}

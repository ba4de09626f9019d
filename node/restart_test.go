package node_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/node/folder"
)

// diskCluster is a cluster of nodes with data folders, in one process. Tests crash and restart its
// nodes.
type diskCluster struct {
	t          *testing.T
	initResult *node.Initialised

	mu      sync.Mutex
	configs map[string]node.Config
	nodes   map[string]*diskNode
}

// newDiskCluster bootstraps a cluster of that many nodes.
func newDiskCluster(t *testing.T, nodes int) *diskCluster {
	t.Helper()
	return newDiskClusterWithMode(t, nodes, "")
}

// newDiskClusterWithMode is newDiskCluster with a recovery mode.
func newDiskClusterWithMode(t *testing.T, nodes int, mode string, changes ...func(*node.Config)) *diskCluster {
	t.Helper()
	cfg := initConfig(t)
	cfg.Settings.RecoveryMode = mode
	cfg.Shards, cfg.SinglePerson, cfg.Shares, cfg.Threshold = 2, true, 1, 1
	s := &diskCluster{t: t, initResult: mustInit(t, cfg), configs: map[string]node.Config{}, nodes: map[string]*diskNode{}}
	s.configs[cfg.Name] = folderConfig(cfg)
	first := s.configs[cfg.Name]
	first.Network = &node.Network{Listen: freePort(t)}
	for _, change := range changes {
		change(&first)
	}
	s.configs[cfg.Name] = first
	s.start(cfg.Name).waitReady()
	for _, name := range []string{"n2", "n3"}[:nodes-1] {
		c := first
		c.Name, c.Folder, c.Network = name, filepath.Join(t.TempDir(), name), &node.Network{Listen: freePort(t)}
		s.configs[name] = c
		s.giveJoinToken(name)
		s.start(name).waitReady()
	}
	s.waitSettled()
	return s
}

// giveJoinToken creates a join token at n1 for the node's next start.
func (s *diskCluster) giveJoinToken(name string) {
	s.t.Helper()
	s.await("a join token", func() bool { // a busy machine may lose a leader
		tokens, err := s.nodes["n1"].node.Membership().CreateJoinTokens(s.t.Context(), "operator", time.Hour, 1)
		if err == nil {
			c := s.configs[name]
			c.JoinToken = []byte(tokens[0])
			s.configs[name] = c
		}
		return err == nil
	})
}

// start opens a node and runs it in the background.
func (s *diskCluster) start(name string) *diskNode {
	s.t.Helper()
	i := runDiskNode(s.t, s.configs[name])
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes[name] = i
	return i
}

// await waits for a condition.
func (s *diskCluster) await(what string, met func() bool) {
	s.t.Helper()
	limit := time.After(60 * time.Second)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !met() {
		select {
		case <-tick.C:
		case <-limit:
			for _, i := range s.nodes {
				s.t.Log(i.logs)
			}
			s.t.Fatalf("in vain: %s", what)
		}
	}
}

// waitSettled waits until every group has a voter on as many nodes as it should.
func (s *diskCluster) waitSettled() {
	s.t.Helper()
	s.await("every group is settled", func() bool {
		for _, i := range s.nodes {
			h := i.node.Health()
			for _, g := range h.Groups {
				if !h.Ready || !g.Settled {
					return false
				}
			}
		}
		return true
	})
}

// kill crashes the nodes at the same time.
func (s *diskCluster) kill(names ...string) {
	s.t.Helper()
	var wg sync.WaitGroup
	for _, name := range names {
		n := s.nodes[name].node
		s.nodes[name].node = nil
		delete(s.nodes, name)
		wg.Go(func() {
			if err := n.Kill(); err != nil {
				s.t.Errorf("kill %s: %v", name, err)
			}
		})
	}
	wg.Wait()
}

// unseal gives a node the cluster's only share.
func (s *diskCluster) unseal(i *diskNode) {
	s.t.Helper()
	s.await("it is sealed", func() bool { return i.node.Stage() == node.Sealed })
	if status, err := i.node.Membership().Unseal(s.t.Context(), []byte(secretText(s.initResult.Shares[0]))); err != nil || status.Sealed {
		s.t.Fatalf("unseal: %+v, %v", status, err)
	}
}

// wantPrincipals checks that a node knows the principals that init made.
func (s *diskCluster) wantPrincipals(i *diskNode) {
	s.t.Helper()
	for _, token := range s.initResult.Tokens {
		if c, err := i.node.APIService().Authenticate([]byte(secretText(token.Token))); err != nil || c.Name() != token.Principal {
			s.t.Errorf("%s: token of %s: %v, %v", i.node.Name(), token.Principal, c, err)
		}
	}
}

// After the whole cluster has stopped, one share at one node brings back all nodes, and the shards too
// if they are on disk.
func TestAllNodesComeBack(t *testing.T) {
	skipIfShort(t)
	for mode, begunAnew := range map[string]int{"continuous": 0, "none": 2} {
		t.Run(mode, func(t *testing.T) { allNodesComeBack(t, mode, begunAnew) })
	}
}

func allNodesComeBack(t *testing.T, mode string, begunAnew int) {
	t.Parallel()
	s := newDiskClusterWithMode(t, 3, mode)
	s.kill("n1", "n2", "n3")
	for _, name := range []string{"n3", "n2", "n1"} {
		s.start(name)
	}
	for _, i := range s.nodes {
		s.await("it is sealed", func() bool { return i.node.Stage() == node.Sealed })
		if _, err := i.node.APIService().Authenticate([]byte(secretText(s.initResult.Tokens[0].Token))); !errors.Is(err, cloakroom.ErrSealed) {
			t.Errorf("a sealed node answers a caller: %v", err)
		}
	}
	s.unseal(s.nodes["n2"])
	for _, i := range s.nodes {
		i.waitReady()
	}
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
func TestANodeComesBackByItself(t *testing.T) {
	t.Parallel()
	s := newDiskCluster(t, 3)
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
}

// A node was down while another joined, so it does not know the new node. After a stop of the whole
// cluster, it is unsealed first. It must not reject the new node as removed.
func TestStaleMembershipRejectsNoNode(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newDiskCluster(t, 3)
	s.kill("n3")
	c := s.configs["n2"]
	c.Name, c.Folder, c.Network = "n4", filepath.Join(t.TempDir(), "n4"), &node.Network{Listen: freePort(t)}
	s.configs["n4"] = c
	s.giveJoinToken("n4")
	s.start("n4").waitReady()
	s.kill("n1", "n2", "n4")
	s.unseal(s.start("n3"))
	c = s.configs["n4"]
	c.JoinToken = nil
	s.configs["n4"] = c
	n4 := s.start("n4")
	s.await("n4 has asked n3", func() bool { return strings.Contains(n4.logs.String(), " says: ") })
	for _, name := range []string{"n1", "n2"} {
		s.start(name)
	}
	for _, i := range s.nodes {
		i.waitReady()
	}
	s.waitSettled()
}

// rollBackFolder resets the folder of a stopped node to its state before the node's latest start.
func (s *diskCluster) rollBackFolder(name string) {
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
	skipIfShort(t)
	t.Parallel()
	s := newDiskCluster(t, 3)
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
}

// A warning calls for action, so no node warns about a restart.
func TestRestartCausesNoWarning(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newDiskClusterWithMode(t, 3, "continuous")
	s.kill("n2")
	s.start("n2").waitReady()
	s.waitSettled()
	for name, i := range s.nodes {
		for line := range strings.Lines(i.logs.String()) {
			if (strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR")) && !strings.Contains(line, "memory.lock is off") {
				t.Errorf("%s: %s", name, line)
			}
		}
	}
}

// Each node reports the version and disk of every node, until that node is gone.
func TestNodesReportVersionAndDisk(t *testing.T) {
	t.Parallel()
	s := newDiskCluster(t, 2)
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
}

// A node knows its cluster's id even while it waits for the directory.
func TestAStartingNodeNamesItsCluster(t *testing.T) {
	t.Parallel()
	s := newDiskCluster(t, 2)
	s.kill("n1", "n2")
	i := s.start("n1")
	s.unseal(i)
	s.await("it has its keys", func() bool { return i.node.Stage() == node.Starting })
	if got := i.node.Operators().Public(); got.Cluster != s.initResult.Cluster {
		t.Errorf("it says %+v, want cluster %s", got, s.initResult.Cluster)
	}
}

// A node that waits for its custodians says so in its log.
func TestASealedNodeSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	s := newDiskCluster(t, 1)
	s.kill("n1")
	i := s.start("n1")
	s.await("it names the command", func() bool { return strings.Contains(i.logs.String(), "'cloakroom unseal'") })
	s.unseal(i)
	i.waitReady()
}

// After all nodes have stopped, no peer can tell a sealed node that its folder is an old copy. The
// node detects that once it has the keys, however often it was started before.
func TestUnsealedOldCopyStartsOver(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newDiskClusterWithMode(t, 3, "continuous")
	s.kill("n2")
	s.rollBackFolder("n2")
	s.kill("n1", "n3")
	for range 3 {
		i := s.start("n2")
		s.await("it is sealed", func() bool { return i.node.Stage() == node.Sealed })
		s.kill("n2")
	}
	for _, name := range []string{"n1", "n2", "n3"} {
		s.start(name)
	}
	s.unseal(s.nodes["n2"])
	for _, i := range s.nodes {
		i.waitReady()
	}
	s.waitSettled()
	if log := s.nodes["n2"].logs.String(); !strings.Contains(log, "this node begins anew") {
		t.Errorf("n2 went on from an old copy:\n%s", log)
	}
}

// Two processes on one folder would both act as the same node.
func TestAFolderIsForOneProcess(t *testing.T) {
	t.Parallel()
	s := newDiskCluster(t, 1)
	if _, err := node.Open(t.Context(), s.configs["n1"]); !errors.Is(err, folder.ErrTaken) {
		t.Errorf("got %v", err)
	}
	s.wantPrincipals(s.nodes["n1"])
}

// A member uses the cluster's settings, and reports where its configuration file differs.
func TestTheClusterOverridesANodesFile(t *testing.T) {
	t.Parallel()
	s := newDiskCluster(t, 1)
	s.kill("n1")
	cfg := s.configs["n1"]
	cfg.Shards = 8
	s.configs["n1"] = cfg
	i := s.start("n1")
	s.unseal(i)
	i.waitReady()
	if log := i.logs.String(); !strings.Contains(log, "cluster.shards is 8 in the node's file and 2 in the cluster") {
		t.Errorf("no word of it in the log:\n%s", log)
	}
	cfg.Shards, cfg.Name = 0, "n7"
	s.kill("n1")
	if _, err := node.Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), `is of node "n1"`) {
		t.Errorf("under another name: %v", err)
	}
}

// A running node learns of its removal and stops serving. Its next start reports the removal.
func TestRemovedNodeStops(t *testing.T) {
	t.Parallel()
	s := newDiskCluster(t, 3)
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
	_, err := i.node.APIService().Authenticate([]byte(secretText(s.initResult.Tokens[0].Token)))
	if i.node.Stage() != node.Removed || !errors.Is(err, cloakroom.ErrStarting) || !strings.Contains(err.Error(), "removed") {
		t.Errorf("stage %s, answers %v", i.node.Stage(), err)
	}
	if _, err := i.node.APIService().Ready(false); err == nil {
		t.Error("it says that it is ready")
	}
	s.kill("n3")
	if err := s.start("n3").waitFailed(); !strings.Contains(err.Error(), "removed from the cluster") {
		t.Errorf("when it comes back: %v", err)
	}
}

// An unauthenticated route must not use the keys, which a sealed node lacks.
func TestASealedNodeSaysSoOnEveryRoute(t *testing.T) {
	l := newSingleNode(t, "none")
	l.cluster.kill("n1")
	l.startSealed()
	for _, path := range []string{"/v1/keys", "/readyz", "/readyz?verbose", "/v1/schema", "/v1/sys/status", "/v1/events"} {
		l.call("GET", path, "").want(t, 503, "sealed")
	}
	wantLines(t, l.call("GET", "/metrics", "").want(t, 200, "").body, "cloakroom_sealed 1")
	if lines := l.node.AuditLines(); strings.Contains(lines, `"outcome":"failed"`) || !strings.Contains(lines, `"outcome":"sealed"`) {
		t.Errorf("the audit log does not name the cause:\n%s", lines)
	}
}

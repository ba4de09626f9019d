package cluster

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/peer/peertest"
	"cloakroom/internal/test/simnet"
	"cloakroom/securemem"
)

// testCluster is a cluster of several nodes in one test, each with its own memory.
type testCluster struct {
	t      testing.TB
	ca     *peertest.CA
	roots  *x509.CertPool // the CA, and the first certificate of each initial node
	id     directory.ID
	shards int
	change func(name string, cfg *nodeConfig)

	carrier  peer.Carrier
	patience time.Duration // timeout for New

	mu    sync.Mutex
	nodes map[string]*testNode
	certs map[string]tls.Certificate // those in roots that no node has taken yet
}

// testNode is one incarnation of one node.
type testNode struct {
	*Cluster
	name   string
	memory *securemem.Memory
}

// inBubble runs a cluster test in a synctest bubble, where waits take no real time and a busy machine causes no elections.
func inBubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

// newTestCluster founds a cluster of that many nodes, for a test in a bubble.
func newTestCluster(t *testing.T, nodes, shards int, change func(name string, cfg *nodeConfig)) *testCluster {
	t.Helper()
	net, err := simnet.New(simnet.Config{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	loopback, err := net.Start("127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return newTestClusterOver(t, loopback, nodes, shards, change)
}

// newTestClusterOver founds one whose nodes reach each other by carrier.
func newTestClusterOver(t testing.TB, carrier peer.Carrier, nodes, shards int, change func(name string, cfg *nodeConfig)) *testCluster {
	t.Helper()
	h := &testCluster{t: t, id: directory.ID{7}, shards: shards, change: change, carrier: carrier, patience: 20 * time.Second, nodes: make(map[string]*testNode)}
	h.ca = peertest.NewCA(t, [16]byte(h.id))
	h.issueFirstCertificates(nodes)
	t.Cleanup(h.closeAll)
	for i := range nodes {
		h.start(fmt.Sprintf("n%d", i+1))
	}
	h.awaitTolerance(min(nodes, 3)/2 - (1 - min(nodes, 3)%2))
	return h
}

// issueFirstCertificates issues certificates that all nodes trust directly, which spares each handshake two checks of the CA's
// signature. Later certificates are verified by their chain.
func (h *testCluster) issueFirstCertificates(nodes int) {
	h.roots, h.certs = h.ca.Roots(), map[string]tls.Certificate{}
	for i := range nodes {
		name := fmt.Sprintf("n%d", i+1)
		h.certs[name] = h.ca.Node(name)
		h.roots.AddCert(h.certs[name].Leaf)
	}
}

// certificate returns a certificate whose key no node has used.
func (h *testCluster) certificate(name string) tls.Certificate {
	h.mu.Lock()
	defer h.mu.Unlock()
	if first, there := h.certs[name]; there {
		delete(h.certs, name)
		return first
	}
	return h.ca.Node(name)
}

// config is what a node of the cluster is made from.
func (h *testCluster) config(name string, memory *securemem.Memory) nodeConfig {
	cfg := nodeConfig{Config: Config{Node: name, ClusterID: h.id, Shards: h.shards, Clock: wallClock{}, Uptime: uptime(), Rand: rand.Reader,
		Settings:  directory.Settings{Replication: 3, RecoveryMode: "none", LeaseMillis: 3000, Level: directory.Level},
		LogBudget: 1 << 20,
		MapLog:    func(n int) ([]byte, error) { return memory.MapPlain("log", n) }, UnmapLog: memory.UnmapPlain,
		SealBatch:    seal,
		OpenBatch:    unseal,
		RecordMemory: memory.Arena().Free,
		Machine: func(id cloakroom.ShardID) (Machine, error) {
			return StateMachine(StateConfig{Slab: memory.Arena().NewSlab(fmt.Sprintf("shard %d", id))})
		},
		Network: &Network{Listen: "127.0.0.1:0", Certificate: h.certificate(name), Roots: h.roots, Carrier: h.carrier,
			Hooks: PeerHooks{Prove: peertest.Keys("").Prove, Unregistered: true}},
	}}
	if os.Getenv("CLOAKROOM_TEST_LOG") != "" {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("node", name)
	}
	cfg.Network.Seeds = h.seeds(name)
	cfg.rewire = hazards{leadsStay: true}.rewire // leaderships stay where the test puts them
	if h.change != nil {
		h.change(name, &cfg)
	}
	return cfg
}

// seeds lists the other nodes' addresses.
func (h *testCluster) seeds(but string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var seeds []string
	for name, n := range h.nodes {
		if name != but {
			seeds = append(seeds, n.net.Addr())
		}
	}
	return seeds
}

// open makes a node, not started and not in the cluster yet.
func (h *testCluster) open(name string) (*testNode, error) {
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: 32 << 20})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), h.patience)
	defer cancel()
	c, err := h.config(name, memory).enter(ctx)
	if err != nil {
		memory.Close()
		return nil, err
	}
	return &testNode{Cluster: c, name: name, memory: memory}, nil
}

// start brings a node up.
func (h *testCluster) start(name string) *testNode {
	h.t.Helper()
	n, err := h.open(name)
	if err != nil {
		h.t.Fatalf("New %s: %v", name, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), max(h.patience, 20*time.Second))
	defer cancel()
	err = n.Start(ctx)
	h.mu.Lock()
	h.nodes[name] = n
	h.mu.Unlock()
	if err != nil {
		h.t.Fatalf("Start %s: %v", name, err)
	}
	return n
}

// end takes a node out of the cluster.
func (h *testCluster) end(name string, how func(*Cluster) error) {
	h.mu.Lock()
	n := h.nodes[name]
	delete(h.nodes, name)
	h.mu.Unlock()
	if err := how(n.Cluster); err != nil {
		h.t.Errorf("end %s: %v", name, err)
	}
	n.memory.Close()
}

func (h *testCluster) kill(name string) { h.end(name, (*Cluster).Kill) }

func (h *testCluster) closeAll() {
	for _, name := range h.names() {
		h.end(name, (*Cluster).Close)
	}
}

// names lists who is there.
func (h *testCluster) names() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var names []string
	for name := range h.nodes {
		names = append(names, name)
	}
	return names
}

func (h *testCluster) node(name string) *testNode {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.nodes[name]
}

// awaitTolerance waits until every node is ready and says that every group
// tolerates the loss of n replicas.
func (h *testCluster) awaitTolerance(n int) {
	h.t.Helper()
	h.await(fmt.Sprintf("every group tolerates %d", n), func() (bool, string) {
		for _, name := range h.names() {
			s := h.node(name).Status()
			if !s.Ready {
				return false, name + " is not ready: " + describe(&s)
			}
			for i := range s.Shards {
				if s.Shards[i].Tolerates < n {
					return false, name + ": " + describe(&s)
				}
			}
			if s.Directory.Tolerates < n {
				return false, name + ": " + describe(&s)
			}
		}
		return true, ""
	})
}

// describe returns the state of a node's groups as text.
func describe(s *Status) string {
	text := fmt.Sprintf("directory %s led by %q tolerates %d %v", s.Directory.Role, s.Directory.Leader, s.Directory.Tolerates, s.Directory.Members)
	for i := range s.Shards {
		g := &s.Shards[i]
		text += fmt.Sprintf("; shard %d %s led by %q tolerates %d %v", i, g.Role, g.Leader, g.Tolerates, g.Members)
	}
	return text
}

// await waits for a condition, which says why it is not met.
func (h *testCluster) await(what string, met func() (bool, string)) {
	h.t.Helper()
	limit := time.NewTimer(30 * time.Second)
	defer limit.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		ok, why := met()
		if ok {
			return
		}
		select {
		case <-tick.C:
		case <-limit.C:
			h.t.Fatalf("%s: %s", what, why)
		}
	}
}

// deposit writes one subject through a node.
func (n *testNode) deposit(ctx context.Context, shard cloakroom.ShardID, serial uint64, value string) error {
	c := subject(serial, value)
	results, _, err := n.Propose(ctx, shard, []command.Command{c})
	if err == nil {
		err = results[0].Err(command.Put)
	}
	return err
}

// depositWithRetry deposits one subject, and retries if the outcome is unknown: on a busy machine the leader may change at any time.
func (n *testNode) depositWithRetry(ctx context.Context, shard cloakroom.ShardID, serial uint64, value string) error {
	for {
		err := n.deposit(ctx, shard, serial, value)
		if !errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
	}
}

// readLinearizable reads one subject through a node.
func (n *testNode) readLinearizable(ctx context.Context, shard cloakroom.ShardID, serial uint64) (string, error) {
	var got command.Records
	err := n.Read(ctx, shard, cloakroom.Linearizable, cloakroom.Index{}, []cloakroom.RecordToken{put(serial, 0).Fields[0].Token}, &got)
	if err != nil {
		return "", err
	}
	return string(got.At(0)), nil
}

// startAll starts several nodes together.
func (h *testCluster) startAll(names ...string) {
	h.t.Helper()
	var wg sync.WaitGroup
	for _, name := range names {
		wg.Go(func() { h.start(name) })
	}
	wg.Wait()
}

// order commits a command that is safe to retry to the directory.
func (h *testCluster) order(by string, cmd *directory.Command) {
	h.t.Helper()
	h.await("the directory decides", func() (bool, string) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		err := h.node(by).dirClient.OrderWithTimeout(ctx, cmd)
		return err == nil || errors.Is(err, cloakroom.ErrNotFound), fmt.Sprint(err)
	})
}

// addDomain adds a domain, so that a test can check later that the directory has kept it.
func (n *testNode) addDomain(t testing.TB, name string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for {
		err := n.Order(ctx, &directory.Command{PutDomain: &directory.PutDomain{Name: name}})
		if err == nil || n.hasDomain(name) { // an earlier attempt may have succeeded
			return
		}
		if !errors.Is(err, cloakroom.ErrOutcomeUnknown) || ctx.Err() != nil {
			t.Fatal(err)
		}
	}
}

func (n *testNode) hasDomain(name string) bool {
	_, there := n.Directory().Domain([]byte(name))
	return there
}

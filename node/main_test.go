package node_test

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"cloakroom"
	"cloakroom/internal/collector"
	"cloakroom/node"
	"cloakroom/securemem"
)

// TestMain has more tests run side by side than Go would on two cores: clusters wait
// for elections, leases and hand-overs most of their time.
func TestMain(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", "4") // there is such a flag
	}
	collector.DisableForTest() // internal/test/dumptest checks what stays in memory
	code := m.Run()
	for _, h := range slices.Concat(sharedClusterNodes, sharedSingleNodes) {
		if err := h.node.Close(); err != nil {
			fmt.Fprintln(os.Stderr, "close a shared node:", err)
			code = 1
		}
	}
	os.Exit(code)
}

// sharedClusterNodes are the nodes of town, hermits that of hut, once there are any.
var (
	sharedMu                              sync.Mutex
	sharedClusterNodes, sharedSingleNodes []*testNode
)

// sharedCluster is one cluster of three nodes for all tests that leave it as it was: with
// all its nodes, its schema and its principals. They run one after the other, so
// what a test counts is its own work; ids, keys and names it takes from newID and
// newKey, since others were here before, and the same test with -count=2. One that
// waits for long and counts nothing may run beside others.
func sharedCluster(t *testing.T) []*testNode {
	t.Helper()
	sharedMu.Lock()
	defer sharedMu.Unlock()
	for i := len(sharedClusterNodes); i < 3; i++ {
		sharedClusterNodes = append(sharedClusterNodes, mustStartShared(t, joining(sharedClusterNodes, fmt.Sprintf("n%d", i+1), "127.0.0.1:0", func(cfg *node.Config) {
			allowEvents(cfg)
			withOperators(cfg)
		})))
	}
	nodes := bindToTest(t, sharedClusterNodes)
	waitSettled(t, nodes)
	return nodes
}

// sharedNode is the same with a node that is alone: what it acknowledged it answers at
// once.
func sharedNode(t *testing.T) *testNode {
	t.Helper()
	sharedMu.Lock()
	defer sharedMu.Unlock()
	if len(sharedSingleNodes) == 0 {
		sharedSingleNodes = append(sharedSingleNodes, mustStartShared(t, allowEvents))
	}
	return bindToTest(t, sharedSingleNodes)[0]
}

func mustStartShared(t *testing.T, change func(*node.Config)) *testNode {
	t.Helper()
	h, err := startNode(context.Background(), change)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// bindToTest has the faults of nodes told to a test.
func bindToTest(t *testing.T, nodes []*testNode) []*testNode {
	visited := make([]*testNode, len(nodes))
	for i, h := range nodes {
		visited[i] = &testNode{t: t, node: h.node, url: h.url, logs: h.logs}
	}
	return visited
}

// newID is a pseudonym that nobody has.
func newID() string {
	var id cloakroom.Pseudonym
	_, _ = rand.Read(id[:]) // never fails
	id.SetRandomForm()
	return id.String()
}

// newKey is a name that no test has used.
func newKey() string { return fmt.Sprint("k", keyCounter.Add(1)) }

var keyCounter atomic.Uint64

// countSubjects returns how many there are by those who lead, once every node has them.
func countSubjects(t *testing.T, nodes []*testNode) (n int) {
	t.Helper()
	await(t, "every node has the same subjects", func() bool {
		shards := 0
		n = 0
		for _, h := range nodes {
			led, alive := h.node.LedShards()
			shards, n = shards+led, n+alive
		}
		return shards == 4 && !slices.ContainsFunc(nodes, func(h *testNode) bool { return h.node.Subjects() != n })
	})
	return n
}

// countErasures returns how many erasures the ledger of every node holds.
func countErasures(t *testing.T, nodes []*testNode) (n int) {
	t.Helper()
	await(t, "all know the same erasures", func() bool {
		n = nodes[0].ledgerSize()
		return n == nodes[1].ledgerSize() && n == nodes[2].ledgerSize()
	})
	return n
}

// unlockedMemory is memory that counts towards no limit. Tests share the one limit of
// their process, 8 MiB for an ordinary user, and few are about locked memory.
func unlockedMemory(limit int64) securemem.Config {
	return securemem.Config{Lock: securemem.LockOff, Limit: limit}
}

// withLockedMemory has a node lock what it locks by itself, for the tests that are about it:
// one at a time, since an ordinary user has just enough for three nodes.
func withLockedMemory(t *testing.T) func(*node.Config) {
	t.Helper()
	const need = 8 << 20
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
		t.Fatal(err)
	}
	if limit.Cur < need { // who may lock without a limit can do it all the same
		room, err := unix.Mmap(-1, 0, need, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
		if err != nil {
			t.Fatal(err)
		}
		err = unix.Mlock(room)
		_ = unix.Munmap(room) // unlocks it
		if err != nil {
			t.Skipf("needs %d KiB of lockable memory, and has %d (ulimit -l)", need>>10, limit.Cur>>10)
		}
	}
	return func(cfg *node.Config) { cfg.Memory.Lock = securemem.LockAuto }
}

// devConfig is that of a node with nothing on disk and one caller who may do all.
func devConfig() node.Config {
	cfg := node.DevConfig([]byte(allToken))
	cfg.Memory = unlockedMemory(0)
	cfg.KeepDumpable = true // the test process is not the node
	return cfg
}

// skipIfShort leaves a test of several seconds to whole runs of the suite.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes several seconds")
	}
}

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

// TestMain runs more tests in parallel than Go would on two cores, because clusters spend most of
// their time waiting for elections, leases and handovers.
func TestMain(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", "4") // the flag exists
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

// The nodes behind sharedCluster and sharedNode. They start on first use.
var (
	sharedMu                              sync.Mutex
	sharedClusterNodes, sharedSingleNodes []*testNode
)

// sharedCluster returns a three-node cluster that tests share. A test must not change its nodes,
// schema or principals.
//
// Tests that use it run sequentially, so that each can count its own writes. They take ids, keys and
// names from newID and newKey, because earlier tests, or the same test with -count=2, have left data.
// A slow test that counts nothing may run in parallel.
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

// sharedNode is like sharedCluster, but returns a single node. Its reads see every acknowledged write
// at once.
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

// bindToTest returns copies of the nodes that report their failures to t.
func bindToTest(t *testing.T, nodes []*testNode) []*testNode {
	visited := make([]*testNode, len(nodes))
	for i, h := range nodes {
		visited[i] = &testNode{t: t, node: h.node, url: h.url, logs: h.logs}
	}
	return visited
}

// newID returns an unused pseudonym.
func newID() string {
	var id cloakroom.Pseudonym
	_, _ = rand.Read(id[:]) // never fails
	id.SetRandomForm()
	return id.String()
}

// newKey returns a name that no test has used.
func newKey() string { return fmt.Sprint("k", keyCounter.Add(1)) }

var keyCounter atomic.Uint64

// countSubjects waits until every node has as many subjects as the shards' leaders, and returns that
// number.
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

// countErasures waits until all three ledgers have the same size, and returns it.
func countErasures(t *testing.T, nodes []*testNode) (n int) {
	t.Helper()
	await(t, "all know the same erasures", func() bool {
		n = nodes[0].ledgerSize()
		return n == nodes[1].ledgerSize() && n == nodes[2].ledgerSize()
	})
	return n
}

// unlockedMemory configures memory that is not locked. All tests share the process's lock limit, which
// is 8 MiB for an ordinary user, and few of them need locked memory.
func unlockedMemory(limit int64) securemem.Config {
	return securemem.Config{Lock: securemem.LockOff, Limit: limit}
}

// withLockedMemory makes a node lock memory as it does by default, or skips the test. Such tests must
// not run in parallel, because an ordinary user's limit is just enough for three nodes.
func withLockedMemory(t *testing.T) func(*node.Config) {
	t.Helper()
	const need = 8 << 20
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
		t.Fatal(err)
	}
	if limit.Cur < need { // a privileged process can lock memory despite the limit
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

// devConfig returns the configuration of an in-memory node with one caller who may do everything.
func devConfig() node.Config {
	cfg := node.DevConfig([]byte(allToken))
	cfg.Memory = unlockedMemory(0)
	cfg.KeepDumpable = true // the test process is not the node
	return cfg
}

// skipIfShort skips a slow test under -short.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes several seconds")
	}
}

// The tests of package peer cover the post-quantum key exchange. Here it would take a quarter of each of
// thousands of handshakes.
//go:debug tlsmlkem=0

package node_test

import (
	"crypto/rand"
	"flag"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"cloakroom"
	"cloakroom/internal/collector"
	"cloakroom/node"
	"cloakroom/securemem"
)

// TestMain runs more tests in parallel than Go would on two cores, because some wait for the disk or the real clock.
func TestMain(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", "4") // the flag exists
	}
	collector.DisableForTest() // internal/test/dumptest checks what stays in memory

	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode")) // see cluster/internal/gossip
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
		return shards == len(nodes[0].node.DirectoryView().Shards) && !slices.ContainsFunc(nodes, func(h *testNode) bool { return h.node.Subjects() != n })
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

package node_test

import (
	"runtime"
	"runtime/debug"
	"testing"

	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// This test is not parallel, because the heap and its limit belong to the whole process.
func TestTheDefaultLimitFollowsTheRecoveryModeAndTheHeap(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for four checks of the memory, each after a second")
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	const gib = 1 << 30
	budget := node.Budget{Total: 64 * gib, Records: 63 * gib, Heap: 16 * gib, Log: 1 << 20}
	s := newCluster(t, options{disk: "none", config: func(cfg *node.Config) { cfg.FitMemory(budget) }})
	arena := func() sysapi.ArenaStatus {
		var status struct{ Arena sysapi.ArenaStatus }
		s.call("GET", "/v1/sys/status", "").want(t, 200, "").decode(t, &status)
		return status.Arena
	}
	await(t, "logs in memory get their part", func() bool {
		got := arena()
		return got.Deposits == budget.RecordsFor("none") && got.Limit <= 48*gib
	})

	if err := s.node.Operators().ChangeSetting(t.Context(), "operator", "recovery.mode", "continuous"); err != nil {
		t.Fatal(err)
	}
	await(t, "logs on disk need none", func() bool { return arena().Limit == budget.Records })

	// Go clears an allocation that overlaps memory which it has used before. Most of these parts do not, and so take no memory.
	flags := make([][]byte, 256)
	for i := range flags {
		flags[i] = make([]byte, 4*gib/len(flags))
	}
	runtime.GC()
	await(t, "deposits give way to the heap", func() bool { return arena().Deposits < 56*gib })
	if got := arena().Limit; got != budget.Records {
		t.Errorf("replicas may take only %d bytes", got)
	}
	runtime.KeepAlive(flags)
	runtime.GC()
	await(t, "deposits get the memory back", func() bool { return arena().Deposits > 60*gib })
	s.deposit(withName("Grace"))
}

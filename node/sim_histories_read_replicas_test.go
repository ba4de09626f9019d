package node_test

import (
	"os"
	"strconv"
	"testing"
	"time"

	"cloakroom/cluster/disk"
	"cloakroom/node"
)

// These are the histories of TestHistories on five nodes with read replicas, while the setting is switched. One node gets
// everything late, so an erasure that did not wait for its read replicas would be seen. HISTORIES runs that many.
func TestHistoriesWithReadReplicas(t *testing.T) {
	if n, _ := strconv.Atoi(os.Getenv("HISTORIES")); n > 0 {
		checkHistoriesWithReadReplicas(t, n)
		return
	}
	if testing.Short() {
		t.Skip("long: five nodes, and a history for each state of the setting")
	}
	bubble(t, func(t *testing.T) { checkHistoriesWithReadReplicas(t, 12) })
}

func checkHistoriesWithReadReplicas(t *testing.T, n int) {
	machines := make([]*slowMachine, 5)
	for i := range machines {
		machines[i] = &slowMachine{FS: disk.OS()}
	}
	s := startFaultCluster(t, len(machines), func(i int, cfg *node.Config) { cfg.FS = machines[i] })
	s.alive()[0].switchReadReplicas(true)
	s.alive()[0].awaitReadReplicas(4 * 2)
	round, answering := 0, 0
	s.checkHistories(n, func() {
		late := s.rng.IntN(len(machines))
		for i, machine := range machines {
			machine.latency.Store(0)
			if i == late {
				machine.latency.Store(int64(30 * time.Millisecond))
			}
		}
		round++
		s.alive()[0].switchReadReplicas(round%6 != 0)
		for _, h := range s.alive() {
			answering += h.node.LeasedReadReplicas()
		}
	})
	if answering < n {
		t.Errorf("only %d read replicas had a lease in %d histories", answering, n)
	}
}

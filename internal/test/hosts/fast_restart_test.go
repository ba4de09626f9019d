//go:build linux

package hosts

import (
	"testing"
	"time"
)

// A script restarts each node as soon as the previous one's process has started, like a supervisor
// without readiness checks. With shards in memory only, the node with the last copy keeps running
// until another has it. HURRIES sets the number of rounds.
func TestRestartsWithoutReadinessChecksLoseNoMemoryOnlyData(t *testing.T) {
	t.Parallel()
	for range rounds("HURRIES", 1) {
		f := newFleet(t, nil)
		f.Mode = "none"
		n := f.BootstrapThree()
		load := f.StartLoad(f.Principal(n, "worker", workerGrant...), 4, 5*time.Millisecond, f.Serving)
		load.awaitRequests(t, 500)
		tally := load.Stop()
		for _, name := range []string{"n1", "n2", "n3"} {
			n := f.Node(name)
			if err := n.Process().Stop(90 * time.Second); err != nil {
				t.Fatalf("stop %s: %v\n%s", name, err, n.Process().Log())
			}
			n.Start("")
		}
		for _, name := range []string{"n1", "n2", "n3"} {
			f.Node(name).Process().AwaitLine(t, readyLine, defaultTimeout)
		}
		f.AwaitSettled(3, time.Minute)
		report(t, "wrong after restarts in a hurry", append(tally.Wrong, load.Verify()...))
	}
}

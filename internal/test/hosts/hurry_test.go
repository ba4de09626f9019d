//go:build linux

package hosts

import (
	"testing"
	"time"
)

// A script restarts the nodes one after the other, each as soon as the one before was
// started: so does a supervisor that takes a process for a service. With shards in
// memory only, the last that has a copy stays until another has it. HURRIES says how
// often.
func TestRestartsThatWaitForNothing(t *testing.T) {
	t.Parallel()
	for range rounds("HURRIES", 1) {
		f := newFleet(t, nil)
		f.Mode = "none"
		n := f.Bootstrap("n1")
		f.Join(n, "n2", "n3")
		f.AwaitSettled(3, time.Minute)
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

//go:build linux

package hosts

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// awaitRequests waits until the clients have made n requests.
func (l *Load) awaitRequests(t *testing.T, n int) {
	t.Helper()
	Await(t, 30*time.Second, func() error {
		if got := l.Stats().Requests; got < n {
			return fmt.Errorf("%d requests were made", got)
		}
		return nil
	})
}

// mustRunDocumented is RunDocumented for a command that must succeed.
func (n *Node) mustRunDocumented(t *testing.T, g *Guide, command, of string) string {
	t.Helper()
	stdout, stderr, code := n.RunDocumented(g, command, of)
	if code != 0 {
		t.Fatalf("%s, of %s: exit code %d\n%s%s", command, of, code, stdout, stderr)
	}
	return stdout
}

// Three machines form a cluster as the guide says. Under load, nodes are then killed, cut off,
// drained, removed and replaced. No acknowledged write is lost, and no operator action fails a
// request.
func TestAClusterFromTheThreeMachineGuideLosesNoWriteAsNodesFailOrLeave(t *testing.T) {
	t.Parallel() // most of the time it waits
	needsLock(t)
	network := NewNetwork(t)
	g := ReadGuide(t, "../../../docs/operate/three-machines.md", "../../../docs/operate/routine.md")
	f := NewFleetFromGuide(t, program(t, ""), network, g)
	begun := time.Now()
	if out := f.Follow(g); !strings.Contains(out, "Ada Lovelace") {
		t.Errorf("resolved: %q", out)
	}
	t.Logf("%d commands to a first resolve, %v", len(g.Steps), time.Since(begun))
	if len(g.Steps) > 8 {
		t.Errorf("it takes %d commands, want 8 at most", len(g.Steps))
	}
	n1 := f.Node("n1")
	f.AwaitSettled(3, time.Minute)
	for _, command := range []string{"status", "nodes list", "shards list"} {
		if out := n1.mustRunDocumented(t, g, command, "n2"); !strings.Contains(out, "n3") {
			t.Errorf("%s does not tell of n3:\n%s", command, out)
		}
	}
	stalls := watchStalls(t)
	load := f.StartLoad(f.Principal(n1, "worker", workerGrant...), 4, 40*time.Millisecond, f.Serving)
	load.awaitRequests(t, 30)
	stalls.checkFailures(t, load, "at rest", LoadStats{})

	f.Node("n2").Process().Kill()
	f.Node("n2").Run("")
	t.Logf("killed and back: settled after %v", f.AwaitSettled(3, time.Minute))
	network.Cut("n3", "n1")
	network.Cut("n3", "n2")
	f.Node("n3").wantProblem(t, "no-majority")
	Await(t, 30*time.Second, func() error {
		if list, err := n1.ListNodes(); err != nil || list["n3"].Alive {
			return fmt.Errorf("n3 is cut off: %v, %v", list["n3"], err)
		}
		return nil
	})
	network.Heal("n3", "n1")
	network.Heal("n3", "n2")
	t.Logf("cut off and back: settled after %v", f.AwaitSettled(3, time.Minute))
	at := load.Stats() // failures during the kill and the cut are not counted

	f.Join(n1, "n4")
	n4 := f.Node("n4")
	Await(t, time.Minute, func() error { return n4.Balanced("n1", "n2", "n3", "n4") })
	at = stalls.checkFailures(t, load, "a fourth node joins", at)
	n4.mustRunDocumented(t, g, "nodes drain n2", "n1")
	n1.Exclude()
	at = stalls.checkFailures(t, load, "a node is drained", at)
	n4.mustRunDocumented(t, g, "nodes remove n2", "n1")
	n1.Process().AwaitEnd(t, 30*time.Second)
	t.Logf("drained and removed: settled after %v", f.AwaitSettled(3, time.Minute))
	stalls.checkFailures(t, load, "a node is removed", at)

	f.Node("n3").Process().Kill()
	n4.mustRunDocumented(t, g, "nodes remove n2 --dead", "n3")
	f.Join(n4, "n5")
	t.Logf("replaced: settled after %v", f.AwaitSettled(3, time.Minute))
	tally := load.Stop()
	t.Logf("%d requests of %d subjects, %d failed, slowest %v", tally.Requests, tally.Subjects, len(tally.Failed), tally.Slowest)
	report(t, "wrong", append(tally.Wrong, load.Verify()...))
}

// restartsThatWaitForReadyOnly restarts each node as soon as the previous one is ready, like a
// supervisor that does not use safe-to-stop. Nothing is lost, because a node keeps running until the
// others have copied the data that only it holds.
func restartsThatWaitForReadyOnly(t *testing.T, f *Fleet, token string) {
	load := f.StartLoad(token, 4, 5*time.Millisecond, f.Serving)
	load.awaitRequests(t, 500)
	tally := load.Stop()
	for _, name := range []string{"n1", "n2", "n3"} {
		n := f.Node(name)
		if err := n.Process().Stop(90 * time.Second); err != nil {
			t.Fatalf("stop %s: %v\n%s", name, err, n.Process().Log())
		}
		n.Run("")
	}
	f.AwaitSettled(3, time.Minute)
	report(t, "wrong after hasty restarts", append(tally.Wrong, load.Verify()...))
}

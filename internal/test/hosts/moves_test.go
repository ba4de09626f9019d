//go:build linux

package hosts

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// awaitOutput waits until a command prints a text, whatever its exit code.
func (n *Node) awaitOutput(text string, args ...string) {
	n.fleet.t.Helper()
	Await(n.fleet.t, defaultTimeout, func() error {
		if out, stderr, _ := n.As("operator", args...); !strings.Contains(out+stderr, text) {
			return fmt.Errorf("%v at %s does not say %q:\n%s%s", args, n.Name, text, out, stderr)
		}
		return nil
	})
}

// startSmallCluster starts three nodes with two shards, which settle sooner than four.
func startSmallCluster(t *testing.T) (*Fleet, *Node) {
	t.Helper()
	f := newFleet(t, NewNetwork(t))
	f.Shards = 2
	n1 := f.BootstrapThree()
	return f, n1
}

func TestSetAddressReconnectsNodesWhoseClusterAddressChanged(t *testing.T) {
	t.Parallel()
	f, n1 := startSmallCluster(t)
	n2, n3 := f.Node("n2"), f.Node("n3")
	at := func(n *Node, port string) string { return n.Name + "=" + n.Place.(*Host).IP + port }
	all := []*Node{n1, n2, n3}
	for _, n := range all {
		n.Process().Kill()
		n.editConfig(":8202", ":8302")
	}
	for _, n := range all {
		n.Start("")
	}
	n1.unseal()
	const command = "cloakroom nodes set-address "
	n1.Process().AwaitLine(t, command+"n2=HOST:PORT n3=HOST:PORT", defaultTimeout)
	for _, ask := range [][]string{{"status", "--timeout", "1s"}, {"nodes", "list", "--timeout", "1s"}, {"health"}} {
		n1.awaitOutput(command+"n2=HOST:PORT n3=HOST:PORT", ask...)
		n2.awaitOutput(command+at(n2, ":8302"), ask...)
	}
	if _, _, code := n1.As("auditor", "nodes", "set-address", at(n2, ":8302")); code == 0 {
		t.Error("an auditor has moved a node")
	}
	n2.follow("cloakroom ", func(action string) { n1.runAdvice(action, at(n3, ":8302")) })
	t.Log("all have moved after", f.AwaitSettled(3, defaultTimeout))

	n2.Process().Kill()
	n2.editConfig(":8302", ":8402")
	n2.Start("")
	for _, ask := range [][]string{{"status"}, {"nodes", "list", "--timeout", "1s"}, {"health"}} {
		n3.awaitOutput(command+at(n2, ":8402"), ask...)
	}
	n3.follow(" `cloakroom nodes set-address ", func(string) { n3.awaitOutput("n2 may move", "nodes", "set-address", at(n2, ":8402")) })
	f.AwaitSettled(3, defaultTimeout)
}

// Callers use a drained node until it refuses their connections.
func TestRemovingOrStoppingANodeRightAfterADrainFailsNoRequest(t *testing.T) {
	t.Parallel()
	f, n1 := startSmallCluster(t)
	f.Join(n1, "n4", "n5", "n6")
	stalls := watchStalls(t)
	load := f.StartLoad(f.Principal(n1, "worker", workerGrant...), 8, 20*time.Millisecond, f.Serving)
	load.awaitRequests(t, 100)
	for _, c := range []struct{ name, asked string }{{"n2", "n4"}, {"n1", "n1"}, {"n3", ""}} {
		at, n := load.Stats(), f.Node(c.name)
		f.Node("n4").Do("operator", "nodes", "drain", c.name)
		if c.asked == "" {
			n.Process().Signal(syscall.SIGTERM)
		} else {
			idle := f.Client() // its connection makes the node linger
			n.send(idle, "", "GET", "/readyz", "")
			f.Node(c.asked).Do("operator", "nodes", "remove", c.name)
			if a := n.send(idle, "", "GET", "/readyz", ""); a.err == nil {
				t.Errorf("%s was removed before it closed its API: %v", c.name, a)
			}
		}
		n.Process().AwaitEnd(t, defaultTimeout)
		if c.asked == "" {
			f.Node("n4").Do("operator", "nodes", "remove", c.name)
		} else if !strings.Contains(n.Process().Log(), "about to be removed") {
			t.Errorf("%s was removed in the middle of its requests", c.name)
		}
		load.awaitRequests(t, load.Stats().Requests+200)
		stalls.checkFailures(t, load, c.name+" goes", at)
	}
	tally := load.Stop()
	t.Log("slowest request:", tally.Slowest)
	report(t, "wrong", append(tally.Wrong, load.Verify()...))
}

func TestANodeWithoutItsDiskTakesItsOldPlace(t *testing.T) {
	t.Parallel()
	f, n1 := startSmallCluster(t)
	load := f.StartLoad(f.Principal(n1, "worker", workerGrant...), 2, 20*time.Millisecond, f.Serving)
	load.awaitRequests(t, 50)
	tally, n2, n3 := load.Stop(), f.Node("n2"), f.Node("n3")
	token := f.JoinToken(n1, "n2")
	n2.Process().Kill()
	n3.Process().Kill()
	must(t, os.RemoveAll(n2.Data()))
	n2.Start(token).AwaitLine(t, "cannot do without it now", defaultTimeout)
	n2.follow("run `cloakroom health` at the node that says so", func(string) { n3.Run("") })
	n2.Process().AwaitLine(t, readyLine, defaultTimeout)
	f.AwaitSettled(3, defaultTimeout)
	n1.awaitOutput("counts as wiped", "nodes", "wiped", "n2")
	report(t, "wrong", append(tally.Wrong, load.Verify()...))
}

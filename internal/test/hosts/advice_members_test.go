//go:build linux

package hosts

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestAdviceForNodesThatAreDown(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1 := f.startCluster(1, "n1", "n2", "n3")
	n2, n3 := f.Node("n2"), f.Node("n3")

	n2.stop()
	n1.follow("start it, unless it is restarting", func(string) { n2.Run("") })
	n1.awaitHealthy()

	n2.Process().Kill()
	n3.Process().Kill()
	n1.follow("start the other nodes, or repair the network", func(string) {
		n1.follow("bring the other nodes back", func(string) {
			n1.follow("start it, or repair the network", func(string) { n2.Start(""); n3.Start("") })
		})
	})
	n1.awaitHealthy()

	for _, n := range []*Node{n1, n2, n3} {
		n.Process().Kill()
	}
	n1.restart()
	n1.follow("start that node; if it runs", func(string) { n2.Start(""); n3.Start("") })
	n1.awaitHealthy()

	n1.Do("operator", "settings", "set", "cluster.handover_window", "1s")
	n3.Process().Kill()
	n1.followStanding("start it; if it is gone for good", func(string) {
		// Once this is shown, n3 has been down for longer than cluster.handover_window, so it will need an admission.
		n1.awaitOutput("n3 (not heard of)", "shards", "list")
		n3.Start("")
	})
	n1.follow(" FINGERPRINT` at another node, with the fingerprint from the log of ", func(string) {
		n3.Process().AwaitLine(t, "waits to be admitted", defaultTimeout)
		_, after, _ := strings.Cut(n3.Process().Log(), "fingerprint=")
		n1.Do("operator", "nodes", "admit", "n3", strings.Fields(after)[0])
	})
	n1.awaitHealthy()
}

func TestAdviceForNodesThatLeave(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1 := f.startCluster(1, "n1", "n2", "n3", "n4")
	n2, n4 := f.Node("n2"), f.Node("n4")

	n1.Do("operator", "nodes", "drain", "n4", "--leaders-only")
	n1.follow("to let it lead again, run", func(action string) { n1.runAdvice(action) })
	n1.Do("operator", "nodes", "drain", "n4")
	n1.follow("remove it when it is empty, or run", func(action string) { n1.runAdvice(action) })
	n1.Do("operator", "nodes", "drain", "n4")
	n4.stop()
	n1.follow("`, or start it", func(action string) { n1.runAdvice(action) })
	n1.Do("operator", "nodes", "drain", "n4", "--if-not-removed")
	n1.Do("operator", "nodes", "remove", "n4")
	for _, args := range [][]string{{"nodes", "drain", "n4"}, {"nodes", "drain", "n44", "--if-not-removed"}} {
		if out, _, code := n1.As("operator", args...); code == 0 {
			t.Errorf("%v succeeds: %s", args, out)
		}
	}
	var used string
	n1.followToSize("4", "start the missing nodes, each with a join token", func() {
		n4.Start("")
		n4.followExit("Make a token on a node of the cluster", func() { used = f.JoinToken(n1, "n4"); n4.Start(used) })
	})

	n4.stop()
	must(t, os.Rename(n4.Data(), n4.Data()+".unmounted"))
	n4.Start(used)
	n4.followExit("If this node was in the cluster before, its folder is elsewhere", func() {
		must(t, os.RemoveAll(n4.Data()))
		must(t, os.Rename(n4.Data()+".unmounted", n4.Data()))
		n4.Start(used)
	})
	n1.awaitHealthy()

	n4.stop()
	backup := n4.backUp()
	n4.Run("")
	n4.stop()
	must(t, os.RemoveAll(n4.Data()))
	must(t, os.Rename(backup, n4.Data()))
	n4.Start("")
	n4.followExit("Correct what this message names", func() {
		n4.Process().AwaitLine(t, "remove the node and start it with a new join token", defaultTimeout)
		n1.runAdvice("`cloakroom nodes remove n4 --dead`")
		n4.Start(f.JoinToken(n1, "n4"))
	})
	n1.awaitHealthy()

	n2.Process().Kill()
	n1.follow("start it; if it is gone for good", func(action string) { n1.runAdvice(action) })
	n1.follow("wipe it, then run `cloakroom nodes wiped ", func(action string) {
		must(t, os.RemoveAll(n2.Data()))
		n1.runAdvice(action)
	})
	n1.awaitHealthy()
}

func TestAdviceToDrainFirstLetsAnUnreplicatedNodeStopWithoutLoss(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	f.Shards = 2
	f.Node("n1").editConfig("shards: 2", "shards: 2, replication: 1")
	n1 := f.Bootstrap("n1")
	served := f.depositPeople(n1, 8)
	n1.followToStop("n1", "cluster.replication is 1. Join another node", func() {
		f.Join(n1, "n2")
		n1.Do("operator", "nodes", "drain", "n1")
	})
	n1.Do("operator", "nodes", "drain", "n1", "--cancel")
	n1.followStanding("drain a node before you stop it", func(string) {
		n1.followToStop("n2", "cluster.replication is 1. Run `cloakroom nodes drain ", func() { n1.Do("operator", "nodes", "drain", "n2") })
		f.Node("n2").stop()
		served(n1)
	})
}

// awaitBatch deposits people with long names in one request, until it gets that status code.
func (n *Node) awaitBatch(token string, people, code int) {
	n.fleet.t.Helper()
	person := fmt.Sprintf(`{"fields":{"display_name":%q}}`, strings.Repeat("a", 250))
	batch := `{"subjects":[` + strings.Repeat(person+",", people-1) + person + `]}`
	Await(n.fleet.t, defaultTimeout, func() error {
		if got := n.send(n.fleet.operators, token, "POST", "/v1/subjects/batch", batch).code; got != code {
			return fmt.Errorf("a batch of %d: got %d, want %d", people, got, code)
		}
		return nil
	})
}

func TestAdviceForABatchThatDoesNotFit(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	f.Memory = "limit: 2MiB, lock: off" // two batches fit, and leave a little room
	n1 := f.startCluster(1, "n1")
	token := f.Principal(n1, "worker", workerGrant...)
	n1.awaitBatch(token, 1000, 503)
	n1.follow("send smaller batches", func(string) { n1.awaitBatch(token, 10, 200) })
}

// Between the failures of its replica, a node with too little memory used to look healthy.
func TestAdviceForANodeWithTooLittleMemory(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1 := f.startCluster(1, "n1", "n2", "n3")
	n3 := f.Node("n3")
	limit := func(from, to string) {
		n3.stop()
		n3.editConfig("limit: "+from, "limit: "+to)
		n3.Start("")
	}
	token := f.Principal(n1, "worker", workerGrant...)
	for range 12 {
		n1.awaitBatch(token, 1000, 200)
	}
	limit("64MiB", "6MiB")
	n1.follow("raise memory.limit to at least", func(string) { limit("6MiB", "64MiB") })
	n1.awaitHealthy()
	n1.awaitBatch(token, 1000, 200)

	limit("64MiB", "2MiB")
	n1.follow("raise memory.limit on that node, and restart it", func(string) {
		for range 10 {
			n1.wantProblem(t, "replica-stopped")
			if out, _, code := n1.As("operator", "nodes", "safe-to-stop", "n2"); code != 3 {
				t.Fatalf("exit code %d: %s", code, out)
			}
		}
		n1.Do("operator", "nodes", "safe-to-stop", "n3", "--wait")
		limit("2MiB", "64MiB")
	})
	n1.awaitHealthy()
	n1.awaitOutput("is safe to stop", "nodes", "safe-to-stop", "n2")
}

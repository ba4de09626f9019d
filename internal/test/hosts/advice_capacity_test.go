//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

// depositIsRefused stores a batch of people with long names, and reports whether one of them was refused for lack of memory.
func (n *Node) depositIsRefused(token string, people int) bool {
	person := fmt.Sprintf(`{"fields":{"display_name":%q}}`, strings.Repeat("a", 900))
	got := n.send(n.fleet.operators, token, "POST", "/v1/subjects/batch", `{"subjects":[`+strings.Repeat(person+",", people-1)+person+`]}`)
	return strings.Contains(string(got.body), "memory-full")
}

func (n *Node) isWell() error {
	if out, stderr, code := n.As("operator", "health"); code != 0 {
		return errors.New(out + stderr)
	}
	return nil
}

// startFilled starts four nodes with four shards, and fills them until one has only so many bytes left for deposits.
func (f *Fleet) startFilled(limit string, left int64) (n1 *Node, token string) {
	f.Memory = "limit: " + limit + ", lock: off"
	n1 = f.startCluster(4, "n1", "n2", "n3", "n4")
	Await(f.t, defaultTimeout, func() error { return errors.Join(n1.Balanced("n1", "n2", "n3", "n4"), n1.isWell()) })
	token = f.Principal(n1, "worker", workerGrant...)
	Await(f.t, 3*defaultTimeout, func() error {
		var node struct {
			Free int64 `json:"memory_free"`
		}
		if must(f.t, n1.getJSON("/v1/sys/nodes/n1", &node)); node.Free > left {
			n1.depositIsRefused(token, 500)
			return fmt.Errorf("%d bytes are left", node.Free)
		}
		return nil
	})
	n1.Do("operator", "settings", "set", "cluster.dead_after", "5s")
	return n1, token
}

// The repair after a slow reboot used to fill the other nodes, so that every deposit failed.
func TestAdviceWhenThreeNodesCannotTakeOverFromTheFourth(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1, token := f.startFilled("24MiB", 7<<19)
	n4, metrics := f.Node("n4"), f.Principal(n1, "prometheus", "--action", "metrics")
	metricIsZero := func() bool {
		page := send(f.operators, metrics, "n1", "GET", "https://"+n1.Place.Address(Operator)+"/metrics", "")
		return strings.Contains(string(page.body), "\ncloakroom_capacity_shortage_bytes 0\n")
	}
	depositUntil := func(met func() error) {
		t.Helper()
		Await(t, defaultTimeout, func() error {
			if n1.depositIsRefused(token, 1) {
				t.Fatal("a deposit was refused")
			}
			return met()
		})
	}
	n1.awaitOutput("were lost, the other nodes would have no room for", "health")
	n1.awaitOutput(" non-voter", "shards", "list")
	if metricIsZero() {
		t.Error("the metric shows no shortage")
	}

	n4.Process().Kill()
	killed := time.Now()
	depositUntil(func() error {
		if time.Since(killed) < 10*time.Second {
			return errors.New("a repair could still begin")
		}
		return nil
	})
	n1.awaitOutput("are missing, and the running nodes have no room for", "health")
	n1.awaitOutput("so keep it running", "nodes", "remove", "n2", "--dead")
	n1.followToStop("n2", "have too few copies, and no running node has room for more", func() {
		n4.Start("")
		depositUntil(n1.isWell)
	})

	for flag, want := range map[string]int{"--no-wait": 0, "--no-wait=false": 3} {
		if _, stderr, code := n1.As("operator", "nodes", "drain", "n4", flag); code != want || !strings.Contains(stderr, "MiB of replicas: join 1 more node") {
			t.Errorf("drain %s: exit code %d\n%s", flag, code, stderr)
		}
	}
	n1.awaitOutput("its drain has not finished", "nodes", "remove", "n4")
	n1.followStanding("join 1 more node with as much memory as n1", func(string) { f.Join(n1, "n5") })
	n1.Do("operator", "nodes", "drain", "n4")
	n1.follow("join 1 more node with as much memory as n1", func(string) { n1.Do("operator", "nodes", "drain", "n4", "--cancel") })
	depositUntil(n1.isWell)
	if !metricIsZero() {
		t.Error("the metric still shows a shortage")
	}
}

func TestAdviceWhenTheOnlyNodeCannotLoadItsData(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1, was := f.startCluster(2, "n1"), "64MiB"
	token := f.Principal(n1, "worker", workerGrant...)
	for range 8 {
		n1.awaitBatch(token, 1000, 200)
	}
	restartWith := func(limit string) {
		n1.stop()
		n1.editConfig("limit: "+was, "limit: "+limit)
		was = limit
		n1.Start("")
		n1.unseal()
	}
	restartWith("1MiB")
	n1.follow("with a higher memory.limit or, if that is not set", func(string) { restartWith("5MiB") })
	n1.follow("raise memory.limit to at least", func(action string) { restartWith(regexp.MustCompile(`\d+MiB`).FindString(action)) })
	n1.awaitHealthy()
	n1.awaitBatch(token, 10, 200)
}

// Such a node used to advise starting the nodes that it knew, which were removed too.
func TestAdviceForARemovedNodeWhosePeersAreGone(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	f.Node("n1").editConfig("shards: 4", "shards: 1, replication: 1")
	old := f.startCluster(1, "n1")
	for _, name := range []string{"n2", "n3", "n4"} {
		f.Join(old, name)
		next := f.Node(name)
		next.Do("operator", "nodes", "drain", old.Name)
		if old.Name == "n2" {
			old.stop() // so it never learns of its removal
		}
		next.Do("operator", "nodes", "remove", old.Name)
		old.Process().AwaitEnd(t, defaultTimeout)
		old = next
	}
	rejoin := func(n *Node) func(string) {
		n.Start("")
		return func(action string) {
			if strings.Contains(action, "start that") {
				t.Errorf("%s advises: %s", n.Name, action)
			}
			n.stop()
			f.Join(old, n.Name)
		}
	}
	f.Node("n1").followStanding("to bring it back, start it with a new token", rejoin(f.Node("n1")))
	f.Node("n2").followStanding("as removed, stop it, or start it with a new join token", rejoin(f.Node("n2")))
	old.Do("operator", "health", "--wait", "--nodes", "3")
}

//go:build linux

package hosts

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"
)

// The command line refuses an operator's mistakes, and says what to do instead. The cluster is
// unchanged afterwards, and nodes that join and leave cleanly leak nothing.
func TestOperatorMistakesGetAdvice(t *testing.T) {
	t.Parallel() // most of the time it waits
	f, n1 := startThreeNodes(t, nil)
	checkMistakes(t, f, n1)
	joinsAndLeaves(t, f, n1)
}

func checkMistakes(t *testing.T, f *Fleet, n1 *Node) {
	says := func(code int, want, role string, args ...string) {
		t.Helper()
		if out, stderr, got := n1.As(role, args...); got != code || !strings.Contains(out+stderr, want) {
			t.Errorf("%s as %s: exit code %d, want %d and %q:\n%s%s", strings.Join(args, " "), role, got, code, want, out, stderr)
		}
	}
	says(3, "Add a node and drain again", "operator", "nodes", "drain", "n3")
	says(0, "draining, nowhere to go", "operator", "nodes", "list")
	says(1, "its drain has not finished", "operator", "nodes", "remove", "n3")
	says(0, "keeps replicas until another node joins", "operator", "health", "--wait")
	says(0, "stop it only for a restart", "operator", "nodes", "safe-to-stop", "n3", "--wait")
	says(0, "like the others again", "operator", "nodes", "drain", "n3", "--cancel")
	says(1, "the action operate", "access", "nodes", "drain", "n3")
	id := "00000000-0000-4000-8000-000000000000"
	if _, stderr, code := f.Try("get", id, "--addr", n1.URL(), "--token-file", f.token("operator")); code != 1 || !strings.Contains(stderr, "the action read") {
		t.Errorf("an operator reads: %d %s", code, stderr)
	}

	const anew = "cloakroom join-token create"
	refused := func(n *Node, token, want string) {
		t.Helper()
		p := n.Start(token)
		if code := p.AwaitEnd(t, defaultTimeout); code != 1 || !strings.Contains(p.Log(), want) || !strings.Contains(p.Log(), anew) {
			t.Errorf("%s: exit code %d, want 1, %q and %q:\n%s", n.Name, code, want, anew, p.Log())
		}
	}
	token, n4 := f.JoinToken(n1, "n4"), f.Node("n4")
	n4.Run(token)
	refused(f.Node("n5"), token, "was used for n4 before")
	n4.Process().Kill()
	says(0, "n4 is removed", "operator", "nodes", "remove", "n4", "--dead")
	refused(n4, "", "removed from the cluster")
}

// Two of the directory's three voters die together. The other nodes serve their subjects until the
// directory lease expires. Then permissions cannot be checked, so all requests are refused until a
// voter returns.
func TestWithoutADirectoryMajorityNodesServeOnlyUntilTheirViewExpires(t *testing.T) {
	t.Parallel() // most of the time it waits
	f, n1 := startThreeNodes(t, nil)
	f.Join(n1, "n4")
	Await(t, time.Minute, func() error { return n1.Balanced("n1", "n2", "n3", "n4") })
	token := f.Principal(n1, "worker", workerGrant...)
	sight, err := n1.Groups()
	must(t, err)
	var dead []*Node
	for _, m := range sight.Directory.Members {
		if m.State == "voter" && len(dead) < 2 {
			dead = append(dead, f.Node(m.Node))
		}
	}
	for _, n := range dead {
		n.Process().Kill()
	}
	at := f.Serving()[0]
	client := f.Client()
	defer client.CloseIdleConnections()
	served := f.writeAndReadBack(at, token)
	if len(served) == 0 {
		t.Fatalf("%s serves nobody any more", at.Name)
	}
	get := func() response { return at.send(client, token, "GET", "/v1/subjects/"+served[0], "") }
	stale := func(a response) error {
		if a.code == 503 && strings.Contains(string(a.body), "/problems/directory-stale") {
			return nil
		}
		return fmt.Errorf("the lease is over: %v", a)
	}
	t.Logf("%d subjects are served, for another %v", len(served), Await(t, time.Minute, func() error { return stale(get()) }))
	if err := stale(at.send(client, token, "PUT", "/v1/subjects/"+served[0], `{"fields":{"display_name":"late"}}`)); err != nil {
		t.Error(err)
	}
	if out := at.Do("operator", "status"); !strings.Contains(out, "has no majority") {
		t.Errorf("status:\n%s", out)
	}
	dead[0].Start("")
	Await(t, time.Minute, func() error {
		if a := get(); a.code != 200 || !strings.Contains(string(a.body), "early") {
			return fmt.Errorf("one is back: %v", a)
		}
		return nil
	})
}

// writeAndReadBack writes many new subjects at one node, and returns those that it accepted and could read back immediately.
func (f *Fleet) writeAndReadBack(at *Node, token string) (ids []string) {
	client := f.Client()
	defer client.CloseIdleConnections()
	rng := rand.New(rand.NewPCG(rand.Uint64(), 1))
	var mu sync.Mutex
	var all sync.WaitGroup
	for range 48 {
		id := newID(rng)
		all.Go(func() { // ends with its requests
			if at.send(client, token, "PUT", "/v1/subjects/"+id, `{"fields":{"display_name":"early"}}`).code == 201 &&
				at.send(client, token, "GET", "/v1/subjects/"+id, "").code == 200 {
				mu.Lock()
				defer mu.Unlock()
				ids = append(ids, id)
			}
		})
	}
	all.Wait()
	return ids
}

package node_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"
)

// A write with an idempotency key is applied once, whichever nodes its retries reach. Another body
// with the same key is refused.
func TestRetryOnAnotherNodeIsAppliedOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		before, mine := countSubjects(t, nodes), newKey()
		put := "/v1/subjects/" + newID()
		patched := nodes[0].deposit(ada)
		for i, write := range []struct{ method, path, body, other string }{
			{"POST", "/v1/subjects", ada, `{"fields":{"email":"eve@example.org"}}`},
			{"POST", "/v1/subjects", `{"fields":{"email":"ada@example.org"},"ttl":"2h"}`, `{"fields":{"email":"ada@example.org"},"ttl":"3h"}`},
			{"PUT", put, ada, `{"fields":{"email":"eve@example.org"}}`},
			{"PATCH", put, `{"fields":{"email":"king@example.org"}}`, `{"fields":{"email":null}}`},
			{"PATCH", "/v1/subjects/" + patched.ID, `{"fields":{"email":null}}`, ada},
		} {
			key := []string{"Idempotency-Key", fmt.Sprintf("%s-%d", mine, i)}
			first := nodes[0].call(write.method, write.path, write.body, key...)
			if first.status/100 != 2 {
				t.Fatalf("%s: status %d %s", write.method, first.status, first.problem())
			}
			for range 2 {
				for k, h := range nodes {
					again := h.call(write.method, write.path, write.body, key...)
					if again.body != first.body || again.status != first.status && write.method != "PUT" || again.status/100 != 2 {
						t.Errorf("%s on node %d: %d, another answer: %v", write.method, k+1, again.status, again.body != first.body)
					}
					h.call(write.method, write.path, write.other, key...).want(t, 422, "idempotency")
				}
			}
		}
		// A key belongs to one caller and one request: a DELETE with the key of a PATCH is another
		// request.
		nodes[1].call("PATCH", put, ada, "Idempotency-Key", mine).want(t, 200, "")
		nodes[2].call("DELETE", put, "", "Idempotency-Key", mine).want(t, 422, "idempotency")
		await(t, "four subjects are stored", func() bool { return nodes[0].node.Subjects() == before+4 })
	})
}

// A retry of a whole batch keeps the items that were stored, with the same ids.
func TestABatchRetriedOnAnotherNodeIsStoredOnceAndGetsTheSameAnswer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		before, key := countSubjects(t, nodes), newKey()
		items := make([]string, 40)
		for i := range items {
			items[i] = fmt.Sprintf(`{"fields":{"display_name":"Person %d"}}`, i)
		}
		items[7] = `{"id":"` + newID() + `","fields":{"display_name":"Chosen"}}`
		body := `{"subjects":[` + strings.Join(items, ",") + `]}`
		first := nodes[0].call("POST", "/v1/subjects/batch", body, "Idempotency-Key", key).want(t, 200, "")
		for k, h := range nodes {
			if again := h.call("POST", "/v1/subjects/batch", body, "Idempotency-Key", key).want(t, 200, ""); again.body != first.body {
				t.Errorf("node %d answers the repetition otherwise", k+1)
			}
		}
		// Another body with the same key overwrites no item.
		var out struct {
			Results []struct{ Problem struct{ Type string } }
		}
		other := strings.ReplaceAll(body, "Person", "Nobody")
		nodes[1].call("POST", "/v1/subjects/batch", other, "Idempotency-Key", key).want(t, 200, "").decode(t, &out)
		for i, r := range out.Results {
			if r.Problem.Type != "/problems/idempotency" {
				t.Fatalf("item %d: %q, want idempotency", i, r.Problem.Type)
			}
		}
		await(t, "each is stored once", func() bool { return nodes[0].node.Subjects() == before+len(items) })
	})
}

// checkFailoverResponse checks that a write during a failover either succeeded or got one of the two
// errors that tell a client how to retry.
func checkFailoverResponse(t *testing.T, what string, a response) (done bool) {
	t.Helper()
	switch {
	case a.status/100 == 2:
		return true
	case a.status == 503 || a.status == 504 && a.problem() == "/problems/outcome-unknown":
		return false
	}
	t.Errorf("%s: %d %s", what, a.status, a.problem())
	return false
}

// Leaders die while writes are in flight. Each write is retried at any node until it is acknowledged,
// and must be applied exactly once.
func TestWritesAreDoneOnceWhenLeadersDie(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		seed := uint64(time.Now().UnixNano())
		t.Logf("seed %d", seed)
		dies := rand.New(rand.NewPCG(seed, 1)).IntN(3)
		rest := []*testNode{nodes[(dies+1)%3], nodes[(dies+2)%3]}
		const writers = 8
		var wait sync.WaitGroup
		created := make([][]string, writers)
		begun := make(chan struct{}, writers*100)
		for w := range writers {
			wait.Go(func() {
				for n := range 40 {
					key := fmt.Sprintf("w%d-%d", w, n)
					body := fmt.Sprintf(`{"fields":{"display_name":"Person %s"}}`, key)
					created[w] = append(created[w], writeOnce(t, rest, "POST", "/v1/subjects", body, key))
					begun <- struct{}{}
				}
			})
		}
		for range writers * 10 {
			<-begun
		}
		nodes[dies].crash()
		wait.Wait()
		ids := map[string]bool{}
		for w := range created {
			for n, id := range created[w] {
				ids[id] = true
				want := fmt.Sprintf("Person w%d-%d", w, n)
				if p := rest[n%2].resolveLatest([]string{id}, `["display_name"]`); p.Subjects[id]["display_name"] != want {
					t.Errorf("%s is not served", want)
				}
			}
		}
		if len(ids) != writers*40 {
			t.Errorf("%d ids, want %d", len(ids), writers*40)
		}
		await(t, "each is stored once", func() bool { return rest[0].node.Subjects() == len(ids) })
	})
}

// writeOnce repeats a write with its key on alternating nodes until it is
// acknowledged, and returns the id.
func writeOnce(t *testing.T, nodes []*testNode, method, path, body, key string) string {
	for try := range 50 {
		a := nodes[try%len(nodes)].call(method, path, body, "Idempotency-Key", key)
		if checkFailoverResponse(t, method, a) {
			var d deposited
			if err := json.Unmarshal([]byte(a.body), &d); err != nil {
				t.Errorf("%s: %v", method, err)
			}
			return d.ID
		}
	}
	t.Errorf("%s: never acknowledged", method)
	return ""
}

// Updates and erasures during a failover are applied once too. The version shows that for an update,
// and an erasure leaves one record.
func TestChangesAreDoneOnceWhenTheirLeaderDies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		d := nodes[0].deposit(ada)
		path := "/v1/subjects/" + d.ID
		dies := 0
		for i, h := range nodes {
			if h.node.Leads(nodes[0].node.ShardOf(d.ID)) {
				dies = i
			}
		}
		rest := []*testNode{nodes[(dies+1)%3], nodes[(dies+2)%3]}
		nodes[dies].crash()
		writeOnce(t, rest, "PUT", path, `{"fields":{"display_name":"Ada","email":"a@example.org"}}`, "k1")
		version := func(key, method, body string) string {
			a := rest[0].call(method, path, body, "Idempotency-Key", key).want(t, 200, "")
			var out deposited
			a.decode(t, &out)
			return out.Version
		}
		v := version("k1", "PUT", `{"fields":{"display_name":"Ada","email":"a@example.org"}}`)
		writeOnce(t, rest, "PATCH", path, `{"fields":{"email":null}}`, "k2")
		if w := version("k2", "PATCH", `{"fields":{"email":null}}`); w == v {
			t.Error("the patch changed nothing")
		}
		writeOnce(t, rest, "DELETE", path, "", "k3")
		rest[1].call("PATCH", path, `{"fields":{"email":null}}`, "Idempotency-Key", "k2").want(t, 409, "erased")
		await(t, "no replica has it any more", func() bool { return rest[0].node.Subjects() == 0 && rest[1].node.Subjects() == 0 })
	})
}

// A retry that arrives after another caller's writes must not undo them, or bring back an erased
// subject.
func TestALateRetryUndoesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		key := newKey()
		d := nodes[0].deposit(`{"fields":{"display_name":"Ada"}}`)
		path := "/v1/subjects/" + d.ID
		first := `{"fields":{"email":"ada@example.org"}}`
		before := nodes[0].callWithRetry("PATCH", path, first, "Idempotency-Key", key).want(t, 200, "").body
		nodes[1].callWithRetry("PATCH", path, `{"fields":{"email":null,"display_name":"Grace"}}`).want(t, 200, "")
		for _, h := range nodes {
			if again := h.callWithRetry("PATCH", path, first, "Idempotency-Key", key).want(t, 200, "").body; again != before {
				t.Errorf("the retry answers %s, the first try %s", again, before)
			}
			p := h.resolveLatest([]string{d.ID}, `["email","display_name"]`)
			if got := p.Subjects[d.ID]; got["email"] != nil || got["display_name"] != "Grace" {
				t.Errorf("after the retry: %v", got)
			}
		}
		var v struct{ Version string }
		nodes[0].callWithRetry("PATCH", path, first, "Idempotency-Key", key).decode(t, &v)
		nodes[2].callWithRetry("PATCH", path, `{"fields":{"email":"b@example.org"}}`, "If-Match", `"`+v.Version+`"`).want(t, 412, "version")
	})
}

package node_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node"
)

// ledgerSize returns the number of erasures in this node's replica of the directory.
func (h *testNode) ledgerSize() int {
	h.t.Helper()
	var s struct{ Ledger int }
	h.call("GET", "/v1/sys/status", "").want(h.t, 200, "").decode(h.t, &s)
	return s.Ledger
}

// Once an erasure is acknowledged, no node serves the value at any consistency level. It does not
// matter which node served the value last, or which node erased it.
func TestAnErasedValueIsServedNowhere(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		var took []time.Duration
		for i := range 30 {
			var d deposited
			made := nodes[i%3].call("POST", "/v1/subjects", ada).want(t, 201, "")
			made.decode(t, &d)
			path := "/v1/subjects/" + d.ID
			for _, h := range nodes { // every replica answers from memory
				if p := h.resolve([]string{d.ID}, `["email"]`, indexHeader, made.header.Get(indexHeader)); len(p.Subjects) != 1 {
					t.Fatalf("deposit %d is not served", i)
				}
			}
			whole := i%2 == 0
			began := time.Now()
			if whole {
				nodes[(i+1)%3].call("DELETE", path, "").want(t, 200, "")
			} else {
				nodes[(i+1)%3].call("PATCH", path, `{"fields":{"email":null}}`).want(t, 200, "")
			}
			took = append(took, time.Since(began))
			for k, h := range nodes {
				for _, level := range []string{"lease", "linearizable"} {
					p := h.resolve([]string{d.ID}, `["email"]`, "Cloakroom-Consistency", level)
					if p.Subjects[d.ID]["email"] != nil || whole != (len(p.Missing) == 1) {
						t.Fatalf("erasure %d: node %d still serves it at level %s", i, k+1, level)
					}
				}
			}
		}
		var sum time.Duration
		for _, d := range took {
			sum += d
		}
		t.Logf("an erasure takes %v on average", sum/time.Duration(len(took)))
	})
}

// A restore relies on the ledger. An erasure is recorded there before it is acknowledged, and only
// once, however often it is requested.
func TestErasuresAreRecordedInTheLedger(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		before := countErasures(t, nodes)
		d, other := nodes[0].deposit(ada), nodes[1].deposit(ada)
		known := func(want int) {
			t.Helper()
			for k, h := range nodes { // a follower of the directory may be a moment behind
				await(t, fmt.Sprintf("node %d knows of %d erasures more than %d, it says %d", k+1, want, before, h.ledgerSize()), func() bool { return h.ledgerSize() == before+want })
			}
		}
		erase := func(h *testNode) string {
			return h.call("DELETE", "/v1/subjects/"+d.ID, "").want(t, 200, "").body
		}
		receipt := erase(nodes[0])
		known(1)
		for _, h := range nodes {
			if erase(h) != receipt {
				t.Error("another receipt")
			}
		}
		known(1)
		key := newKey()
		patch := `{"fields":{"email":null,"phone":null,"display_name":"Ada King"}}`
		nodes[2].call("PATCH", "/v1/subjects/"+other.ID, patch, "Idempotency-Key", key).want(t, 200, "")
		known(2) // the fields share a row
		nodes[1].call("PATCH", "/v1/subjects/"+other.ID, patch, "Idempotency-Key", key).want(t, 200, "")
		known(2)
		// Other writes add nothing to the ledger.
		nodes[0].call("PUT", "/v1/subjects/"+other.ID, `{"fields":{"email":"a@example.org"}}`).want(t, 200, "")
		nodes[0].call("PATCH", "/v1/subjects/"+other.ID, `{"fields":{"email":"b@example.org"}}`).want(t, 200, "")
		nodes[0].call("DELETE", "/v1/subjects/00000000-0000-4000-8000-000000000001", "").want(t, 404, "not-found")
		known(2)
	})
}

// Every node refuses writes to an erased id, including retries of earlier writes.
func TestNothingIsWrittenUnderAnErasedID(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		before, key := countSubjects(t, nodes), newKey()
		d := nodes[0].deposit(ada, "Idempotency-Key", key+"-1")
		path := "/v1/subjects/" + d.ID
		put := `{"fields":{"email":"king@example.org"}}`
		nodes[1].call("PUT", path, put, "Idempotency-Key", key+"-2").want(t, 200, "")
		nodes[2].call("PATCH", path, put, "Idempotency-Key", key+"-3").want(t, 200, "")
		receipt := nodes[1].call("DELETE", path, "", "Idempotency-Key", key+"-4").want(t, 200, "").body
		for i, h := range nodes {
			h.call("POST", "/v1/subjects", ada, "Idempotency-Key", key+"-1").want(t, 409, "erased")
			h.call("PUT", path, put, "Idempotency-Key", key+"-2").want(t, 409, "erased")
			h.call("PUT", path, put).want(t, 409, "erased")
			h.call("PATCH", path, put, "Idempotency-Key", key+"-3").want(t, 409, "erased")
			h.call("PATCH", path, `{"fields":{"email":null}}`).want(t, 409, "erased")
			batch := h.call("POST", "/v1/subjects/batch", `{"subjects":[{"id":"`+d.ID+`","fields":{"email":"king@example.org"}}]}`).want(t, 200, "")
			if !strings.Contains(batch.body, "/problems/erased") {
				t.Errorf("node %d: a batch writes under an erased id", i+1)
			}
			for _, k := range []string{key + "-4", key + "-5", ""} {
				headers := []string{"Idempotency-Key", k}
				if k == "" {
					headers = nil
				}
				if h.call("DELETE", path, "", headers...).want(t, 200, "").body != receipt {
					t.Errorf("node %d, key %q: another receipt", i+1, k)
				}
			}
		}
		if now := countSubjects(t, nodes); now != before {
			t.Errorf("%d subjects live, want %d as before", now, before)
		}
	})
}

// An erasure races with every kind of write, from every node. Each write finishes before the erasure
// or is refused, so no value is visible after the erasure is acknowledged.
func TestNoValueIsServedAfterAnErasureThatRacesWithWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		before, records := countSubjects(t, nodes), nodes[0].node.Records()
		for round := range 12 {
			d := nodes[round%3].deposit(ada)
			path := "/v1/subjects/" + d.ID
			var race sync.WaitGroup
			stop := make(chan struct{})
			for i, h := range nodes {
				race.Go(func() {
					for n := 0; ; n++ {
						select {
						case <-stop:
							return
						case <-time.After(time.Duration(n) * time.Millisecond / 4): // an erasure may wait for a lease
						}
						var a response
						switch (n + i) % 3 {
						case 0:
							a = h.call("PUT", path, fmt.Sprintf(`{"fields":{"email":"p%d@example.org"}}`, n))
						case 1:
							a = h.call("PATCH", path, fmt.Sprintf(`{"fields":{"display_name":"Ada %d","email":null}}`, n))
						case 2:
							a = h.call("POST", "/v1/subjects/batch", fmt.Sprintf(`{"subjects":[{"id":"%s","fields":{"email":"b%d@example.org"}}]}`, d.ID, n))
						}
						if a.status != 200 && a.status != 503 && a.status != 504 && a.problem() != "/problems/erased" && a.problem() != "/problems/version" {
							t.Errorf("round %d: a write got %d %s", round, a.status, a.problem())
						}
					}
				})
			}
			receipts := make([]string, 3)
			var erasers sync.WaitGroup
			for i, h := range nodes { // all erase at the same time, and all get the one receipt
				erasers.Go(func() {
					receipts[i] = h.call("DELETE", path, "").want(t, 200, "").body
					for k, other := range nodes {
						if p := other.resolve([]string{d.ID}, `["display_name","email"]`); len(p.Missing) != 1 {
							t.Errorf("round %d: erased at node %d, and node %d serves it", round, i+1, k+1)
						}
					}
				})
			}
			erasers.Wait()
			close(stop)
			race.Wait()
			if receipts[0] != receipts[1] || receipts[1] != receipts[2] {
				t.Errorf("round %d: receipts differ", round)
			}
			for k, h := range nodes {
				if p := h.resolve([]string{d.ID}, `["display_name","email"]`); len(p.Missing) != 1 {
					t.Errorf("round %d: node %d serves it after the race", round, k+1)
				}
			}
		}
		await(t, "12 marks are all that is kept", func() bool {
			return nodes[0].node.Subjects() == before && nodes[0].node.Records() == records+12
		})
	})
}

// An erasure that is not confirmed in time returns outcome-unknown, never "nothing was done", and a
// retry completes it. The test stops the lease clock until then, so that the dead node's leases do not
// expire.
func TestAnUnconfirmedErasureReturnsOutcomeUnknownAndARetryCompletesIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var u uptime
		nodes := mustStartCluster(t, 3, func(cfg *node.Config) {
			cfg.Limits.Request, cfg.Uptime = 800*time.Millisecond, u.now
		})
		ids := make([]string, 8)
		for i := range ids {
			ids[i] = nodes[0].deposit(ada).ID
		}
		silent := follower(nodes)
		for _, id := range ids {
			await(t, "the node has a lease of every shard", func() bool {
				return len(nodes[silent].resolve([]string{id}, `["email"]`).Subjects) == 1
			})
		}
		nodes[silent].crash()
		h := nodes[(silent+1)%3]
		erase := func(i int) response { // every other one a field only
			if i%2 == 0 {
				return h.call("DELETE", "/v1/subjects/"+ids[i], "")
			}
			return h.call("PATCH", "/v1/subjects/"+ids[i], `{"fields":{"email":null}}`)
		}
		var erasing sync.WaitGroup
		for i := range ids {
			erasing.Go(func() {
				a := erase(i)
				for end := time.Now().Add(time.Minute); a.status == 503 && time.Now().Before(end); a = erase(i) { // nothing was done: the shard has no leader yet
					<-time.After(10 * time.Millisecond)
				}
				if a.status != 504 || a.problem() != "/problems/outcome-unknown" {
					t.Errorf("erasure %d: %d %s, want outcome-unknown", i, a.status, a.problem())
				}
			})
		}
		erasing.Wait()
		for i, id := range ids {
			await(t, "the erasure is confirmed", func() bool {
				u.advance(time.Second)
				return erase(i).status == 200
			})
			if p := h.resolve([]string{id}, `["email"]`); p.Subjects[id]["email"] != nil {
				t.Errorf("erasure %d was confirmed, and the value is served", i)
			}
		}
	})
}

// follower returns the index of the node that leads the fewest shards.
func follower(nodes []*testNode) int {
	leads := make([]int, len(nodes))
	for i, h := range nodes {
		for shard := range 2 {
			if h.node.Leads(cloakroom.ShardID(shard)) {
				leads[i]++
			}
		}
	}
	least := 0
	for i := range leads {
		if leads[i] < leads[least] {
			least = i
		}
	}
	return least
}

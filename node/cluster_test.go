package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/node/internal/api"
)

func TestWritesAndErasuresAtOneNodeAreSeenAtTheOthers(t *testing.T) {
	t.Parallel()
	nodes := mustStartCluster(t, 3, withLockedMemory(t))
	if page := nodes[0].call("GET", "/metrics", "").want(t, 200, "").body; !strings.Contains(page, "\ncloakroom_memory_locked_bytes") {
		t.Error("nothing is locked")
	}
	d := nodes[1].deposit(ada, "Idempotency-Key", "k1")
	for i, h := range nodes {
		if again := h.deposit(ada, "Idempotency-Key", "k1"); again != d {
			t.Errorf("node %d: a retry made another subject", i+1)
		}
		await(t, "every node resolves what another took", func() bool {
			return h.resolve([]string{d.ID}, `["display_name"]`).Subjects[d.ID]["display_name"] == "Ada Lovelace"
		})
	}
	nodes[0].call("PATCH", "/v1/subjects/"+d.ID, `{"fields":{"display_name":"Ada King"}}`).want(t, 200, "")
	if got := nodes[2].call("GET", "/v1/subjects/"+d.ID, "", "Cloakroom-Consistency", "linearizable").want(t, 200, ""); !strings.Contains(got.body, "Ada King") {
		t.Error("a change is not seen by another node")
	}
	receipt := nodes[2].call("DELETE", "/v1/subjects/"+d.ID, "").want(t, 200, "").body
	for i, h := range nodes {
		h.call("GET", "/v1/subjects/"+d.ID, "").want(t, 404, "not-found")
		if again := h.call("DELETE", "/v1/subjects/"+d.ID, "").want(t, 200, "").body; again != receipt {
			t.Errorf("node %d signs another receipt", i+1)
		}
	}
}

// A schema that is set at one node applies at all nodes as soon as a shard has seen it, even for a
// caller that was authenticated earlier.
func TestASchemaIsInForceEverywhere(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		for epoch := 1; epoch <= 8; epoch++ {
			caller, err := nodes[1].node.APICallers().Authenticate([]byte(allToken), "")
			if err != nil {
				t.Fatal(err)
			}
			body := fmt.Sprintf(`{"epoch":%d,"fields":[{"name":"display_name","type":"text","purposes":["display"],"max_retention":"%dh"}]}`, epoch, 8760+epoch)
			nodes[0].call("PUT", "/v1/schema", body).want(t, 200, "")
			for range 8 { // so that every shard learns of the schema
				nodes[0].deposit(`{"fields":{"display_name":"Grace Hopper"}}`)
			}
			for i := range 8 {
				deposit := &api.Deposit{Fields: []api.FieldValue{{Name: []byte("display_name"), Kind: api.String, Value: []byte("Ada")}}}
				if _, err := nodes[1].node.APIRoutes().Writer.Deposit(t.Context(), &api.WriteRequest{Request: &api.Request{Caller: caller}}, deposit); err != nil {
					t.Fatalf("epoch %d, deposit %d at another node: %v", epoch, i, err)
				}
			}
		}
	})
}

func TestANodeThatDiedComesBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		var ids []string
		for i := range 50 {
			ids = append(ids, nodes[i%3].deposit(ada).ID)
		}
		address := nodes[1].node.ClusterAddr()
		await(t, "another node can be stopped", func() bool {
			safe, _, err := nodes[0].node.Operators().SafeToStop(t.Context(), "n3")
			return safe && err == nil
		})
		nodes[1].crash()
		// The answer must change at once, although all nodes have heard from n2 recently.
		if safe, why, err := nodes[0].node.Operators().SafeToStop(t.Context(), "n3"); safe || err != nil || !strings.Contains(why[0], "n2 does not answer") {
			t.Errorf("with n2 dead n3 is said to be safe to stop: %v %q %v", safe, why, err)
		}
		if s, err := nodes[0].node.Operators().FullStatus(t.Context()); err != nil || strings.Contains(string(s), `"leader":"n2"`) {
			t.Errorf("dead n2 is said to lead: %s %v", s, err)
		}
		if err := nodes[1].node.Kill(); err != nil {
			t.Errorf("killed twice: %v", err)
		}
		rest := []*testNode{nodes[0], nodes[2]}
		erased := ids[0]
		rest[0].call("DELETE", "/v1/subjects/"+erased, "").want(t, 200, "")
		ids = append(ids[1:], rest[1].deposit(ada).ID)
		nodes[1] = mustStart(t, joining(rest, "n2", address))
		waitSettled(t, nodes)
		if got := nodes[1].node.ClusterAddr(); got != address {
			t.Errorf("it came back at %s, was at %s", got, address)
		}
		p := nodes[1].resolveLatest(append(ids, erased), `["display_name"]`)
		if len(p.Subjects) != len(ids) || len(p.Missing) != 1 {
			t.Errorf("it knows %d of %d subjects, and misses %d", len(p.Subjects), len(ids), len(p.Missing))
		}
		await(t, "its own replicas hold every subject", func() bool { return nodes[1].node.Subjects() == len(ids) })
	})
}

// After the log is compacted, a returning node gets its shards as snapshots. It accepts only snapshots
// that are sealed and signed.
func TestANodeThatComesBackIsSentSealedSnapshots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		change := withShards(1)
		nodes := mustStartCluster(t, 3, change)
		const fresh = "\ncloakroom_snapshots_opened_total 0\n"
		cut := func() bool {
			return !strings.Contains(nodes[0].call("GET", "/metrics", "").body, "\ncloakroom_shard_compactions_total{shard=\"0\"} 0\n")
		}
		large := `{"fields":{"address":{"street":"` + strings.Repeat("Long Street ", 300) + `"}}}`
		var ids []string
		for !cut() {
			if len(ids) > 2000 {
				t.Fatal("2000 large values have not cut the log")
			}
			for range 20 {
				ids = append(ids, nodes[0].deposit(large).ID)
			}
		}
		address := nodes[1].node.ClusterAddr()
		nodes[1].crash()
		nodes[1] = mustStart(t, joining([]*testNode{nodes[0], nodes[2]}, "n2", address), change)
		waitSettled(t, nodes)
		page := nodes[1].call("GET", "/metrics", "").want(t, 200, "").body
		if strings.Contains(page, fresh) || !strings.Contains(page, "\ncloakroom_snapshots_opened_total ") {
			t.Error("it came back without a sealed snapshot")
		}
		await(t, "its replica holds every subject", func() bool { return nodes[1].node.Subjects() == len(ids) })
		if p := nodes[1].resolveLatest(ids[len(ids)-20:], `["address"]`); len(p.Subjects) != 20 {
			t.Errorf("%d of 20 subjects are answered", len(p.Subjects))
		}
	})
}

// Two nodes with the same name would be counted as one.
func TestANodeCannotJoinUnderTheNameOfAMember(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		if err := openNode(t, with(devConfig(), joining(nodes, "n2", freePort(t)), withShards(2))).runInBackground().waitFailed(); !errors.Is(err, cloakroom.ErrConflict) {
			t.Errorf("got %v, want a conflict", err)
		}
		d := nodes[1].deposit(ada)
		if p := nodes[2].resolveLatest([]string{d.ID}, `["email"]`); len(p.Subjects) != 1 {
			t.Error("the cluster suffered")
		}
	})
}

// Without a majority, a node reports what it cannot serve. 503 means that nothing was done.
func TestANodeWithoutAMajorityAnswers503AndReportsItInItsStatus(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, func(cfg *node.Config) {
			cfg.Limits.Read, cfg.Limits.Request = 300*time.Millisecond, time.Second
		})
		d := nodes[0].deposit(ada)
		for _, h := range nodes[:2] {
			h.crash()
		}
		last := nodes[2]
		var write response
		await(t, "the last node has noticed", func() bool {
			write = last.call("POST", "/v1/subjects", ada)
			return write.problem() != "/problems/outcome-unknown" // calls that were already sent to the dead nodes
		})
		write.want(t, 503, "unavailable")
		for _, g := range last.node.Health().Groups {
			if len(g.Voters) != 3 || g.Quorum != 2 {
				t.Errorf("%s: voters %v, quorum %d: a voter that is not heard was left out", g.Name, g.Voters, g.Quorum)
			}
		}
		var resolve response
		await(t, "the leases for reading have ended", func() bool {
			resolve = last.call("POST", "/v1/resolve", `{"ids":["`+d.ID+`"],"fields":["email"]}`)
			return resolve.status != 200
		})
		resolve.want(t, 503, "unavailable")
		if resolve.header.Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
		last.call("GET", "/v1/subjects/"+d.ID, "").want(t, 503, "unavailable")
		last.call("DELETE", "/v1/subjects/"+d.ID, "").want(t, 503, "unavailable")
		last.call("PATCH", "/v1/subjects/"+d.ID, `{"fields":{"email":"a@example.org"}}`).want(t, 503, "unavailable")
		await(t, "no node is ready without a shard", func() bool { return last.call("GET", "/readyz", "").status == 503 })
		await(t, "the last node tells that the majority is lost", func() bool { // two ticks after the deaths
			page := last.call("GET", "/metrics", "").body
			return strings.Contains(page, `cloakroom_shard_majority{shard="0"} 0`) && strings.Contains(page, `cloakroom_shard_majority{shard="directory"} 0`)
		})
		verbose := last.call("GET", "/v1/sys/status", "").want(t, 200, "").body
		if !strings.Contains(verbose, `"majority":false`) || strings.Contains(verbose, `"majority":true`) {
			t.Error("the status does not tell of the lost majority")
		}
		if !strings.Contains(verbose, `"tolerates":0`) || strings.Contains(verbose, `"tolerates":1`) {
			t.Error("the status does not tell")
		}
	})
}

// If some shards have lost their majority, a resolve still serves the ids of the other shards.
func TestAResolveServesTheOtherShardsIfSomeHaveNoMajority(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestNoReadWaitsForAShardThatIsDown")
	}
	bubble(t, func(t *testing.T) {
		h, ids := loseSomeShards(t, 500*time.Millisecond)
		somePage(t, h, ids)
		h.call("GET", "/readyz", "").want(t, 200, "")
	})
}

// Reads may take an hour here, so they end only if they do not wait for the shards that are down.
func TestNoReadWaitsForAShardThatIsDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, ids := loseSomeShards(t, time.Hour)
		p := somePage(t, h, ids)
		h.call("GET", "/v1/subjects/"+p.Unavailable[0], "").want(t, 503, "unavailable")
		if got := h.arrange(ids, `,"order":"ascending"`); len(got.IDs) == 0 || len(got.Unavailable) == 0 || len(got.IDs)+len(got.Unavailable) != len(ids) {
			t.Errorf("arrange: %+v", got)
		}
		awaitSlowly(t, "a search finds the people of the other shards", func() bool {
			// A shard without a majority answers until its lease ends, so the first page may have had more people.
			resolved, got := somePage(t, h, ids), h.search(hasEmail("ada@example.org")+`,"limit":100`)
			return !got.Complete && slices.Equal(slices.Sorted(slices.Values(got.IDs)), slices.Sorted(maps.Keys(resolved.Subjects)))
		})
		if got := h.search(byName + `,"limit":100`); got.Complete || len(got.IDs) == 0 || len(got.IDs) >= len(ids) {
			t.Errorf("a sorted list: %+v", got)
		}
		claimSome(t, h, ids)
	})
}

// loseSomeShards kills two of five nodes. It returns one that is left, and the ids of all people.
func loseSomeShards(t *testing.T, readLimit time.Duration) (*testNode, []string) {
	change := func(cfg *node.Config) {
		cfg.Shards, cfg.Limits.Read, cfg.Limits.Request = 8, readLimit, max(readLimit, time.Minute)
		withSearch(cfg)
		cfg.AuditFile = filepath.Join(t.TempDir(), "audit.log") // a read's audit entry is written after its time limit has passed
	}
	nodes := mustStartCluster(t, 5, change)
	var ids []string
	for range 60 {
		ids = append(ids, nodes[0].deposit(ada).ID)
	}
	// All shards are on the three nodes that started first. When the first node dies and returns, its
	// replicas are spread over the others.
	nodes[0].crash()
	nodes[0] = mustStart(t, joining(nodes[1:], "n1", freePort(t)), change)
	waitSettled(t, nodes)
	held := map[string]int{} // shards, by pairs of nodes
	for _, g := range nodes[0].node.Health().Groups[1:] {
		slices.SortFunc(g.Voters, func(a, b node.Voter) int { return strings.Compare(a.Node, b.Node) })
		for i, a := range g.Voters {
			for _, b := range g.Voters[i+1:] {
				held[a.Node+b.Node]++
			}
		}
	}
	for i := range nodes { // two whose deaths stop some shards, not all
		for k := range nodes[:i] {
			name := fmt.Sprintf("n%dn%d", k+1, i+1)
			if held[name] == 0 || held[name] == 8 {
				continue
			}
			rest := slices.Delete(slices.Delete(slices.Clone(nodes), i, i+1), k, k+1)
			for _, dead := range []*testNode{nodes[i], nodes[k]} {
				dead.crash()
			}
			return rest[0], ids
		}
	}
	t.Fatalf("no two nodes hold some shards, and not all, together: %v", held)
	return nil, nil
}

func somePage(t *testing.T, h *testNode, ids []string) (p page) {
	t.Helper()
	awaitSlowly(t, "some ids are answered and some are unavailable", func() bool {
		a := h.call("POST", "/v1/resolve", `{"ids":["`+strings.Join(ids, `","`)+`"],"fields":["email"]}`)
		if a.status == 503 { // elections are under way
			return false
		}
		p = page{}
		a.want(t, 200, "").decode(t, &p)
		if len(p.Subjects)+len(p.Unavailable) != len(ids) || len(p.Missing) > 0 {
			t.Fatalf("%d subjects, %d unavailable, %d missing of %d", len(p.Subjects), len(p.Unavailable), len(p.Missing), len(ids))
		}
		return len(p.Subjects) > 0 && len(p.Unavailable) > 0 && a.header.Get("Retry-After") != ""
	})
	return p
}

func TestEveryDeclaredMetricIsExposed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		h := nodes[0]
		h.resolve([]string{h.deposit(ada).ID}, `["email"]`)
		stranger := dial(t, h.node.ClusterAddr())
		if _, err := io.WriteString(stranger, "GET / HTTP/1.1\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		await(t, "the handshake is refused", func() bool {
			return strings.Contains(h.call("GET", "/metrics", "").body, "\ncloakroom_cluster_refused_total{")
		})
		var page string
		for _, line := range []string{
			`cloakroom_requests_total{route="resolve",status="200"} `,
			`cloakroom_request_seconds_count{route="deposit"} `,
			`cloakroom_shard_tolerates{shard="directory"} 1`,
			`cloakroom_shard_tolerates{shard="1"} 1`,
			`cloakroom_shard_majority{shard="directory"} 1`,
			`cloakroom_shard_majority{shard="1"} 1`,
			`cloakroom_shard_leader_known{shard="0"} 1`,
			`cloakroom_nodes{alive="yes"} 3`,
			`cloakroom_clock_skew 0`,
		} {
			await(t, "there is a line "+line, func() bool { // a leader may be missing for a moment
				page = h.call("GET", "/metrics", "").want(t, 200, "").body
				return strings.Contains(page, "\n"+line)
			})
		}
		reference, err := os.ReadFile("../docs/reference/metrics.md") // generated from the catalogue
		names := regexp.MustCompile(`cloakroom_\w+`).FindAllString(string(reference), -1)
		if err != nil || len(names) == 0 {
			t.Fatalf("no metrics in the reference: %v", err)
		}
		for _, name := range names {
			if name == "cloakroom_hardening" || name == "cloakroom_memory_locked_bytes" {
				continue // the test process is not hardened; for the other see TestWritesAndErasuresAtOneNodeAreSeenAtTheOthers
			}
			if !strings.Contains(page, "\n"+name) {
				t.Errorf("declared and never exposed: %s", name)
			}
		}
	})
}

func TestAJoinTimesOutIfTheClusterHasNoMajority(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		for _, h := range nodes[:2] {
			h.crash()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if openNode(t, with(devConfig(), joining(nodes[2:], "n4", freePort(t)), withShards(2))).node.Run(ctx) == nil {
			t.Fatal("joined a cluster without a majority")
		}
	})
}

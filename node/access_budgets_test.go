package node_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
)

var asReception = []string{"Authorization", "Bearer token-reception"}

// withReception adds a reader with an hourly budget.
func withReception(people int) func(*node.Config) {
	return func(cfg *node.Config) {
		cfg.Principals = append(cfg.Principals, node.Principal{Name: "reception", Token: []byte("token-reception"), Grant: directory.Grant{
			Actions: []actions.Action{actions.Resolve, actions.Read}, Form: directory.FormPlain,
			AllFields: true, AllDomains: true, AllIssuers: true, Budgets: []directory.Budget{{People: people, Seconds: 3600}}}})
	}
}

func TestEveryKindOfReadCountsAgainstABudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		h := mustStart(t, func(cfg *node.Config) {
			withReception(4)(cfg)
			cfg.Now = wall.now
		})
		resolve := func(ids ...string) response {
			list, _ := json.Marshal(ids)
			return h.call("POST", "/v1/resolve", `{"ids":`+string(list)+`,"fields":["display_name"]}`, asReception...)
		}
		lookUp := func(who string) response {
			return h.call("POST", bySource+"/lookup", sourceMember(issuer, who), asReception...)
		}
		first, second, third := h.post("", 201, upsertBody("s1", "", "Ada")), h.deposit(ada), h.post("", 201, upsertBody("s3", "", "Grace"))

		lookUp("s1").want(t, 200, "")
		lookUp("nobody").want(t, 404, "not-found")
		h.call("GET", "/v1/subjects/"+second.ID, "", asReception...).want(t, 200, "")
		resolve(first.ID, second.ID, first.ID, newID()).want(t, 200, "")

		for _, wrong := range []time.Duration{0, -48 * time.Hour, 48 * time.Hour} {
			wall.set(wrong)
			refused := resolve(first.ID, third.ID).want(t, 429, "budget")
			if wait, _ := strconv.Atoi(refused.header.Get("Retry-After")); wait < 1800 || wait > 3720 || !strings.Contains(refused.body, "4/1h") {
				t.Errorf("clock wrong by %v: got Retry-After %d and %s", wrong, wait, refused.body)
			}
			resolve(first.ID, second.ID).want(t, 200, "")
		}
		h.call("GET", "/v1/subjects/"+third.ID, "", asReception...).want(t, 429, "budget")
		lookUp("s3").want(t, 429, "budget")
		lookUp("nobody else").want(t, 429, "budget")

		if !strings.Contains(h.node.AuditLines(), `"outcome":"budget"`) {
			t.Error("the audit log has no refusal")
		}
		page := h.call("GET", "/metrics", "").want(t, 200, "").body
		for _, line := range []string{`cloakroom_budget_refused_total{principal="reception"} 6`, `cloakroom_budget_used_ratio{principal="reception"} 1`} {
			if !strings.Contains(page, line) {
				t.Errorf("the metrics lack %s", line)
			}
		}
		if status, _ := h.node.Operators().Status(); !strings.Contains(string(status), `"no_budget":["dev"`) || strings.Contains(string(status), "reception") {
			t.Error("status does not name just the readers without a budget")
		}
	})
}

// RUNS=100 repeats it. Package budget tests windows that pass, on a fake clock.
func TestABudgetHoldsOverThreeNodesWhoseLeaderDies(t *testing.T) {
	t.Parallel()
	runs, _ := strconv.Atoi(os.Getenv("RUNS"))
	for run := range cmp.Or(runs, 1) {
		runBubble(t, fmt.Sprint(run), func(t *testing.T) {
			drainBudget(t, []int{2000, 100}[run%2])
		})
	}
}

func TestStoppedNodeReleasesItsReservedBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, withReception(2_000_000), withShards(1))
		ids := [2]string{newID(), newID()}
		await(t, "a read is answered", func() bool { return nodes[2].resolveTwo(ids) == 200 })
		if err := nodes[2].node.Close(); err != nil {
			t.Fatal(err)
		}
		await(t, "only the two people count", func() bool {
			return strings.Contains(nodes[0].call("GET", "/metrics", "").body, `cloakroom_budget_used_ratio{principal="reception"} 1e-06`)
		})
	})
}

func drainBudget(t *testing.T, budget int) {
	nodes := mustStartCluster(t, 3, withReception(budget), withShards(1))
	leader := -1
	await(t, "the directory has a leader", func() bool {
		leader = slices.IndexFunc(nodes, func(h *testNode) bool { return h.node.LeadsDirectory() })
		return leader >= 0
	})
	var shown atomic.Int64
	var dead atomic.Bool
	var callers sync.WaitGroup
	for i := range 6 {
		callers.Go(func() { // ends with the budget, or with its node
			ids := [2]string{newID(), newID()}
			for status := 0; status != 429 && shown.Load() <= int64(budget) && !(i%3 == leader && dead.Load()); {
				if status = nodes[i%3].resolveTwo(ids); status != 200 {
					continue // with the same ids, or failed reads could use up the budget
				}
				if ids = [2]string{newID(), newID()}; shown.Add(2) == int64(budget/2) {
					dead.Store(true)
					nodes[leader].node.Kill()
				}
			}
		})
	}
	callers.Wait()
	if t.Logf("%d of %d people", shown.Load(), budget); shown.Load() > int64(budget) || !dead.Load() {
		t.Error("want at most the budget, and at least half of it")
	}
}

// resolveTwo returns the status of the answer, or 0 without one.
func (h *testNode) resolveTwo(ids [2]string) int {
	req, _ := http.NewRequest("POST", h.url+"/v1/resolve", strings.NewReader(fmt.Sprintf(`{"ids":[%q,%q],"fields":["display_name"]}`, ids[0], ids[1])))
	req.Header.Set(asReception[0], asReception[1])
	req.Header.Set("Content-Type", "application/json")
	resp, err := h.client.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // keeps the connection
	return resp.StatusCode
}

package node_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"cloakroom/node"
)

// A node whose view of the directory has expired refuses calls about subjects, the schema and events
// as unavailable. It does the same for unknown tokens, which may be new. It still reports its status,
// and recovers with a new lease.
func TestNodeWithAnExpiredViewRefusesCalls(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var u [3]uptime
		i := 0
		nodes := mustStartCluster(t, 3, func(cfg *node.Config) { cfg.Uptime, i = u[i].now, i+1 })
		last := nodes[2]
		d := last.deposit(ada)
		page := `{"ids":["` + d.ID + `"],"fields":["display_name"]}`
		calls := []struct{ method, path, body string }{
			{"POST", "/v1/resolve", page},
			{"GET", "/v1/subjects/" + d.ID, ""},
			{"POST", "/v1/subjects", ada},
			{"PATCH", "/v1/subjects/" + d.ID, `{"fields":{"display_name":"Ada King"}}`},
			{"DELETE", "/v1/subjects/" + d.ID, ""},
			{"GET", "/v1/schema", ""},
		}
		for _, c := range calls {
			// The node asks for a new lease immediately, so a call may miss the expiry.
			await(t, c.method+" "+c.path+" is refused", func() bool {
				u[2].advance(28 * time.Second)
				got := last.call(c.method, c.path, c.body, "Cloakroom-Consistency", "linearizable")
				if got.status == 503 && !strings.Contains(got.body, "/problems/directory-stale") {
					t.Fatalf("%s %s: %s", c.method, c.path, got.body)
				}
				return got.status == 503
			})
			await(t, "it goes on", func() bool { return last.call("GET", "/v1/schema", "").status == 200 })
		}
		await(t, "a stream of events is refused", func() bool {
			u[2].advance(28 * time.Second)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // an accepted stream never ends
			defer cancel()
			req, err := http.NewRequestWithContext(ctx, "GET", last.url+"/v1/events", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Authorization", "Bearer "+allToken)
			resp, err := last.client.Do(req)
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			return resp.StatusCode == 503
		})
		await(t, "somebody unknown is told so", func() bool {
			u[2].advance(28 * time.Second)
			return last.call("POST", "/v1/resolve", page, "Authorization", "Bearer nobody").status == 503
		})
		u[2].advance(28 * time.Second)
		last.call("GET", "/v1/sys/status", "").want(t, 200, "")
		wantLines(t, last.call("GET", "/metrics", "").want(t, 200, "").body, "cloakroom_nodes_waiting 0")
		await(t, "an unknown scraper gets the public metrics", func() bool {
			u[2].advance(28 * time.Second)
			got := last.call("GET", "/metrics", "", "Authorization", "Bearer nobody")
			return got.status == 200 && onlyPublic(got.body)
		})
		await(t, "it goes on", func() bool { return last.call("POST", "/v1/resolve", page).status == 200 })
		if !strings.Contains(last.node.AuditLines(), `"outcome":"directory-stale"`) {
			t.Error("no refusal is recorded")
		}
	})
}

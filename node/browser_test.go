package node_test

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

const shopOrigin = "https://shop.example"

// browserListener opens the browser listener, and returns a testNode that calls it.
func (h *testNode) browserListener() *testNode {
	h.t.Helper()
	page := &testNode{t: h.t, node: h.node, logs: h.logs, client: h.client}
	page.url = "http://" + serve(h.t, func(l net.Listener) error { return h.node.ServeBrowsers(l, node.Browser{}) })
	return page
}

type browserGrant struct{ Grant, Expires, ID string }

func mintBody(members string) string { return `{"origin":"` + shopOrigin + `",` + members + `}` }

func (h *testNode) mint(members string, headers ...string) (g browserGrant) {
	h.t.Helper()
	h.callWithRetry("POST", "/v1/browser-grants", mintBody(members), headers...).want(h.t, 200, "").decode(h.t, &g)
	return g
}

func toRead(ids ...string) string { return `"ids":` + quoted(ids) + `,"fields":["display_name"]` }

func (g browserGrant) headers(more ...string) []string {
	return append([]string{"Authorization", "Bearer " + g.Grant, "Origin", shopOrigin}, more...)
}

func (h *testNode) browserResolve(g browserGrant, ids ...string) response {
	h.t.Helper()
	return h.callWithRetry("POST", "/v1/resolve", resolveBody(`"display_name"`, ids...), g.headers()...)
}

func (h *testNode) browserDeposit(g browserGrant, body string) response {
	h.t.Helper()
	return h.callWithRetry("PATCH", "/v1/subjects/"+g.ID, body, g.headers()...)
}

func (a response) wantCORS(t *testing.T, want bool) response {
	t.Helper()
	if got := a.header.Get("Access-Control-Allow-Origin"); got != map[bool]string{true: shopOrigin}[want] || a.header.Get("Access-Control-Allow-Credentials") != "" {
		t.Errorf("%d %s: the page may see it: want %t, got %v", a.status, a.body, want, a.header)
	}
	return a
}

func TestBrowserGrantResolvesAsItsIssuerAtEveryNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, func(cfg *node.Config) { cfg.Shards, cfg.Domains = 2, []string{"shop"}; withOperators(cfg) })
		h := nodes[0]
		as := h.createWithApprovals(2, sysapi.Grant{Name: "pages", Actions: []string{"resolve", "delegate"}, AllFields: true, Budgets: []string{"5/1h"}, Purposes: []string{"display"}})
		as = append(as, "Cloakroom-Purpose", "display", "Cloakroom-Actor", strings.Repeat("ü", 128), "Cloakroom-Consistency", "linearizable")
		ids := h.depositAll([]string{ada, ada, ada, `{"domain":"shop",` + ada[1:]})
		g := h.mint(toRead(append(ids, ids[0])...), as...)
		backwards := slices.Clone(ids)
		slices.Reverse(backwards)
		pages := []*testNode{nodes[1].browserListener(), nodes[2].browserListener()}
		names := func(page *testNode, want int) {
			t.Helper()
			await(t, fmt.Sprint(want, " names"), func() bool {
				return strings.Count(page.browserResolve(g, backwards...).want(t, 200, "").wantCORS(t, true).body, "Ada") == want
			})
		}
		names(pages[0], 3)
		h.callSubject("DELETE", deposited{ID: ids[0]}, "", "").want(t, 200, "")
		h.setFlags(deposited{ID: ids[1]}, `{"restrictions":{"display":true}}`)
		if a := pages[1].browserResolve(g, ids...); strings.Count(a.body, "Ada") != 1 {
			t.Errorf("after an erasure and a restriction: %s", a.body)
		}
		reads := h.node.Trail().History(t.Context(), idOf(t, ids[2]), sysapi.ReadersQuery{}).Reads
		if len(reads) != 1 || reads[0].Principal != "pages" || reads[0].Purpose != "display" || len(reads[0].Actor) != 256 {
			t.Errorf("the audit log has %+v", reads)
		}

		more := []string{ids[2], newID(), newID()}
		h.callWithRetry("POST", "/v1/browser-grants", mintBody(toRead(more...)), as...).want(t, 429, "budget")
		gentle := h.mint(toRead(more...)+`,"partial_budget":true`, as...)
		pages[0].browserResolve(gentle, more...).want(t, 429, "budget").wantCORS(t, true)
		pages[0].resolvePartial(2, more, gentle.headers()...)

		if err := h.updateGrant("pages", sysapi.GrantChange{Actions: []string{"resolve"}})(); err != nil {
			t.Fatal(err)
		}
		pages[0].browserResolve(g, ids...).want(t, 403, "denied")
		retryCommand(t, func() error { return h.node.Operators().Revoke(t.Context(), "access-1", "pages") })
		pages[1].browserResolve(g, ids...).want(t, 401, "unauthenticated").wantCORS(t, true)
	})
}

func TestABrowserGrantAllowsOnlyItsOwnIDsFieldsOriginAndLifetime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		h := mustStart(t, withClock(&wall))
		page, ids := h.browserListener(), h.depositAll([]string{ada, ada, ada})
		g, body := h.mint(toRead(ids[:2]...)+`,"form":"masked","ttl":"10m"`), resolveBody(`"display_name"`, ids[:2]...)
		if a := page.browserResolve(g, ids[1], strings.ToUpper(ids[0])).want(t, 200, ""); strings.Contains(a.body, "Lovelace") || a.header.Get("Cache-Control") != "no-store" {
			t.Errorf("got %v %s", a.header, a.body)
		}
		for _, other := range []string{
			resolveBody(`"display_name"`, ids[0]), resolveBody(`"display_name"`, ids...), resolveBody(`"display_name"`, ids[1:]...),
			resolveBody(`"display_name"`, ids[0], ids[1], ids[2], strings.ToUpper(ids[2])), // a repeated id must not cancel out in the hash
			resolveBody(`"display_name","email"`, ids[:2]...), resolveBody(`"no_such_field"`, ids[:2]...), `{"form":"plain",` + body[1:], `{"purpose":"support",` + body[1:],
		} {
			page.call("POST", "/v1/resolve", other, g.headers()...).want(t, 403, "").wantCORS(t, true)
		}
		page.call("POST", "/v1/resolve", body, g.headers("Cloakroom-Actor", "mallory")...).want(t, 403, "denied")
		page.call("PATCH", "/v1/subjects/"+ids[0], ada, g.headers()...).want(t, 403, "denied")
		page.call("POST", "/v1/resolve", body+strings.Repeat(" ", 10_000), g.headers()...).want(t, 413, "too-large")
		for _, origin := range []string{"", "null", "http://shop.example", shopOrigin + ".evil.example", shopOrigin + ":8443"} {
			page.call("POST", "/v1/resolve", body, "Authorization", "Bearer "+g.Grant, "Origin", origin).want(t, 403, "denied").wantCORS(t, false)
		}
		foreign := mustStart(t, allowEvents).mint(toRead(ids[:2]...))
		for _, text := range []string{foreign.Grant, allToken, g.Grant[:len(g.Grant)-1], g.Grant[:20], g.Grant[:60] + "AAAAAAAA" + g.Grant[68:]} {
			page.browserResolve(browserGrant{Grant: text}, ids[:2]...).want(t, 401, "unauthenticated").wantCORS(t, false)
		}
		h.browserResolve(g, ids[:2]...).want(t, 401, "unauthenticated").wantCORS(t, false)
		for _, path := range []string{"/v1/browser-grants", "/v1/search", "/v1/subjects", "/v1/subjects/by-source", "/v1/schema", "/metrics", "/v1/sys/status", "/readyz?verbose", "/demo"} {
			page.call("POST", path, body, g.headers()...).want(t, 404, "no-route")
		}
		page.call("GET", "/v1/subjects/"+ids[0], "", g.headers()...).want(t, 405, "")
		page.call("DELETE", "/v1/subjects/"+ids[0], "", g.headers()...).want(t, 405, "")
		for _, wrong := range []time.Duration{10 * time.Minute, -time.Hour} {
			wall.set(wrong)
			page.browserResolve(g, ids[:2]...).want(t, 401, "unauthenticated").wantCORS(t, true)
		}
		if logs := h.logs.String() + h.node.AuditLines(); strings.Contains(logs, g.Grant[5:25]) {
			t.Error("a log has the grant")
		}
	})
}

func TestMintingRefusesBadInput(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			grantTo(cfg, "reader", actions.Resolve)
			grantTo(cfg, "delegator", actions.Resolve, "delegate")
			cfg.Principals[len(cfg.Principals)-1].Grant.AllFields = false
			cfg.Principals[len(cfg.Principals)-1].Grant.Fields = []cloakroom.FieldNumber{cloakroom.FirstField}
		})
		one, many := toRead(newID()), make([]string, 1001)
		for i := range many {
			many[i] = newID()
		}
		for body, says := range map[string]string{
			mintBody(one + `,"ttl":"11m"`): "1s to 10m", mintBody(toRead(many...)): "1000 distinct", mintBody(toRead("ada")): "ids[0]",
			mintBody(`"fields":["display_name"]`): "ids is required", mintBody(toRead(many[:2]...) + `,"write":true`): "one id",
			mintBody(`"ids":[],"fields":["display_name"],"write":true`): "one id", mintBody(one + `,"domain":"default"`): "new person",
			mintBody(`"write":true,"provisional":true,"fields":["nickname"]`): "does not declare", `{` + one + `}`: "origin is",
			mintBody(`"write":true,"fields":["display_name"]`): "needs provisional",
		} {
			if a := h.call("POST", "/v1/browser-grants", body); a.status/100 != 4 || !strings.Contains(a.body, says) {
				t.Errorf("%.100s: got %d %s, want %q", body, a.status, a.body, says)
			}
		}
		for _, origin := range []string{"null", "*", "shop.example", shopOrigin + "/", shopOrigin + ":443", "https://Shop.example", "https://*.example", "https://a@b", "https://a\\r\\nb"} {
			h.call("POST", "/v1/browser-grants", `{"origin":"`+origin+`",`+one+`}`).want(t, 400, "malformed")
		}
		for says, call := range map[string][2]string{
			"action delegate": {"reader", one}, "fields: email": {"delegator", `"ids":["` + newID() + `"],"fields":["display_name","email"]`},
			"action deposit": {"delegator", `"write":true,"provisional":true,"fields":["display_name"]`}, "action update": {"delegator", one + `,"write":true`},
		} {
			if a := h.call("POST", "/v1/browser-grants", mintBody(call[1]), "Authorization", "Bearer token-"+call[0]); a.status != 403 || !strings.Contains(a.body, says) {
				t.Errorf("got %d %s, want %q", a.status, a.body, says)
			}
		}
	})
}

func TestABrowserWriteGrantWritesOnlyItsFieldsOfOnePerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			cfg.Domains, cfg.Schema[1].Unique, cfg.Schema[1].Search = []string{"shop"}, true, directory.Exact
		})
		page, other := h.browserListener(), h.deposit(ada)
		g := h.mint(`"write":true,"provisional":true,"fields":["display_name","email"],"domain":"shop"`)
		me := deposited{ID: g.ID}
		has := func(want string) {
			t.Helper()
			if got := h.callSubject("GET", me, "", "", "Cloakroom-Consistency", "linearizable").body; !strings.HasSuffix(got, `"fields":`+want+`}`) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		h.callSubject("GET", me, "", "").want(t, 404, "not-found")
		for want, body := range map[string]string{"value-taken": ada, "schema": `{"fields":{"email":"no address"}}`} {
			if a := page.browserDeposit(g, body).wantCORS(t, true); a.problem() != "/problems/"+want || !strings.Contains(a.body, `"faults":[{"field":"email"`) {
				t.Errorf("got %s, want %s", a.body, want)
			}
		}
		page.browserDeposit(h.mint(`"write":true,"provisional":true,"fields":["email"]`), `{"fields":{"email":null}}`).want(t, 422, "schema") // nobody without a value
		page.browserDeposit(g, `{"fields":{"display_name":"Zo","email":"zoe@example.org"}}`).want(t, 201, "")
		h.callSubject("PATCH", me, "", `{"fields":{"phone":"+493012345"}}`).want(t, 200, "")
		if a := page.browserDeposit(g, `{"fields":{"display_name":"Zoë","email":null}}`); a.status != 200 || !strings.HasSuffix(a.body, `,"deposit":true}`) {
			t.Errorf("a repeated deposit does not say that it is one: %d %s", a.status, a.body)
		}
		has(`{"display_name":"Zoë","phone":"+493012345"}`)
		h.wantClaim("claimed", me)
		page.browserDeposit(g, `{"fields":{"phone":"+4930999"}}`).want(t, 403, "denied")
		page.browserDeposit(g, `{"fields":{"display_name":"Zoë"},"ttl":"1s"}`).want(t, 403, "denied")
		page.browserDeposit(browserGrant{Grant: g.Grant, ID: other.ID}, withName("Mallory")).want(t, 403, "denied")
		page.browserResolve(g, g.ID).want(t, 403, "denied")

		profile := h.mint(`"write":true,"ids":["` + g.ID + `"],"fields":["display_name","phone"]`)
		if a := page.browserDeposit(profile, `{"fields":{"phone":null}}`); a.status != 200 || strings.Contains(a.body, "deposit") {
			t.Errorf("an update: %d %s", a.status, a.body)
		}
		has(`{"display_name":"Zoë"}`)
		page.call("PUT", "/v1/subjects/"+g.ID, withName("Zoe"), profile.headers()...).want(t, 403, "denied")
		h.setFlags(me, `{"hold":true}`)
		page.browserDeposit(profile, `{"fields":{"display_name":null}}`).want(t, 409, "held")
		h.setFlags(me, `{"hold":false}`)
		h.callSubject("DELETE", me, "", "").want(t, 200, "")
		page.browserDeposit(g, withName("Back")).want(t, 409, "erased")
		if a := page.browserDeposit(profile, withName("Back")); a.status/100 != 4 {
			t.Errorf("after the erasure: %d %s", a.status, a.body)
		}
		page.browserDeposit(g, withName("Back"))
		page.browserDeposit(g, withName("Back")).want(t, 429, "rate").wantCORS(t, true)
		unknown := h.mint(`"write":true,` + toRead(newID()))
		page.browserDeposit(unknown, withName("Nobody")).want(t, 404, "not-found")
	})
}

func TestAFloodUnderOneGrantStopsNobodyElse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var now uptime
		h := mustStart(t, func(cfg *node.Config) {
			cfg.Uptime = func() time.Duration { return time.Hour + time.Duration(now.ahead.Load()) }
		})
		page, id := h.browserListener(), h.deposit(ada).ID
		flood, other := h.mint(toRead(id)), h.mint(toRead(id))
		before, admitted := strings.Count(h.node.AuditLines(), "\n"), 0
		for range 1000 {
			if page.call("POST", "/v1/resolve", resolveBody(`"display_name"`, id), flood.headers()...).status != 429 {
				admitted++
			}
			page.call("POST", "/v1/resolve", "{}", browserGrant{Grant: "ckg1_AAAA"}.headers()...)
		}
		if lines := strings.Count(h.node.AuditLines(), "\n") - before; admitted != 30 || lines > 60 {
			t.Errorf("%d requests were admitted, and the audit log has %d more lines", admitted, lines)
		}
		page.browserResolve(other, id).want(t, 200, "")
		now.ahead.Add(int64(time.Minute))
		page.browserResolve(flood, id).want(t, 200, "")
	})
}

// Browsers that send a header and then stall must not hold all guarded memory.
func TestSlowBrowsersDoNotExhaustAPIMemory(t *testing.T) {
	t.Parallel()
	h := mustStart(t, func(cfg *node.Config) { cfg.Limits.Body, cfg.Limits.Stall = time.Minute, time.Minute })
	page, id := h.browserListener(), h.deposit(ada).ID
	statuses := make(chan string, 1000)
	for i := 0; i < cap(statuses) && len(statuses) == 0; i++ {
		g := h.mint(`"write":true,"provisional":true,"fields":["display_name"]`)
		conn := dial(t, strings.TrimPrefix(page.url, "http://"))
		fmt.Fprintf(conn, "PATCH /v1/subjects/%s HTTP/1.1\r\nHost: h\r\nOrigin: %s\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nExpect: 100-continue\r\nContent-Length: 90000\r\n\r\n", g.ID, shopOrigin, g.Grant)
		status := make([]byte, len("HTTP/1.1 100"))
		if _, _ = conn.Read(status); string(status) != "HTTP/1.1 100" {
			statuses <- string(status)
		}
	}
	if len(statuses) == 0 || <-statuses != "HTTP/1.1 503" {
		t.Fatal("no browser was refused with 503")
	}
	h.callWithRetry("POST", "/v1/resolve", resolveBody(`"display_name"`, id)).want(t, 200, "")
	page.browserResolve(h.mint(toRead(id)), id).want(t, 200, "") // an ordinary page is served too
}

func TestPreflightsAreExactAndCached(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		page := h.browserListener()
		for path, methods := range map[string]string{"/v1/resolve": "POST", "/v1/subjects/" + newID(): "PUT, PATCH"} {
			got := page.call("OPTIONS", path, "", "Origin", shopOrigin).want(t, 204, "").wantCORS(t, true).header
			if got.Get("Access-Control-Allow-Methods") != methods || got.Get("Access-Control-Allow-Headers") != "Authorization, Content-Type" ||
				got.Get("Access-Control-Max-Age") != "7200" || got.Get("Vary") != "Origin" {
				t.Errorf("%s: %v", path, got)
			}
			page.call("OPTIONS", path, "", "Origin", "null").want(t, 403, "denied").wantCORS(t, false)
			h.call("OPTIONS", path, "", "Origin", shopOrigin).wantCORS(t, false)
		}
		if a := h.call("GET", "/cloakroom.js", "").want(t, 404, "no-route"); !strings.Contains(a.body, "browser.listen") {
			t.Errorf("the script at the API: %s", a.body)
		}
		script := page.call("GET", "/cloakroom.js?v=1", "")
		if script.status != 200 || !strings.HasPrefix(script.header.Get("Content-Type"), "text/javascript") || !strings.Contains(script.header.Get("Cache-Control"), "max-age") {
			t.Errorf("the script: %d %v", script.status, script.header)
		}
		if a := page.call("GET", "/cloakroom.js", "", "If-None-Match", script.header.Get("Etag")); a.status != http.StatusNotModified {
			t.Errorf("a cached script: %d", a.status)
		}
	})
}

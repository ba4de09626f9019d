package node_test

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
	"cloakroom/node/operator"
)

const shopOrigin = "https://shop.example"

// browsers opens the browser listener, and returns the node as it is reached there.
func (h *house) browsers() *house {
	h.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err == nil {
		err = h.node.ServeBrowsers(listener, node.Browser{})
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return &house{t: h.t, node: h.node, url: "http://" + listener.Addr().String(), logs: h.logs}
}

type granted struct{ Grant, Expires, ID string }

func minting(members string) string { return `{"origin":"` + shopOrigin + `",` + members + `}` }

func (h *house) mint(members string, headers ...string) (g granted) {
	h.t.Helper()
	h.insist("POST", "/v1/browser-grants", minting(members), headers...).want(h.t, 200, "").decode(h.t, &g)
	return g
}

func toRead(ids ...string) string { return `"ids":` + quoted(ids) + `,"fields":["display_name"]` }

func (g granted) headers(more ...string) []string {
	return append([]string{"Authorization", "Bearer " + g.Grant, "Origin", shopOrigin}, more...)
}

func (h *house) show(g granted, ids ...string) answer {
	h.t.Helper()
	return h.insist("POST", "/v1/resolve", resolving(`"display_name"`, ids...), g.headers()...)
}

func (h *house) submit(g granted, body string) answer {
	h.t.Helper()
	return h.insist("PATCH", "/v1/subjects/"+g.ID, body, g.headers()...)
}

func (a answer) seenByPage(t *testing.T, want bool) answer {
	t.Helper()
	if got := a.header.Get("Access-Control-Allow-Origin"); got != map[bool]string{true: shopOrigin}[want] || a.header.Get("Access-Control-Allow-Credentials") != "" {
		t.Errorf("%d %s: the page may see it: want %t, got %v", a.status, a.body, want, a.header)
	}
	return a
}

func TestAGrantIsTheMintersResolveAtEveryNode(t *testing.T) {
	long(t)
	t.Parallel()
	nodes := openMany(t, 3, func(cfg *node.Config) { cfg.Shards, cfg.Domains = 2, []string{"shop"}; people(cfg) })
	h := nodes[0]
	as := h.grantedBy(2, operator.Grant{Name: "pages", Actions: []string{"resolve", "delegate"}, AllFields: true, Budgets: []string{"5/1h"}, Purposes: []string{"display"}})
	as = append(as, "Cloakroom-Purpose", "display", "Cloakroom-Actor", strings.Repeat("ü", 128), "Cloakroom-Consistency", "linearizable")
	ids := h.depositAll([]string{ada, ada, ada, `{"domain":"shop",` + ada[1:]})
	g := h.mint(toRead(append(ids, ids[0])...), as...)
	backwards := slices.Clone(ids)
	slices.Reverse(backwards)
	pages := []*house{nodes[1].browsers(), nodes[2].browsers()}
	names := func(page *house, want int) {
		t.Helper()
		await(t, fmt.Sprint(want, " names"), func() bool {
			return strings.Count(page.show(g, backwards...).want(t, 200, "").seenByPage(t, true).body, "Ada") == want
		})
	}
	names(pages[0], 3)
	h.on("DELETE", deposited{ID: ids[0]}, "", "").want(t, 200, "")
	h.flag(deposited{ID: ids[1]}, `{"restrictions":{"display":true}}`)
	if a := pages[1].show(g, ids...); strings.Count(a.body, "Ada") != 1 {
		t.Errorf("after an erasure and a restriction: %s", a.body)
	}
	reads := h.node.Trail().History(t.Context(), idOf(t, ids[2]), sysapi.ReadersQuery{}).Reads
	if len(reads) != 1 || reads[0].Principal != "pages" || reads[0].Purpose != "display" || len(reads[0].Actor) != 256 {
		t.Errorf("the audit log has %+v", reads)
	}

	more := []string{ids[2], newID(), newID()}
	h.insist("POST", "/v1/browser-grants", minting(toRead(more...)), as...).want(t, 429, "budget")
	gentle := h.mint(toRead(more...)+`,"partial_budget":true`, as...)
	pages[0].show(gentle, more...).want(t, 429, "budget").seenByPage(t, true)
	pages[0].gently(1, more, gentle.headers()...)

	if err := h.update("pages", sysapi.GrantChange{Actions: []string{"resolve"}})(); err != nil {
		t.Fatal(err)
	}
	pages[0].show(g, ids...).want(t, 403, "denied")
	insisted(t, func() error { return h.node.Desk().Revoke(t.Context(), "access-1", "pages") })
	pages[1].show(g, ids...).want(t, 401, "unauthenticated").seenByPage(t, true)
}

func TestAGrantAllowsNothingElse(t *testing.T) {
	t.Parallel()
	var shift atomic.Int64
	h := open(t, func(cfg *node.Config) {
		cfg.Now = func() time.Time { return time.Now().Add(time.Duration(shift.Load())) }
	})
	page, ids := h.browsers(), h.depositAll([]string{ada, ada, ada})
	g, body := h.mint(toRead(ids[:2]...)+`,"form":"masked","ttl":"10m"`), resolving(`"display_name"`, ids[:2]...)
	if a := page.show(g, ids[1], strings.ToUpper(ids[0])).want(t, 200, ""); strings.Contains(a.body, "Lovelace") || a.header.Get("Cache-Control") != "no-store" {
		t.Errorf("got %v %s", a.header, a.body)
	}
	for _, other := range []string{
		resolving(`"display_name"`, ids[0]), resolving(`"display_name"`, ids...), resolving(`"display_name"`, ids[1:]...),
		resolving(`"display_name"`, ids[0], ids[1], ids[2], strings.ToUpper(ids[2])), // a repeated id must not cancel out in the hash
		resolving(`"display_name","email"`, ids[:2]...), resolving(`"no_such_field"`, ids[:2]...), `{"form":"plain",` + body[1:], `{"purpose":"support",` + body[1:],
	} {
		page.call("POST", "/v1/resolve", other, g.headers()...).want(t, 403, "").seenByPage(t, true)
	}
	page.call("POST", "/v1/resolve", body, g.headers("Cloakroom-Actor", "mallory")...).want(t, 403, "denied")
	page.call("PATCH", "/v1/subjects/"+ids[0], ada, g.headers()...).want(t, 403, "denied")
	page.call("POST", "/v1/resolve", body+strings.Repeat(" ", 10_000), g.headers()...).want(t, 413, "too-large")
	for _, origin := range []string{"", "null", "http://shop.example", shopOrigin + ".evil.example", shopOrigin + ":8443"} {
		page.call("POST", "/v1/resolve", body, "Authorization", "Bearer "+g.Grant, "Origin", origin).want(t, 403, "denied").seenByPage(t, false)
	}
	foreign := hut(t).mint(toRead(ids[:2]...))
	for _, text := range []string{foreign.Grant, allToken, g.Grant[:len(g.Grant)-1], g.Grant[:20], g.Grant[:60] + "AAAAAAAA" + g.Grant[68:]} {
		page.show(granted{Grant: text}, ids[:2]...).want(t, 401, "unauthenticated").seenByPage(t, false)
	}
	h.show(g, ids[:2]...).want(t, 401, "unauthenticated").seenByPage(t, false)
	for _, path := range []string{"/v1/browser-grants", "/v1/search", "/v1/subjects", "/v1/subjects/by-source", "/v1/schema", "/metrics", "/v1/sys/status", "/readyz?verbose", "/demo"} {
		page.call("POST", path, body, g.headers()...).want(t, 404, "no-route")
	}
	page.call("GET", "/v1/subjects/"+ids[0], "", g.headers()...).want(t, 405, "")
	page.call("DELETE", "/v1/subjects/"+ids[0], "", g.headers()...).want(t, 405, "")
	for _, wrong := range []time.Duration{10 * time.Minute, -time.Hour} {
		shift.Store(int64(wrong))
		page.show(g, ids[:2]...).want(t, 401, "unauthenticated").seenByPage(t, true)
	}
	if logs := h.logs.String() + h.node.AuditLines(); strings.Contains(logs, g.Grant[5:25]) {
		t.Error("a log has the grant")
	}
}

func TestMintingRefusesBadInput(t *testing.T) {
	t.Parallel()
	h := open(t, func(cfg *node.Config) {
		grantTo(cfg, "reader", directory.Resolve)
		grantTo(cfg, "delegator", directory.Resolve, "delegate")
		cfg.Principals[len(cfg.Principals)-1].Grant.AllFields = false
		cfg.Principals[len(cfg.Principals)-1].Grant.Fields = []cloakroom.FieldNumber{cloakroom.FirstField}
	})
	one, many := toRead(newID()), make([]string, 1001)
	for i := range many {
		many[i] = newID()
	}
	for body, says := range map[string]string{
		minting(one + `,"ttl":"11m"`): "1s to 10m", minting(toRead(many...)): "1000 distinct", minting(toRead("ada")): "ids[0]",
		minting(`"fields":["display_name"]`): "ids is required", minting(toRead(many[:2]...) + `,"write":true`): "one id",
		minting(`"ids":[],"fields":["display_name"],"write":true`): "one id", minting(one + `,"domain":"default"`): "new person",
		minting(`"write":true,"fields":["nickname"]`): "does not declare", `{` + one + `}`: "origin is",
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
		"action deposit": {"delegator", `"write":true,"fields":["display_name"]`}, "action update": {"delegator", one + `,"write":true`},
	} {
		if a := h.call("POST", "/v1/browser-grants", minting(call[1]), "Authorization", "Bearer token-"+call[0]); a.status != 403 || !strings.Contains(a.body, says) {
			t.Errorf("got %d %s, want %q", a.status, a.body, says)
		}
	}
}

func TestAGrantToWriteStoresOneForm(t *testing.T) {
	t.Parallel()
	h := open(t, func(cfg *node.Config) {
		cfg.Domains, cfg.Schema[1].Unique, cfg.Schema[1].Search = []string{"shop"}, true, directory.Exact
	})
	page, other := h.browsers(), h.deposit(ada)
	g := h.mint(`"write":true,"fields":["display_name","email"],"domain":"shop"`)
	me := deposited{ID: g.ID}
	has := func(want string) {
		t.Helper()
		if got := h.on("GET", me, "", "", "Cloakroom-Consistency", "linearizable").body; !strings.HasSuffix(got, `"fields":`+want+`}`) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	h.on("GET", me, "", "").want(t, 404, "not-found")
	for want, body := range map[string]string{"value-taken": ada, "schema": `{"fields":{"email":"no address"}}`} {
		if a := page.submit(g, body).seenByPage(t, true); a.problem() != "/problems/"+want || !strings.Contains(a.body, `"faults":[{"field":"email"`) {
			t.Errorf("got %s, want %s", a.body, want)
		}
	}
	page.submit(h.mint(`"write":true,"fields":["email"]`), `{"fields":{"email":null}}`).want(t, 422, "schema") // nobody without a value
	page.submit(g, `{"fields":{"display_name":"Zo","email":"zoe@example.org"}}`).want(t, 201, "")
	h.on("PATCH", me, "", `{"fields":{"phone":"+493012345"}}`).want(t, 200, "")
	page.submit(g, `{"fields":{"display_name":"Zoë","email":null}}`).want(t, 200, "")
	has(`{"display_name":"Zoë","phone":"+493012345"}`)
	page.submit(g, `{"fields":{"phone":"+4930999"}}`).want(t, 403, "denied")
	page.submit(g, `{"fields":{"display_name":"Zoë"},"ttl":"1s"}`).want(t, 403, "denied")
	page.submit(granted{Grant: g.Grant, ID: other.ID}, withName("Mallory")).want(t, 403, "denied")
	page.show(g, g.ID).want(t, 403, "denied")

	profile := h.mint(`"write":true,"ids":["` + g.ID + `"],"fields":["display_name","phone"]`)
	page.submit(profile, `{"fields":{"phone":null}}`).want(t, 200, "")
	has(`{"display_name":"Zoë"}`)
	page.call("PUT", "/v1/subjects/"+g.ID, withName("Zoe"), profile.headers()...).want(t, 403, "denied")
	h.flag(me, `{"hold":true}`)
	page.submit(profile, `{"fields":{"display_name":null}}`).want(t, 409, "held")
	h.flag(me, `{"hold":false}`)
	h.on("DELETE", me, "", "").want(t, 200, "")
	page.submit(g, withName("Back")).want(t, 409, "erased")
	if a := page.submit(profile, withName("Back")); a.status/100 != 4 {
		t.Errorf("after the erasure: %d %s", a.status, a.body)
	}
	page.submit(g, withName("Back"))
	page.submit(g, withName("Back")).want(t, 429, "rate").seenByPage(t, true)
	unknown := h.mint(`"write":true,` + toRead(newID()))
	page.submit(unknown, withName("Nobody")).want(t, 404, "not-found")
}

func TestAFloodUnderOneGrantStopsNobodyElse(t *testing.T) {
	t.Parallel()
	var now uptime
	h := open(t, func(cfg *node.Config) {
		cfg.Uptime = func() time.Duration { return time.Hour + time.Duration(now.ahead.Load()) }
	})
	page, id := h.browsers(), h.deposit(ada).ID
	flood, other := h.mint(toRead(id)), h.mint(toRead(id))
	before, admitted := strings.Count(h.node.AuditLines(), "\n"), 0
	for range 1000 {
		if page.call("POST", "/v1/resolve", resolving(`"display_name"`, id), flood.headers()...).status != 429 {
			admitted++
		}
		page.call("POST", "/v1/resolve", "{}", granted{Grant: "ckg1_AAAA"}.headers()...)
	}
	if lines := strings.Count(h.node.AuditLines(), "\n") - before; admitted != 30 || lines > 60 {
		t.Errorf("%d requests were admitted, and the audit log has %d more lines", admitted, lines)
	}
	page.show(other, id).want(t, 200, "")
	now.ahead.Add(int64(time.Minute))
	page.show(flood, id).want(t, 200, "")
}

// Browsers that send a header and then stall must not hold all guarded memory.
func TestSlowBrowsersLeaveTheAPIItsMemory(t *testing.T) {
	t.Parallel()
	h := open(t, func(cfg *node.Config) { cfg.Limits.Body, cfg.Limits.Stall = time.Minute, time.Minute })
	page, id := h.browsers(), h.deposit(ada).ID
	statuses := make(chan string, 1000)
	for i := 0; i < cap(statuses) && len(statuses) == 0; i++ {
		g := h.mint(`"write":true,"fields":["display_name"]`)
		conn, err := net.Dial("tcp", strings.TrimPrefix(page.url, "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "PATCH /v1/subjects/%s HTTP/1.1\r\nHost: h\r\nOrigin: %s\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nExpect: 100-continue\r\nContent-Length: 90000\r\n\r\n", g.ID, shopOrigin, g.Grant)
		status := make([]byte, len("HTTP/1.1 100"))
		if _, _ = conn.Read(status); string(status) != "HTTP/1.1 100" {
			statuses <- string(status)
		}
	}
	if len(statuses) == 0 || <-statuses != "HTTP/1.1 503" {
		t.Fatal("no browser was refused with 503")
	}
	h.insist("POST", "/v1/resolve", resolving(`"display_name"`, id)).want(t, 200, "")
	page.show(h.mint(toRead(id)), id).want(t, 200, "") // and so does an ordinary page
}

func TestPreflightsAreExactAndCached(t *testing.T) {
	t.Parallel()
	h := open(t, nil)
	page := h.browsers()
	for path, methods := range map[string]string{"/v1/resolve": "POST", "/v1/subjects/" + newID(): "PUT, PATCH"} {
		got := page.call("OPTIONS", path, "", "Origin", shopOrigin).want(t, 204, "").seenByPage(t, true).header
		if got.Get("Access-Control-Allow-Methods") != methods || got.Get("Access-Control-Allow-Headers") != "Authorization, Content-Type" ||
			got.Get("Access-Control-Max-Age") != "7200" || got.Get("Vary") != "Origin" {
			t.Errorf("%s: %v", path, got)
		}
		page.call("OPTIONS", path, "", "Origin", "null").want(t, 403, "denied").seenByPage(t, false)
		h.call("OPTIONS", path, "", "Origin", shopOrigin).seenByPage(t, false)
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
}

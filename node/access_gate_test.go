package node_test

import (
	"errors"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/test/described"
	"cloakroom/node"
	"cloakroom/node/audit"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
)

// gateRequests has a well-formed request for each operation of the API that needs more than
// its path. ID stands for a pseudonym. An operation that shows people is charged.
var gateRequests = map[string]struct {
	query, body string
	charged     bool
}{
	"deposit":             {body: ada},
	"depositBatch":        {body: `{"subjects":[` + ada + `]}`},
	"upsertSubject":       {body: upsertBody("s", "", "Ada")},
	"findOrCreateSubject": {body: upsertBody("s", "", "Ada")},
	"claimSubjects":       {body: `{"ids":["ID"]}`},
	"checkSubjects":       {body: `{"subjects":[{"id":"ID"}]}`},
	"lookUpSubject":       {body: sourceMember(issuer, "s"), charged: true},
	"tieSources":          {body: `{"issuer":"` + issuer + `","subjects":[{"id":"ID","subject":"s"}]}`},
	"tieSource":           {body: sourceMember(issuer, "s")},
	"getSubject":          {charged: true},
	"putSubject":          {body: ada},
	"patchSubject":        {body: ada},
	"eraseFields":         {query: "?fields=email"},
	"getReport":           {charged: true},
	"setFlags":            {body: `{"hold":true}`},
	"blockSource":         {body: sourceMember(issuer, "s")},
	"unblockSource":       {body: sourceMember(issuer, "s")},
	"resolve":             {body: `{"ids":["ID"],"fields":["display_name"]}`, charged: true},
	"search":              {body: `{"field":"display_name","contains":"ada"}`, charged: true},
	"arrange":             {body: `{"ids":["ID"],"field":"display_name"}`, charged: true},
	"grantBrowser":        {body: `{"ids":["ID"],"fields":["display_name"],"origin":"https://shop.example"}`, charged: true},
	"putSchema":           {body: `{}`},
	"previewSchema":       {body: `{}`},
}

// grantTo adds a principal with a budget of one person. Its token is "token-" and its name.
func grantTo(cfg *node.Config, name string, list ...actions.Action) {
	cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name), Grant: directory.Grant{
		Actions: list, Form: directory.FormPlain, AllFields: true, AllDomains: true, AllIssuers: true,
		Budgets: []directory.Budget{{People: 1, Seconds: 3600}}}})
}

// entriesOf counts the entries of a principal with that outcome.
func entriesOf(h *testNode, principal, outcome string) (n int) {
	for line := range strings.Lines(h.node.AuditLines()) {
		if strings.Contains(line, `"principal":"`+principal+`"`) && strings.Contains(line, `"outcome":"`+outcome+`"`) {
			n++
		}
	}
	return n
}

func TestEveryRouteOfTheAPIPassesTheGate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withSearch(cfg)
			grantTo(cfg, "idle", actions.Custody)
			grantTo(cfg, "spent", append(actions.With(actions.ReadsValues), actions.Rights, actions.Delegate)...)
		})
		id := h.deposit(ada).ID
		h.call("GET", "/v1/subjects/"+newID(), "", "Authorization", "Bearer token-spent").want(t, 404, "not-found")
		for path, item := range described.Load(t, "../docs/openapi.yaml").Paths.Map() {
			for method, operation := range item.Operations() {
				if operation.Security != nil || operation.OperationID == "exchangeCode" { // no token, or a code in its place
					continue
				}
				if operation.OperationID == "lookUpToken" { // needs no action
					continue
				}
				request := gateRequests[operation.OperationID]
				refused := func(principal string, status int, outcome string) {
					before := entriesOf(h, principal, outcome)
					a := h.call(method, strings.Replace(path, "{id}", id, 1)+request.query, strings.Replace(request.body, "ID", id, 1),
						"Authorization", "Bearer token-"+principal)
					if entries := entriesOf(h, principal, outcome) - before; a.status != status || entries != 1 {
						t.Errorf("%s by %s: %d %s with %d entries; want %d with one", operation.OperationID, principal, a.status, a.body, entries, status)
					}
				}
				refused("idle", 403, "denied")
				if request.charged {
					refused("spent", 429, "budget")
				}
			}
		}
	})
}

func TestEveryRouteOfTheOperatorPortPassesTheGate(t *testing.T) {
	t.Parallel()
	h := mustStart(t, func(cfg *node.Config) { grantTo(cfg, "idle", actions.Events) })
	transport := h.operatorTransport()
	for path, item := range described.Load(t, "../docs/operator.yaml").Paths.Map() {
		for method, operation := range item.Operations() {
			if operation.Security != nil || operation.OperationID == "getCaller" { // needs no action
				continue
			}
			before := entriesOf(h, "idle", "denied")
			e := exchangeWith(t, transport, "token-idle", method, strings.Replace(path, "{name}", "n1", 1), "")
			if entries := entriesOf(h, "idle", "denied") - before; e.Status != 403 || entries != 1 {
				t.Errorf("%s %s: %d %s with %d entries; want 403 with one", method, path, e.Status, e.Answer, entries)
			}
		}
	}
}

func TestTheGateEnforcesDenialsAndBudgetsEvenIfAHandlerSkipsThem(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withReception(3))
		g, budgets := h.node.Gate(), []directory.Budget{{People: 3, Seconds: 3600}}
		grant := policy.Grant{Actions: actions.NewSet(actions.Search), Fields: policy.AllFields(), Form: policy.Plain, Domains: policy.AllDomains()}
		var requests byte
		begin := func(action actions.Action) *gate.Entry {
			requests++
			e := &gate.Entry{Entry: audit.Entry{RequestID: [16]byte{0xff, requests}, Principal: "reception", Action: string(action)}}
			_, _ = e.Authorize(&grant, budgets, &policy.Request{Action: action, Fields: policy.AllFields()}, 0) // like a handler that ignores the error
			return e
		}
		want := func(what string, err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", what, err, want)
			}
		}
		ctx, hits := t.Context(), []cloakroom.Pseudonym{{1}, {2}, {3}}
		want("a read that was denied", g.Record(ctx, begin(actions.Resolve), hits, nil), cloakroom.ErrDenied)
		want("a change that was denied", g.Intent(ctx, begin(actions.Erase)), cloakroom.ErrDenied)
		want("two hits", g.Record(ctx, begin(actions.Search), hits[:2], nil), nil)
		want("a miss", g.Record(ctx, begin(actions.Search), nil, nil), nil)
		want("another miss", g.Record(ctx, begin(actions.Search), nil, nil), cloakroom.ErrBudgetExceeded)
		want("an entry without people", g.Write(ctx, begin(actions.Search), "ok"), cloakroom.ErrBudgetExceeded)
		e := begin(actions.Search)
		want("a hit from before", g.Charge(ctx, e, hits[0]), nil)
		want("more hits than were charged", g.Record(ctx, e, hits, nil), cloakroom.ErrBudgetExceeded)
		if ok, denied, over := entriesOf(h, "reception", "ok"), entriesOf(h, "reception", "denied"), entriesOf(h, "reception", "budget"); ok != 2 || denied != 2 || over != 3 {
			t.Errorf("the log has %d answers, %d denials and %d refusals by the budget; want 2, 2 and 3", ok, denied, over)
		}
	})
}

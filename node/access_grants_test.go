package node_test

import (
	"errors"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/grants"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func withShop(cfg *node.Config) { cfg.Domains = []string{"shop"} }

func (h *testNode) updateGrant(name string, change sysapi.GrantChange) func() error {
	return func() error {
		_, err := h.node.Operators().UpdateGrant(h.t.Context(), "access-1", name, change)
		return err
	}
}

func (h *testNode) principal(name string) sysapi.Principal {
	h.t.Helper()
	list, err := h.node.Operators().Principals(h.t.Context())
	for _, p := range list {
		if p.Name == name {
			return p
		}
	}
	h.t.Fatalf("no principal %s: %v", name, err)
	return sysapi.Principal{}
}

func resolveBody(fields string, ids ...string) string {
	return `{"ids":` + quoted(ids) + `,"fields":[` + fields + `]}`
}

// grantOf returns the grant of a role, for all fields.
func grantOf(role actions.Role) sysapi.Grant {
	g := sysapi.Grant{Name: role.Name, AllFields: true}
	for _, a := range role.Actions {
		g.Actions = append(g.Actions, string(a))
	}
	grants.AddRoleDefaults(&g, &role)
	return g
}

func TestEachRoleDoesItsJobAndNoOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators, withSearch, withShop)
		for _, role := range actions.Roles() {
			as, id, who := h.createWithApprovals(2, grantOf(role)), h.deposit(ada).ID, newKey()
			h.callWithRetry("POST", bySource, upsertBody(who, "", "Ada"))
			if warnings := h.principal(role.Name).Warnings; warnings != nil {
				t.Errorf("%s: %q", role.Name, warnings)
			}
			for _, job := range []struct{ roles, method, path, body string }{
				{"renderer app mailer", "POST", "/v1/resolve", resolveBody(`"display_name"`, id)},
				{"renderer app mailer", "POST", "/v1/arrange", `{"ids":["` + id + `"],"field":"display_name"}`},
				{"app mailer privacy", "GET", "/v1/schema", ""},
				{"login app", "POST", bySource, upsertBody(who, "", "Ada")},
				{"login app privacy", "POST", bySource + "/lookup", sourceMember(issuer, who)},
				{"login app privacy", "POST", "/v1/search", "{" + hasEmail("ada@example.org") + "}"},
				{"login app", "PATCH", "/v1/subjects/" + id, ada},
				{"app privacy", "GET", "/v1/subjects/" + id, ""},
				{"privacy", "GET", "/v1/subjects/" + id + "/report", ""},
				{"app eraser privacy", "POST", "/v1/subjects/" + id + "/erasure", ""},
				{"app eraser privacy", "POST", "/v1/subjects/" + id + "/erasure/cancel", ""},
				{"eraser privacy", "DELETE", "/v1/subjects/" + id, ""},
			} {
				if a := h.callWithRetry(job.method, job.path, job.body, as...); (a.status < 300) != strings.Contains(job.roles, role.Name) || a.status >= 300 && a.status != 403 {
					t.Errorf("%s: %s %s: %d %s", role.Name, job.method, job.path, a.status, a.body)
				}
			}
		}
	})
}

func TestOnlyANewPrincipalGetsTheDefaultBudgetsForErasuresAndChanges(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		want := func(name, erasures, changes string) {
			t.Helper()
			p := h.principal(name)
			if strings.Join(p.EraseBudgets, " ") != erasures || strings.Join(p.ChangeBudgets, " ") != changes {
				t.Errorf("%s erases %q and changes %q, want %q and %q", name, p.EraseBudgets, p.ChangeBudgets, erasures, changes)
			}
		}
		none, writer := []string{"none"}, []string{"read", "update", "erase"}
		h.createWithApprovals(2, sysapi.Grant{Name: "plain", Actions: writer, AllFields: true})
		want("plain", "100/1h 500/24h", "1000/1h 5000/24h")
		h.createWithApprovals(2, sysapi.Grant{Name: "named", Actions: writer, AllFields: true, EraseBudgets: []string{"7/1h"}, ChangeBudgets: none})
		want("named", "7/1h", "")

		h.createWithApprovals(2, sysapi.Grant{Name: "stored", Actions: writer, AllFields: true, EraseBudgets: none, ChangeBudgets: none})
		repeat := withTokenHash(sysapi.Grant{Name: "stored", Actions: writer, AllFields: true, IfNotExists: true}, "token-stored")
		must[sysapi.Asked](t)(h.node.Operators().Ask(t.Context(), "access-1", repeat))
		h.withApproval(h.updateGrant("stored", sysapi.GrantChange{Add: true, Actions: []string{"deposit", "schedule-erase"}}))
		want("stored", "", "")

		h.createWithApprovals(2, sysapi.Grant{Name: "reader", Actions: []string{"read"}, AllFields: true})
		want("reader", "", "")
		h.withApproval(h.updateGrant("reader", sysapi.GrantChange{Add: true, Actions: []string{"erase"}}))
		want("reader", "", "")
		if got := strings.Join(h.principal("reader").Warnings, " "); !strings.Contains(got, "update reader --erase-budget") {
			t.Errorf("got the warnings %q, want the command that limits it", got)
		}
	})
}

func TestAGrantUpdateKeepsTheTokenAndNeedsApprovalOnlyToWiden(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators, withSearch, withShop)
		g := rendererGrant()
		g.Expires = "24h"
		as, id := h.createWithApprovals(2, g), h.deposit(ada).ID
		before := h.principal("renderer")
		email := func(status int) {
			t.Helper()
			if a := h.callWithRetry("POST", "/v1/resolve", resolveBody(`"email"`, id), as...); a.status != status {
				t.Fatalf("got %d %s, want %d", a.status, a.body, status)
			}
		}
		email(403)
		h.withApproval(h.updateGrant("renderer", sysapi.GrantChange{Add: true, Fields: []string{"email"}}))
		email(200)
		if p := h.principal("renderer"); len(p.Fields) != 2 || p.Expires != before.Expires || quoted(p.Budgets) != `["20000/1h"]` {
			t.Errorf("the other parts have changed: %+v", p)
		}
		if err := h.updateGrant("renderer", sysapi.GrantChange{Fields: []string{"display_name"}})(); err != nil {
			t.Fatalf("one person narrows a grant: %v", err)
		}
		email(403)
		h.withApproval(h.updateGrant("renderer", sysapi.GrantChange{Add: true, Fields: []string{"email"}})) // the first approval is spent
		h.withApproval(h.updateGrant("renderer", sysapi.GrantChange{Expires: "90d"}))
		if update, err := h.node.Operators().UpdateGrant(t.Context(), "access-1", "renderer", sysapi.GrantChange{Add: true, Fields: []string{"email"}}); err != nil || len(update.Changes) > 0 {
			t.Errorf("the second time: %v, %v", update, err)
		}
	})
}

func TestAnApprovalDoesNotCoverALaterGrantOrToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators, withSearch, withShop)
		h.createWithApprovals(1, sysapi.Grant{Name: "sign-up", Actions: []string{"deposit"}, Fields: []string{"display_name"}})
		confirm := func() error { return h.node.Operators().Confirm(t.Context(), "access-1", "sign-up") }
		widen := h.updateGrant("sign-up", sysapi.GrantChange{Add: true, Actions: []string{"resolve"}})
		if err := confirm(); !errors.Is(err, cloakroom.ErrApproval) {
			t.Fatal(err)
		}
		h.approveNewest()
		if err := widen(); !errors.Is(err, cloakroom.ErrApproval) || !strings.Contains(err.Error(), "may know its token") {
			t.Fatal(err)
		}
		h.approveNewest()
		if err := h.updateGrant("sign-up", sysapi.GrantChange{AllFields: true})(); err != nil { // one person alone could create that grant
			t.Fatal(err)
		}
		for _, action := range []func() error{confirm, widen} {
			if err := action(); !errors.Is(err, cloakroom.ErrApproval) {
				t.Errorf("an old approval: got %v", err)
			}
		}
	})
}

func TestANewTokenThatWasApprovedForANarrowGrantDoesNotGetAWiderOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators, withSearch, withShop)
		h.createWithApprovals(2, rendererGrant())
		rotate := func() error {
			_, err := h.node.Operators().Rotate(t.Context(), "access-1", "renderer", sysapi.Rotation{TokenHash: withTokenHash(rendererGrant(), "mine").TokenHash})
			return err
		}
		if err := rotate(); !errors.Is(err, cloakroom.ErrApproval) {
			t.Fatal(err)
		}
		h.approveNewest()
		h.withApproval(h.updateGrant("renderer", sysapi.GrantChange{AllFields: true}))
		h.withApproval(rotate)
	})
}

func TestRefusalsAndWarningsNameWhatAGrantLacks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators, withSearch, withShop)
		id := h.deposit(ada).ID
		as := h.createWithApprovals(2, sysapi.Grant{Name: "shop", Actions: []string{"resolve", "deposit", "erase", "search"}, Form: "masked",
			Fields: []string{"display_name"}, Issuers: []string{issuer}})
		for want, request := range map[string][3]string{
			"the action read":                          {"GET", "/v1/subjects/" + id},
			"these fields: email":                      {"POST", "/v1/resolve", resolveBody(`"email"`, id)},
			"deposit, but not for these fields: email": {"POST", "/v1/subjects", ada},
			"lacks the fields email":                   {"DELETE", "/v1/subjects/" + id},
			"needs plain":                              {"POST", "/v1/search", "{" + contains("ada") + "}"},
			"lacks this domain":                        {"POST", bySource, upsertBody("s", "shop", "Ada")},
			"this domain":                              {"POST", bySource, upsertBody("s", "unknown", "Ada")},
			"it has " + issuer:                         {"POST", bySource + "/lookup", sourceMember(issuer+"/", "s")},
		} {
			if a := h.callWithRetry(request[0], request[1], request[2], as...).want(t, 403, "denied"); !strings.Contains(a.body, want) {
				t.Errorf("%s %s: %s lacks %q", request[0], request[1], a.body, want)
			}
		}
		warnings := h.principal("shop").Warnings
		if len(warnings) != 2 || !strings.Contains(warnings[0], "update shop --all-fields") || !strings.Contains(warnings[1], "update shop --form plain") {
			t.Fatalf("got %q", warnings)
		}
		h.withApproval(h.updateGrant("shop", sysapi.GrantChange{AllFields: true, Form: "plain"}))
		h.callWithRetry("DELETE", "/v1/subjects/"+id, "", as...).want(t, 200, "")
		if warnings := h.principal("shop").Warnings; warnings != nil {
			t.Errorf("after the remedy: %q", warnings)
		}
	})
}

// wantRequest runs an action that must need an approval, and checks what the approver reads.
func (h *testNode) wantRequest(action func() error, says ...string) {
	h.t.Helper()
	err := action()
	for _, want := range says {
		if !errors.Is(err, cloakroom.ErrApproval) || !strings.Contains(err.Error(), want) {
			h.t.Errorf("got %v, want a request that says %q", err, want)
		}
	}
}

func TestAnApproverLearnsWhatElseChangesAndWhoMayKnowTheToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators, withSearch, withShop)
		h.createWithApprovals(1, sysapi.Grant{Name: "sign-up", Actions: []string{"deposit"}, AllFields: true})
		widen := h.updateGrant("sign-up", sysapi.GrantChange{Add: true, Actions: []string{"delegate"}, Expires: "90d"})
		h.wantRequest(widen, "can replace and change stored people", "90d after the command is repeated")
		h.withApproval(widen)
		read := h.updateGrant("sign-up", sysapi.GrantChange{Add: true, Actions: []string{"resolve"}})
		h.wantRequest(read, "may know its token")

		rotate := func() error {
			_, err := h.node.Operators().Rotate(t.Context(), "access-1", "sign-up", sysapi.Rotation{TokenHash: withTokenHash(rendererGrant(), "code").TokenHash, Wrap: "1h"})
			return err
		}
		h.wantRequest(rotate, `"all_fields":true`)
		h.withApproval(rotate)
		h.wantRequest(read, "single-use code", "Earlier tokens of it work until")
		if err := h.updateGrant("sign-up", sysapi.GrantChange{Add: true, Actions: []string{"schema-write"}})(); !errors.Is(err, cloakroom.ErrSchema) {
			t.Errorf("schema-write for a code that the approver may know: got %v", err)
		}
	})
}

func TestAnUpdateLeavesTheOtherPartsAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withOperators(cfg)
			for name, g := range map[string]directory.Grant{
				"no-domain":   {Actions: []actions.Action{actions.Custody}},
				"no-field":    {Actions: []actions.Action{actions.Erase}},
				"old-purpose": {Actions: []actions.Action{actions.Resolve}, AllFields: true, Purposes: []string{"gone"}},
				"named-any":   {Actions: []actions.Action{actions.Resolve}, AllFields: true, Purposes: []string{"any"}},
			} {
				grantTo(cfg, name)
				g.Form = directory.FormPlain
				cfg.Principals[len(cfg.Principals)-1].Grant = g
			}
		})
		for _, name := range []string{"no-domain", "no-field", "old-purpose", "named-any"} {
			update, err := h.node.Operators().UpdateGrant(t.Context(), "access-1", name, sysapi.GrantChange{Expires: "300d"})
			if err != nil || len(update.Changes) != 1 {
				t.Errorf("%s: got %q, %v", name, update.Changes, err)
			}
		}
	})
}

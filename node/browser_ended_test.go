package node_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func TestBrowserGrantsThatHaveEndedStayEnded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		h := mustStart(t, func(cfg *node.Config) {
			withOperators(cfg)
			cfg.Domains = []string{"shop"}
			cfg.Now = wall.now
		})
		page, id, operators := h.browserListener(), h.deposit(ada).ID, h.node.Operators()
		do := func(action func() error) {
			t.Helper()
			if err := action(); errors.Is(err, cloakroom.ErrApproval) {
				h.withApproval(action)
			} else if err != nil {
				t.Fatal(err)
			}
		}
		var name string
		update := func(change sysapi.GrantChange) func() { return func() { do(h.updateGrant(name, change)) } }
		suspend := func(resume bool) func() {
			return func() { do(func() error { return operators.Suspend(t.Context(), "access-1", name, resume) }) }
		}
		editSchema := func(from, to string) func() {
			return func() {
				schema := strings.Replace(h.call("GET", "/v1/schema", "").body, from, to, 1)
				if h.call("PUT", "/v1/schema", schema).status == 409 {
					h.approveNewest()
					h.call("PUT", "/v1/schema", schema).want(t, 200, "")
				}
			}
		}
		rotate := func(token string) {
			do(func() error {
				_, err := operators.Rotate(t.Context(), "access-1", name, sysapi.Rotation{TokenHash: withTokenHash(sysapi.Grant{}, token).TokenHash, Overlap: "0"})
				return err
			})
		}
		shows := func(g browserGrant) bool { return strings.Contains(page.browserResolve(g, id).body, "Ada") }
		mint := func() browserGrant {
			return h.mint(toRead(id)+`,"ttl":"10m"`, "Authorization", "Bearer token-"+name, "Cloakroom-Purpose", "display")
		}
		create := func(called string) {
			name = called
			h.createWithApprovals(2, sysapi.Grant{Name: name, Actions: []string{"resolve", "delegate"}, Fields: []string{"display_name", "email"}, Purposes: []string{"display"}})
		}
		for _, way := range []struct {
			name       string
			take, give func()
		}{
			{"suspension", suspend(false), suspend(true)},
			{"delegate", update(sysapi.GrantChange{Actions: []string{"resolve"}}), update(sysapi.GrantChange{Add: true, Actions: []string{"delegate"}})},
			{"field", update(sysapi.GrantChange{Fields: []string{"email"}, Purposes: []string{"any"}}), update(sysapi.GrantChange{AllFields: true})},
			{"purpose", update(sysapi.GrantChange{Purposes: []string{"support"}}), update(sysapi.GrantChange{Purposes: []string{"any"}})},
			{"domain", update(sysapi.GrantChange{Domains: []string{"shop"}}), update(sysapi.GrantChange{AllDomains: true})},
			{"retired", editSchema(`"display_name",`, `"display_name","retired":true,`), editSchema(`,"retired":true`, "")},
			{"purpose-of-field", editSchema(`["display",`, `[`), editSchema(`"purposes":[`, `"purposes":["display",`)},
			{"forgotten-token", func() {
				for i := range directory.MaxOldTokens + 1 {
					rotate(fmt.Sprint("token-", i))
				}
			}, func() { rotate("token-" + name) }},
		} {
			create(way.name)
			g := mint()
			before := shows(g)
			way.take()
			between := shows(g)
			way.give()
			if after, fresh := shows(g), shows(mint()); !before || between || after || !fresh {
				t.Errorf("%s: it works before: %t, between: %t, after: %t; a new one works: %t", way.name, before, between, after, fresh)
			}
		}

		create("others")
		g := mint()
		update(sysapi.GrantChange{AllFields: true})()
		update(sysapi.GrantChange{Fields: []string{"display_name"}, Expires: "8m"})()
		if !shows(g) {
			t.Error("a change of other rights has ended a grant")
		}
		capped := mint()
		wall.set(8 * time.Minute)
		update(sysapi.GrantChange{Expires: "never"})()
		if shows(g) || shows(capped) || !shows(mint()) {
			t.Error("a later expiry has brought a grant back, or a new grant fails")
		}
	})
}

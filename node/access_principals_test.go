package node_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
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

// withOperators adds the first principals of a cluster that has several operators.
func withOperators(cfg *node.Config) {
	cfg.Approvals = true
	for name, action := range map[string]actions.Action{"access-1": actions.Access, "access-2": actions.Access,
		"operator": actions.Operate, "custodian-1": actions.Custody} {
		cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name),
			Grant: directory.Grant{Actions: []actions.Action{action}, Form: directory.FormMasked}})
	}
}

func rendererGrant() sysapi.Grant {
	return sysapi.Grant{Name: "renderer", Actions: []string{"resolve"}, Fields: []string{"display_name"}}
}

// withTokenHash returns the grant with the hash of token.
func withTokenHash(g sysapi.Grant, token string) sysapi.Grant {
	g.TokenHash = fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(token)))
	return g
}

// A requester or approver who got the new token could act as two people, if that token may grant
// rights, or see values, if it may read.
func TestNeitherRequesterNorApproverGetsTheToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		rights := h.node.Operators()
		for _, action := range []string{"access", "custody", "audit", "operate", "read", "resolve", "schema-write"} {
			grant := sysapi.Grant{Name: "new-" + action, Actions: []string{action}, AllFields: true}
			asked, err := rights.Ask(t.Context(), "access-1", grant)
			if !errors.Is(err, cloakroom.ErrSchema) || asked.Token != "" || !strings.Contains(err.Error(), "hash of its token is missing") {
				t.Errorf("%s without a token of the new one's: %v", action, err)
			}
			asked, err = rights.Ask(t.Context(), "access-1", withTokenHash(grant, "drawn-for-"+action))
			if err != nil || asked.Token != "" {
				t.Fatalf("%s: %v", action, err)
			}
			for range 2 { // an answer can be lost
				if err := rights.Approve(t.Context(), "access-2", grant.Name, asked.Hash); err != nil {
					t.Fatalf("%s: %v", action, err)
				}
			}
		}
		third := withTokenHash(sysapi.Grant{Name: "another", Actions: []string{"access"}}, "drawn-for-access")
		if _, err := rights.Ask(t.Context(), "access-1", third); !errors.Is(err, cloakroom.ErrConflict) {
			t.Errorf("one token for two principals: %v", err)
		}
		h.call("GET", "/v1/schema", "", "Authorization", "Bearer drawn-for-access").want(t, 403, "denied") // 403, not 401: the principal's own token is known
	})
}

func TestPrincipalIsRequestedAndApproved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		d := h.deposit(ada)
		rights := h.node.Operators()
		const token = "drawn-by-the-renderer"
		asked, err := rights.Ask(t.Context(), "access-1", withTokenHash(rendererGrant(), token))
		if err != nil || asked.Token != "" || !strings.HasPrefix(asked.Hash, "sha256:") {
			t.Fatalf("asked: %+v, %v", asked, err)
		}
		if again, err := rights.Ask(t.Context(), "access-1", withTokenHash(rendererGrant(), token)); err != nil || again != asked {
			t.Errorf("asked again: %+v, %v", again, err)
		}
		list, err := rights.Requests(t.Context())
		if err != nil || len(list) != 1 || list[0].Principal.TokenHash != withTokenHash(rendererGrant(), token).TokenHash || list[0].Hash != asked.Hash || list[0].By != "access-1" || !slices.Equal(list[0].Principal.Fields, []string{"display_name"}) {
			t.Fatalf("requests: %+v, %v", list, err)
		}
		for who, want := range map[string]error{"access-1": cloakroom.ErrDenied, "operator": cloakroom.ErrDenied, "custodian-1": cloakroom.ErrDenied} {
			if err := rights.Approve(t.Context(), who, "renderer", asked.Hash); !errors.Is(err, want) {
				t.Errorf("approved by %s: %v", who, err)
			}
		}
		other := "sha256:" + strings.Repeat("0", 64)
		if err := rights.Approve(t.Context(), "access-2", "renderer", other); !errors.Is(err, cloakroom.ErrConflict) {
			t.Errorf("another request approved: %v", err)
		}
		if err := rights.Approve(t.Context(), "access-2", "renderer", "sha256:zz"); !errors.Is(err, cloakroom.ErrMalformed) {
			t.Errorf("no hash at all: %v", err)
		}
		if err := rights.Approve(t.Context(), "access-2", "renderer", asked.Hash); err != nil {
			t.Fatal(err)
		}
		as := []string{"Authorization", "Bearer " + token}
		page := `{"ids":["` + d.ID + `"],"fields":["display_name"]}`
		if got := h.call("POST", "/v1/resolve", page, as...).want(t, 200, ""); !strings.Contains(got.body, "Ada Lovelace") {
			t.Error("the renderer doesn't get what was granted")
		}
		h.call("POST", "/v1/resolve", `{"ids":["`+d.ID+`"],"fields":["email"]}`, as...).want(t, 403, "denied")
		h.call("POST", "/v1/subjects", ada, as...).want(t, 403, "denied")
		h.call("POST", "/v1/resolve", page, "Authorization", "Bearer token-operator").want(t, 403, "denied")
		h.call("POST", "/v1/resolve", page, "Authorization", "Bearer token-access-1").want(t, 403, "denied")

		if err := rights.Suspend(t.Context(), "access-1", "renderer", false); err != nil {
			t.Fatal(err)
		}
		h.call("POST", "/v1/resolve", page, as...).want(t, 401, "unauthenticated")
		h.withApproval(func() error { return rights.Suspend(t.Context(), "access-1", "renderer", true) })
		h.call("POST", "/v1/resolve", page, as...).want(t, 200, "")
		for range 2 { // repeating the request is always safe
			if err := rights.Revoke(t.Context(), "access-2", "renderer"); err != nil {
				t.Fatal(err)
			}
		}
		h.call("POST", "/v1/resolve", page, as...).want(t, 401, "unauthenticated")
		all, err := rights.Principals(t.Context())
		i := slices.IndexFunc(all, func(p sysapi.Principal) bool { return p.Name == "renderer" })
		if err != nil || i < 0 || all[i].State != "revoked" {
			t.Errorf("principals: %+v, %v", all, err)
		}
		if strings.Contains(h.logs.String(), token) || strings.Contains(h.node.AuditLines(), token) {
			t.Error("the token stands in a log")
		}
	})
}

// A grant that gives access to no values needs no approval. In a single-person cluster, no grant does.
func TestGrantWithoutApprovalAppliesAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		asked, err := h.node.Operators().Ask(t.Context(), "access-1", sysapi.Grant{Name: "sign-up", Actions: []string{"deposit"}, AllFields: true, Expires: "24h"})
		if err != nil || asked.Token == "" || asked.Hash != "" {
			t.Fatalf("got %+v, %v", asked, err)
		}
		h.call("POST", "/v1/subjects", ada, "Authorization", "Bearer "+asked.Token).want(t, 201, "")
		single := mustStart(t)
		asked, err = single.node.Operators().Ask(t.Context(), "dev", rendererGrant())
		if err != nil || asked.Token == "" {
			t.Fatalf("of one person: %+v, %v", asked, err)
		}
	})
}

func TestInvalidGrantRequestsAreRefusedAndLeaveNothingPending(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		change := func(what func(*sysapi.Grant)) sysapi.Grant {
			g := withTokenHash(rendererGrant(), "token")
			what(&g)
			return g
		}
		tests := map[string]struct {
			want   sysapi.Grant
			kind   error
			detail string
		}{
			"no action":        {sysapi.Grant{Name: "x"}, cloakroom.ErrSchema, "resolve"},
			"unknown action":   {change(func(g *sysapi.Grant) { g.Actions = []string{"rule"} }), cloakroom.ErrSchema, "no action 'rule'"},
			"not a name":       {change(func(g *sysapi.Grant) { g.Fields = []string{"Ada Lovelace"} }), cloakroom.ErrSchema, "no field of that name"},
			"unknown field":    {change(func(g *sysapi.Grant) { g.Fields = []string{"shoe_size"} }), cloakroom.ErrSchema, "no field 'shoe_size'"},
			"no field":         {change(func(g *sysapi.Grant) { g.Fields = nil }), cloakroom.ErrSchema, "no field is named"},
			"unknown domain":   {change(func(g *sysapi.Grant) { g.Domains = []string{"moon"} }), cloakroom.ErrSchema, "no domain 'moon'"},
			"unknown purpose":  {change(func(g *sysapi.Grant) { g.Purposes = []string{"fun"} }), cloakroom.ErrSchema, "purpose 'fun'"},
			"unknown form":     {change(func(g *sysapi.Grant) { g.Form = "raw" }), cloakroom.ErrSchema, "plain or masked"},
			"in the past":      {change(func(g *sysapi.Grant) { g.Expires = "2001-01-01T00:00:00Z" }), cloakroom.ErrSchema, "moment to come"},
			"two duties":       {change(func(g *sysapi.Grant) { g.Actions = []string{"resolve", "operate"} }), cloakroom.ErrSchema, "never one principal's"},
			"a malformed hash": {change(func(g *sysapi.Grant) { g.TokenHash = "token" }), cloakroom.ErrMalformed, "64 hex digits"},
			"a taken name":     {change(func(g *sysapi.Grant) { g.Name = "operator" }), cloakroom.ErrConflict, "choose another"},
		}
		for name, test := range tests {
			_, err := h.node.Operators().Ask(t.Context(), "access-1", test.want)
			if !errors.Is(err, test.kind) || !strings.Contains(err.Error(), test.detail) {
				t.Errorf("%s: %v", name, err)
			}
		}
		_, err := h.node.Operators().Ask(t.Context(), "operator", withTokenHash(rendererGrant(), "token"))
		if !errors.Is(err, cloakroom.ErrDenied) {
			t.Errorf("asked by the operator: %v", err)
		}
		if err := h.node.Operators().Revoke(t.Context(), "access-1", "nobody"); !errors.Is(err, cloakroom.ErrNoPrincipal) {
			t.Errorf("revoke nobody: %v", err)
		}
		list, err := h.node.Operators().Requests(t.Context())
		if err != nil || len(list) != 0 {
			t.Errorf("something waits: %+v, %v", list, err)
		}
	})
}

// Once any node has acknowledged a revocation, no node accepts the token.
func TestARevocationHoldsEverywhere(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, allowEvents, withOperators)
		d := nodes[0].deposit(ada)
		page := `{"ids":["` + d.ID + `"],"fields":["display_name"]}`
		for round := range 12 {
			grant := rendererGrant()
			grant.Name += "-" + newKey()
			token := "token-of-" + grant.Name
			asked, err := nodes[round%3].node.Operators().Ask(t.Context(), "access-1", withTokenHash(grant, token))
			if err != nil {
				t.Fatal(err)
			}
			retryCommand(t, func() error {
				return nodes[(round+1)%3].node.Operators().Approve(t.Context(), "access-2", grant.Name, asked.Hash)
			})
			as := []string{"Authorization", "Bearer " + token, "Cloakroom-Consistency", "linearizable"}
			for _, h := range nodes {
				await(t, "the token is known everywhere", func() bool { return h.call("POST", "/v1/resolve", page, as...).status == 200 })
			}
			begin := time.Now()
			retryCommand(t, func() error { return nodes[(round+2)%3].node.Operators().Revoke(t.Context(), "access-2", grant.Name) })
			took := time.Since(begin)
			for i, h := range nodes {
				if got := h.call("POST", "/v1/resolve", page, as...); got.status != 401 {
					t.Fatalf("round %d: node %d answers %d after the revocation", round, i+1, got.status)
				}
			}
			if took > 10*time.Second { // the view lease of an unresponsive node lasts 30 s
				t.Errorf("round %d: the revocation took %v", round, took)
			}
		}
	})
}

// retryCommand repeats an idempotent command until it is known to be applied, because the directory's
// leader may change at any time.
func retryCommand(t *testing.T, order func() error) {
	t.Helper()
	await(t, "the order is carried out", func() bool {
		err := order()
		if err != nil && !errors.Is(err, cloakroom.ErrOutcomeUnknown) && !errors.Is(err, cloakroom.ErrUnavailable) {
			t.Fatal(err)
		}
		return err == nil
	})
}

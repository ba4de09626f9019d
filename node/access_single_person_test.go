package node_test

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/sysapi"
)

// withApproval runs an action, which must need approval. It approves the action as access-2, and runs
// it again.
func (h *testNode) withApproval(action func() error) {
	h.t.Helper()
	if err := action(); !errors.Is(err, cloakroom.ErrApproval) {
		h.t.Fatalf("by one person: got %v, want %v", err, cloakroom.ErrApproval)
	}
	h.approveNewest()
	if err := action(); err != nil {
		h.t.Fatal(err)
	}
}

func (h *testNode) approveNewest() {
	h.t.Helper()
	list, err := h.node.Operators().Approvals(h.t.Context())
	if err != nil || len(list) == 0 {
		h.t.Fatalf("approvals: %v, %v", list, err)
	}
	if _, err := h.node.Operators().Decide(h.t.Context(), "access-2", list[len(list)-1].Hash, false); err != nil {
		h.t.Fatal(err)
	}
}

// createWithApprovals creates a principal, which must take that many people, and returns its header.
func (h *testNode) createWithApprovals(persons int, g sysapi.Grant) []string {
	h.t.Helper()
	asked, err := h.node.Operators().Ask(h.t.Context(), "access-1", withTokenHash(g, "token-"+g.Name))
	if err == nil && asked.Hash != "" {
		err = h.node.Operators().Approve(h.t.Context(), "access-2", g.Name, asked.Hash)
	}
	if err != nil || (asked.Hash != "") != (persons == 2) {
		h.t.Fatalf("%s: %v; it waited: %v", g.Name, err, asked.Hash != "")
	}
	return []string{"Authorization", "Bearer token-" + g.Name}
}

// wantBatchConflict repeats the batch, because after a stall its item can fail in other ways.
func (h *testNode) wantBatchConflict(id, body string, as []string) {
	h.t.Helper()
	await(h.t, "a batch answers with a conflict", func() bool {
		batch := h.call("POST", "/v1/subjects/batch", `{"subjects":[{"id":"`+id+`",`+body[1:]+`]}`, as...)
		return batch.status == 200 && strings.Contains(batch.body, "/problems/conflict")
	})
}

func (h *testNode) accessStatus() sysapi.AccessStatus {
	h.t.Helper()
	var s struct{ Access sysapi.AccessStatus }
	text, err := h.node.Operators().Status()
	if err := errors.Join(err, json.Unmarshal(text, &s)); err != nil {
		h.t.Fatal(err)
	}
	return s.Access
}

func TestOnePersonCannotGiveAFieldAnotherPurpose(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		as := h.createWithApprovals(2, sysapi.Grant{Name: "pages", Actions: []string{"read"}, AllFields: true, Purposes: []string{"display"}})
		id := h.deposit(`{"fields":{"display_name":"Ada","national_id":"X-77"}}`).ID
		shown := func() bool {
			return strings.Contains(h.call("GET", "/v1/subjects/"+id, "", append(as, "Cloakroom-Purpose", "display")...).want(t, 200, "").body, "X-77")
		}
		schema := h.call("GET", "/v1/schema", "").body
		with := func(purposes string) string {
			return strings.Replace(schema, `"identity-check"`, `"identity-check",`+purposes, 1)
		}
		held := h.call("PUT", "/v1/schema", with(`"display"`)).want(t, 409, "approval-needed")
		if !strings.Contains(held.body, "national_id can also be read for: display") || h.accessStatus().Waiting != 1 {
			t.Error("the request is not described or counted:", held.body)
		}
		h.approveNewest()
		h.call("PUT", "/v1/schema", with(`"display","ads"`)).want(t, 409, "approval-needed")
		if shown() {
			t.Fatal("the field is shown before the change")
		}
		h.call("PUT", "/v1/schema", with(`"display"`)).want(t, 200, "")
		if !shown() || h.accessStatus().Waiting != 0 {
			t.Error("the change is not in force, or a request for the old schema still waits")
		}
	})
}

func TestADepositGrantWithoutASecondApproverCannotOverwritePeople(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		as := h.createWithApprovals(1, sysapi.Grant{Name: "sign-up", Actions: []string{"deposit"}, AllFields: true})
		const body, fresh = `{"fields":{"display_name":"Mallory"}}`, "/v1/subjects/7d1e6c52-3b0a-4f8e-9c47-5a2b1d0e8f63"
		d := h.deposit(ada)
		keyed := append([]string{"Idempotency-Key", newKey()}, as...)
		h.call("PUT", fresh, body, keyed...).want(t, 201, "")
		h.call("PUT", fresh, body, keyed...).want(t, 201, "") // a retry
		h.call("PUT", "/v1/subjects/"+d.ID, body, as...).want(t, 409, "conflict")
		h.call("PUT", "/v1/subjects/"+d.ID, body, keyed...).want(t, 409, "conflict")
		h.call("PUT", "/v1/subjects/"+d.ID, body, append(as, "If-Match", `"`+d.Version+`"`)...).want(t, 403, "denied")
		h.wantBatchConflict(d.ID, body, as)
		if h.resolve([]string{d.ID}, `["display_name"]`).Subjects[d.ID]["display_name"] != "Ada Lovelace" {
			t.Error("it replaced somebody")
		}
		h.withApproval(func() error { return h.node.Operators().Confirm(t.Context(), "access-1", "sign-up") })
		h.call("PUT", "/v1/subjects/"+d.ID, body, as...).want(t, 200, "")
	})
}

func TestErasingAPersonNeedsAGrantForAllFields(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		path := "/v1/subjects/" + h.deposit(ada).ID
		some := h.createWithApprovals(2, sysapi.Grant{Name: "mail", Actions: []string{"erase"}, Fields: []string{"email"}})
		h.call("DELETE", path, "", some...).want(t, 403, "denied")
		h.call("GET", path, "").want(t, 200, "")
		h.call("DELETE", path, "", h.createWithApprovals(2, sysapi.Grant{Name: "office", Actions: []string{"erase"}})...).want(t, 200, "")
	})
}

func TestEnablingStrictAccessBlocksWriteGrantsUntilTheyAreApproved(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		operators := h.node.Operators()
		h.withApproval(func() error { return operators.ChangeSetting(t.Context(), "operator", "access.strict", "false") })
		sync := h.createWithApprovals(1, sysapi.Grant{Name: "sync", Actions: []string{"deposit", "update", "erase"}, AllFields: true, AllIssuers: true})
		mail := h.createWithApprovals(1, sysapi.Grant{Name: "mail", Actions: []string{"erase"}, Fields: []string{"email"}})
		works := func(want bool) {
			t.Helper()
			path := "/v1/subjects/" + h.deposit(ada).ID
			for _, c := range [][3]string{{"PUT", bySource, upsertBody("s", "", "Ada")}, {"PATCH", path, ada}, {"PUT", path, ada}, {"DELETE", path, ""}} {
				var got int
				await(t, "a definite answer", func() bool {
					got = h.call(c[0], c[1], c[2], sync...).status
					return got != 503 && got != 504
				})
				if (got < 300) != want {
					t.Errorf("%s: status %d, want it to work: %v", c[0], got, want)
				}
			}
		}
		works(true)
		h.call("DELETE", "/v1/subjects/"+h.deposit(ada).ID, "", mail...).want(t, 200, "")
		if s := h.accessStatus(); s.Strict || !slices.Equal(s.NeedApproval, []string{"mail", "sync"}) || !slices.Equal(s.EraseSomeFields, []string{"mail"}) {
			t.Errorf("status: %+v", s)
		}
		if err := operators.ChangeSetting(t.Context(), "operator", "access.strict", "true"); err != nil {
			t.Fatal(err)
		}
		works(false)
		h.withApproval(func() error { return operators.Confirm(t.Context(), "access-1", "sync") })
		works(true)
		if s := h.accessStatus(); !s.Strict || !slices.Equal(s.NeedApproval, []string{"mail"}) {
			t.Errorf("status: %+v", s)
		}
	})
}

func TestWritesDoNotRevealWhetherAnIDOfAnotherDomainIsErased(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		var ids []string
		for _, who := range []string{"living", "living secondary", "erased", "erased secondary"} {
			if strings.HasSuffix(who, "secondary") {
				h.upsert(201, upsertBody(who, "shop", "Ada"), asShop...)
			}
			id := h.upsert(201, upsertBody(who, "clinic", "Ada"), asClinic...).ID
			if ids = append(ids, id); strings.HasPrefix(who, "erased") {
				h.call("DELETE", "/v1/subjects/"+id, "", asClinic...).want(t, 200, "")
				h.call("PUT", "/v1/subjects/"+id, `{"domain":"clinic",`+ada[1:], asClinic...).want(t, 409, "erased")
			}
		}
		body := `{"domain":"shop",` + ada[1:]
		for _, id := range ids {
			h.call("PUT", "/v1/subjects/"+id, body, asShop...).want(t, 409, "conflict")
			h.call("PUT", "/v1/subjects/"+id, body, append(asShop, "If-Match", `"00000000000000aa"`)...).want(t, 412, "version")
			h.call("PUT", "/v1/subjects/"+id, body, append(asShop, "If-None-Match", "*")...).want(t, 412, "version")
			h.wantBatchConflict(id, body, asShop)
		}
	})
}

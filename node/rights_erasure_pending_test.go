package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/node"
)

func wantIDs(t *testing.T, got []cloakroom.Pseudonym, want ...deposited) {
	t.Helper()
	if len(got) != len(want) || slices.ContainsFunc(want, func(d deposited) bool { return !slices.Contains(got, idOf(t, d.ID)) }) {
		t.Errorf("got the pseudonyms %v, want %v", got, want)
	}
}

// withOfficer adds a principal with the action rights in the domain shop. Its token is "token-" and its name.
func withOfficer(name string, issuers ...string) func(*node.Config) {
	return func(cfg *node.Config) {
		cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name), Grant: directory.Grant{
			Actions: []actions.Action{actions.Rights}, Form: directory.FormPlain, Domains: node.DomainNumbers(1), Issuers: issuers}})
	}
}

func TestPendingErasuresAreListedInTheCallersDomains(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops, withOfficer("officer"))
		pending := func(token string) (ids []cloakroom.Pseudonym, list []client.ErasureStatus) {
			list, err := h.clientWith(token, nil).PendingErasures(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range list {
				ids = append(ids, e.ID)
			}
			return ids, list
		}
		first, shop := h.logIn(201, "s"), h.post("", 201, upsertBody("s", "shop", "Ada"))
		all := only(first, h.logIn(201, "hidden"))
		h.logIn(201, "stays")
		for _, d := range all {
			h.scheduleErasure(d)
		}
		ids, list := pending("token-officer")
		if wantIDs(t, ids, shop); !list[0].ScheduledAt.Equal(time.Now().Truncate(dates.Day)) {
			t.Errorf("another domain gets the time %v, want the day", list[0].ScheduledAt)
		}
		ids, _ = pending(allToken)
		wantIDs(t, ids, all...)
		h.call("GET", "/v1/erasures", "", asShop...).want(t, 403, "denied")
		h.call("GET", "/v1/erasures?from=4096", "").want(t, 400, "malformed")
	})
}

func TestPendingErasuresComeInPages(t *testing.T) {
	if testing.Short() {
		t.Skip("a thousand erasures take long")
	}
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops, withOfficer("officer"))
		var all []deposited
		for range 2 {
			for _, id := range h.depositAll(slices.Repeat([]string{withName("Ada")}, 600)) {
				all = append(all, deposited{ID: id})
				h.scheduleErasure(deposited{ID: id})
			}
		}
		h.call("GET", "/v1/erasures", "").wantText(t, `"next"`)
		if got := h.call("GET", "/v1/erasures", "", asCaller("officer")...).want(t, 200, "").body; strings.Contains(got, "next") {
			t.Errorf("the page of another domain depends on hidden people: %s", got)
		}
		list, err := h.clientWith(allToken, nil).PendingErasures(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var ids []cloakroom.Pseudonym
		for _, e := range list {
			ids = append(ids, e.ID)
		}
		wantIDs(t, ids, all...)
	})
}

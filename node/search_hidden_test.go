package node_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

const includeHidden = `,"include_hidden":true`

// grantLast adds actions to the principal that was configured last.
func grantLast(more ...actions.Action) func(*node.Config) {
	return func(cfg *node.Config) {
		grant := &cfg.Principals[len(cfg.Principals)-1].Grant
		grant.Actions, grant.AllFields, grant.Fields = append(grant.Actions, more...), true, nil
		grant.Purposes = nil
	}
}

func TestIncludeHiddenFindsHiddenPeopleOnlyInTheCallersDomains(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, withTwoShops, withOfficer("officer"), grantLast(actions.Search))
		person := func(who, domain string) deposited { return h.upsert(201, upsertBody(who, domain, "Ada")) }
		held, objected, restricted, erased, canary := person("a", "shop"), person("b", "shop"), person("c", "shop"), person("d", "shop"), person("e", "shop")
		foreign, first, secondary := person("g", "clinic"), person("h", "clinic"), person("h", "shop")
		h.addCanary(canary.ID, sysapi.Canary{Name: "ward-7"})
		h.setFlags(held, `{"hold":true}`)
		h.setFlags(objected, `{"objections":{"support":true}}`)
		for _, d := range only(restricted, foreign, canary) {
			h.setFlags(d, `{"restrictions":{"*":true}}`)
		}
		h.scheduleErasure(first)
		h.callSubject("DELETE", erased, "", "").want(t, 200, "")

		const query = `"field":"display_name","equals":"ada"`
		officer := asCaller("officer")
		h.wantFound(query+includeHidden+`,"limit":1`, only(held, objected, restricted, secondary), officer...)
		h.wantFound(query+`,"domain":"shop"`, only(held), officer...)
		h.wantFound(query+includeHidden, only(held, objected, restricted, first, foreign))
		h.wantFound(query+includeHidden+`,"domain":"clinic"`, only(first, foreign))
		page, got := h.search(query+includeHidden, officer...), map[string]string{}
		for i, id := range page.IDs {
			got[id] = page.States[i]
		}
		if want := map[string]string{held.ID: "stored", objected.ID: "objected", restricted.ID: "restricted", secondary.ID: "erasure-scheduled"}; !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		if !seenBy(h.reportOn(restricted), "officer") || seenBy(h.reportOn(foreign), "officer") {
			t.Error("the audit record does not name exactly the hits")
		}
		h.call("POST", "/v1/search", "{"+query+includeHidden+`,"domain":"clinic"}`, officer...).want(t, 403, "denied")
		for _, wrong := range []string{contains("ada"), query + `,"fields":["email"]`, query + `,"order":"ascending"`} {
			h.call("POST", "/v1/search", "{"+wrong+includeHidden+"}").want(t, 400, "malformed")
		}
	})
}

func TestIncludingHiddenPeopleTakesRightsAndBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ask := func(h *testNode, who string) response {
			return h.call("POST", "/v1/search", "{"+hasEmail(who+"@example.org")+includeHidden+"}", asReception...)
		}
		ask(mustStart(t, withSearchingReception(2)), "ada").want(t, 403, "denied").wantText(t, "rights")
		h := mustStart(t, withSearchingReception(2), grantLast(actions.Rights))
		d := h.deposit(ada)
		h.scheduleErasure(d)
		ask(h, "ada").want(t, 200, "").wantText(t, d.ID)
		ask(h, "nobody").want(t, 200, "").wantText(t, `"states":[]`)
		ask(h, "another").want(t, 429, "budget")
	})
}

func TestTheListOfErasuresHasAnotherOrderInEachDomain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops, withOfficer("officer"))
		var firsts, secondaries []deposited
		for i := range 8 {
			firsts, secondaries = append(firsts, h.logIn(201, fmt.Sprint(i))), append(secondaries, h.post("", 201, upsertBody(fmt.Sprint(i), "shop", "Ada")))
			h.scheduleErasure(firsts[i])
		}
		// pages counts for each person the cursors that list them.
		pages := func(people []deposited, from int, as ...string) []int {
			counts := make([]int, len(people))
			for at := from; at < from+4096; at += 256 {
				body := h.call("GET", fmt.Sprint("/v1/erasures?from=", at), "", as...).want(t, 200, "").body
				for i, d := range people {
					counts[i] += strings.Count(body, d.ID)
				}
			}
			return counts
		}
		if got := pages(secondaries, 0, asCaller("officer")...); slices.Min(got) != 16 {
			t.Fatalf("the cursors before the first group tell people apart, or skip them: %v", got)
		}
		if got := pages(secondaries, 4097, asCaller("officer")...); slices.Equal(got, pages(firsts, 4097)) {
			t.Errorf("both domains get the positions %v", got)
		}
	})
}

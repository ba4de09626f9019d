package node_test

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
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

const byName = `"field":"display_name","order":"ascending"`

func withPartialEmail(cfg *node.Config) {
	withSearch(cfg)
	cfg.Schema[1].Search = directory.Partial
}

func afterPage(members string, page hits) string { return members + `,"cursor":"` + page.Cursor + `"` }

// list returns the ids of all pages in their order, and asks the nodes in turns. It starts again until they are complete.
func list(nodes []*testNode, members string, headers ...string) (ids []string) {
	nodes[0].t.Helper()
	await(nodes[0].t, "a list is complete", func() bool {
		page := nodes[0].search(members, headers...)
		for ids = page.IDs; page.Cursor != ""; ids = append(ids, page.IDs...) {
			page = nodes[len(ids)%len(nodes)].search(afterPage(members, page), headers...)
		}
		return page.Complete
	})
	return ids
}

func (h *testNode) wantList(members string, want []string, headers ...string) {
	h.t.Helper()
	if got := list([]*testNode{h}, members, headers...); !slices.Equal(got, want) {
		h.t.Errorf("%s: got %v, want %v", members, got, want)
	}
}

func (h *testNode) awaitIndex() {
	await(h.t, "the index is ready", func() bool { return h.searchStatus().Search[0].State == "ready" })
}

func (h *testNode) depositNames(names ...string) []string {
	h.awaitIndex()
	bodies := make([]string, len(names))
	for i, name := range names {
		bodies[i] = withName(name)
	}
	return h.depositAll(bodies)
}

func reversed(ids []string) []string {
	ids = slices.Clone(ids)
	slices.Reverse(ids)
	return ids
}

func TestAListFollowsTheLocale(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch)
		ids := h.depositNames("Almqvist", "olofsson", "Zetterlind", "Åkerlind", "Öhrling")
		root := []string{ids[3], ids[0], ids[4], ids[1], ids[2]}
		for locale, want := range map[string][]string{"": root, `,"locale":"sw"`: root, `,"locale":"sv-SE"`: ids} {
			h.wantList(byName+`,"limit":2`+locale, want)
			if got := h.arrange(reversed(ids), `,"order":"ascending"`+locale); !slices.Equal(got.IDs, want) {
				t.Errorf("arrange%s: got %v, want %v", locale, got.IDs, want)
			}
		}
		h.wantList(contains("lin")+`,"order":"descending","locale":"sv","limit":1`, reversed(ids[2:]))
		h.wantList(`"field":"display_name","equals":"ÖHRLING","order":"ascending"`, ids[4:])
	})
}

func TestAListByTwoFieldsPutsMissingValuesLast(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withPartialEmail)
		person := func(name, email string) string {
			return h.deposit(fmt.Sprintf(`{"fields":{"display_name":%q,"email":%q}}`, name, email)).ID
		}
		a, b, c := person("Ada", "y@example.org"), person("Ada", "z@example.org"), person("Bob", "x@example.org")
		noEmail, noName := h.deposit(withName("Ada")).ID, h.deposit(withEmail("w@example.org")).ID
		const by = `,"limit":1,"order_by":["display_name","email"]`
		h.wantList(byName+by, []string{a, b, noEmail, c})
		h.wantList(`"field":"email","order":"ascending"`+by, []string{a, b, c, noName})
		h.wantList(`"field":"email","order":"descending"`+by, []string{c, b, a, noName})
		h.wantList(`"field":["display_name","email"],"order":"ascending","limit":2`, []string{a, b, noEmail, c, noName})
		if got := h.search(byName + `,"order_by":"email","limit":1,"fields":["display_name"]`); fmt.Sprint(got.Subjects[c]) != "map[display_name:Bob]" {
			t.Errorf("the values of the first: %v", got.Subjects)
		}
	})
}

func TestAListCursorSurvivesTheErasureOfItsPersonAndRevealsNoName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, func(cfg *node.Config) { cfg.Schema[0].MaxBytes = 1000 })
		long := strings.Repeat("ü", 200) // the two names that begin so count as equal
		ids, query := h.depositNames("A", "Bartholomew", "Carl", "x"+long+"a", "x"+long+"b"), byName+`,"limit":1`
		first := h.search(query)
		h.callSubject("DELETE", deposited{ID: ids[0]}, "", "").want(t, 200, "")
		second := h.search(afterPage(query, first))
		h.callSubject("PATCH", deposited{ID: ids[1]}, "", withName("Aa")).want(t, 200, "")
		third := h.search(afterPage(query, second))
		fourth := h.search(afterPage(query, third))
		rest := h.search(afterPage(byName, fourth))
		got := slices.Concat(first.IDs, second.IDs, third.IDs, fourth.IDs, rest.IDs)
		if !slices.Equal(got, ids) && !slices.Equal(got, append(ids[:3:3], ids[4], ids[3])) || rest.Cursor != "" || !rest.Complete {
			t.Errorf("got %v, want %v", got, ids)
		}
		if raw, _ := base64.RawURLEncoding.DecodeString(second.Cursor); len(first.Cursor) != len(fourth.Cursor) || strings.Contains(string(raw), "Barth") {
			t.Error("a cursor shows its name, or the length of it")
		}
		for _, other := range []string{`"field":"display_name","order":"descending"`, byName + `,"locale":"sv"`, byName + `,"order_by":"email"`,
			byName + `,"contains":"ar"`, contains("ar")} {
			h.call("POST", "/v1/search", "{"+afterPage(other, first)+"}").want(t, 400, "malformed")
		}
		four := byName + `,"limit":1,"order_by":["display_name","email","phone","birth_date"]`
		h.search(afterPage(four, h.search(four))) // the longest cursor fits
	})
}

func TestAListShowsOnlyWhomAReadWouldShow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withTwoShops(cfg)
			withSearch(cfg)
			shop := &cfg.Principals[len(cfg.Principals)-2].Grant
			shop.Actions = append(shop.Actions, actions.Search)
		})
		person := func(who, domain string) deposited { return h.upsert(201, upsertBody(who, domain, "Ada "+who)) }
		erased, restricted, canary, plain := person("a", "shop"), person("b", "shop"), person("c", "shop"), person("d", "shop")
		foreign, first, secondary := person("e", "clinic"), person("f", "clinic"), person("f", "shop")
		h.depositNames(slices.Repeat([]string{"Aaron"}, 50)...) // in the default domain
		h.callSubject("DELETE", erased, "", "").want(t, 200, "")
		h.setFlags(restricted, `{"restrictions":{"support":true}}`)
		h.addCanary(canary.ID, sysapi.Canary{Name: "ward-7", Suspend: true})
		inShop := byName + `,"domain":"shop","limit":1`
		if page := h.search(inShop, asShop...); !slices.Equal(page.IDs, []string{plain.ID}) || !page.Complete {
			t.Errorf("the first page: %+v", page)
		}
		await(t, "the canary raises its alarm", func() bool { return strings.Contains(h.node.AuditLines(), `"outcome":"found"`) })
		h.wantList(inShop, []string{plain.ID, secondary.ID}, asShop...)
		h.wantList(inShop+`,"purpose":"display"`, []string{restricted.ID, plain.ID, secondary.ID}, asShop...)
		h.wantList(byName+`,"domain":"clinic"`, []string{foreign.ID, first.ID})
	})
}

func TestASortedListTreatsAnExpiredValueAsMissing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		h := mustStart(t, withPartialEmail, withClock(&c))
		a := h.deposit(`{"fields":{"display_name":"Ada","email":"z@example.org"},"ttl":{"display_name":"1h"}}`).ID
		b := h.deposit(`{"fields":{"display_name":"Bob","email":"y@example.org"}}`).ID
		c.advance(61 * time.Minute)
		await(t, "the name has expired", func() bool { return slices.Equal(h.search(byName).IDs, []string{b}) })
		h.wantList(`"field":"email","order":"ascending","order_by":"display_name"`, []string{b, a})
	})
}

// A cursor holds a name, perhaps of a person who was erased since. After a rotation, no key may decrypt the cursor.
func TestAKeyRotationInvalidatesListCursors(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, withShards(1))
		h.depositNames("A", "B")
		page := h.search(byName + `,"limit":1`)
		rotate(t, h.node)
		h.awaitEpoch(2)
		h.node.Keyring().WipeRetired() // as the node does 30 seconds later
		h.call("POST", "/v1/search", "{"+afterPage(byName, page)+"}").want(t, 400, "malformed").wantText(t, "begin at the first page")
	})
}

func TestAListChargesAndAuditsOnlyThePeopleItReturns(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearchingReception(3))
		ids, query := h.depositNames("A", "B", "C", "D", "E"), byName+`,"limit":1`
		page := h.search(query, asReception...)
		if !seenBy(h.reportOn(deposited{ID: ids[0]}), "reception") || seenBy(h.reportOn(deposited{ID: ids[1]}), "reception") {
			t.Error("the audit record does not name exactly the page")
		}
		page = h.search(afterPage(query, page), asReception...)
		if page = h.search(afterPage(byName, page), asReception...); !slices.Equal(page.IDs, ids[2:3]) {
			t.Errorf("with room for one more: %+v", page)
		}
		h.call("POST", "/v1/search", "{"+afterPage(query, page)+"}", asReception...).want(t, 429, "budget")
	})
}

func TestAListRefusesBadInput(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch)
		for members, status := range map[string]int{
			byName + `,"locale":"xx"`: 400, byName + `,"locale":"sv_SE"`: 400, byName + `,"locale":"en-u-kn"`: 400, byName + `,"locale":""`: 400,
			byName + `,"order_by":[]`: 400, byName + `,"order_by":["a","b","c","d","e"]`: 400, byName + `,"order_by":7`: 400, byName + `,"cursor":"AAAA"`: 400,
			contains("ada") + `,"locale":"sv"`: 400, contains("ada") + `,"order_by":"email"`: 400, `"field":"email"`: 400, `"order":"ascending"`: 400,
			byName + `,"order_by":"address"`: 422, byName + `,"order_by":"nothing"`: 422, `"field":"address","order":"ascending","order_by":"email"`: 422,
		} {
			h.call("POST", "/v1/search", "{"+members+"}").want(t, status, map[int]string{400: "malformed", 422: "schema"}[status])
		}
		h.call("POST", "/v1/arrange", `{"ids":[],`+byName+`,"locale":"swedish"}`).want(t, 400, "malformed").wantText(t, "BCP 47")
	})
}

func TestAGrantForOnlyAnExactSearchFieldCannotListPeople(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withSearchingReception(100)(cfg)
			grant := &cfg.Principals[len(cfg.Principals)-1].Grant
			grant.AllFields, grant.Fields, grant.Form = false, []cloakroom.FieldNumber{cloakroom.FirstField + 1}, directory.FormPlain
		})
		login := hasEmail("ada@example.org") + `,"order":"ascending"`
		h.wantList(login, []string{h.deposit(ada).ID}, asReception...)
		h.call("POST", "/v1/search", `{"field":"email","order":"ascending"}`, asReception...).want(t, 422, "schema").wantText(t, "only search exact")
		for _, members := range []string{byName + `,"order_by":"email"`, login + `,"order_by":"display_name"`, `"field":["email","display_name"],"order":"ascending"`} {
			h.call("POST", "/v1/search", "{"+members+"}", asReception...).want(t, 403, "denied")
		}
	})
}

func TestAProvisionalPersonIsListedUntilTheyVanish(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		h := mustStart(t, withSearch, withClock(&c))
		a, b := h.deposit(`{"fields":{"display_name":"Ada"},"provisional":true}`).ID, h.deposit(withName("Bob")).ID
		h.wantList(byName, []string{a, b})
		c.advance(8 * 24 * time.Hour)
		await(t, "the provisional person has vanished", func() bool { return slices.Equal(h.search(byName).IDs, []string{b}) })
	})
}

func TestAListIsIncompleteAfterALoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		l.changeField("display_name", map[string]any{"search": "partial"}).want(t, 200, "")
		l.deposit(ada)
		l.powerCut("n1", l.loseShards)
		l.awaitIndex()
		if got := l.search(byName); got.Complete || len(got.IDs) > 0 {
			t.Errorf("got %+v", got)
		}
	})
}

// Each node lacks replicas of some shards, and many people share a name.
func TestAListEqualsAPlainSortOnFiveNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 5, withShards(4), withNamesAndPhones)
		random, names, nameOf := rand.New(rand.NewPCG(44, 1)), make([]string, 1000), map[string]string{}
		for i := range names {
			names[i] = fmt.Sprintf("%c%c%c", 'a'+random.IntN(6), 'a'+random.IntN(6), 'a'+random.IntN(6))
		}
		for i, id := range nodes[0].depositNames(names...) {
			nameOf[id] = names[i]
		}
		all := list(nodes, byName+`,"limit":1000`, linearizable...)
		if len(all) != len(names) || !slices.IsSortedFunc(all, func(a, b string) int { return cmp.Compare(nameOf[a], nameOf[b]) }) {
			t.Fatalf("%d ids, or another order", len(all))
		}
		hits := slices.DeleteFunc(reversed(all), func(id string) bool { return !strings.Contains(nameOf[id], "ab") })
		if got := list(nodes, contains("ab")+`,"order":"descending","limit":7`, linearizable...); !slices.Equal(got, hits) {
			t.Errorf("%d hits, want %d in order", len(got), len(hits))
		}
		// Other nodes get only the digits of a national number, so they also return the 30 people from Hamburg.
		person := func(first, last, phone string) string {
			return fmt.Sprintf(`{"fields":{"display_name":%q,"national_id":%q,"phone":%q}}`, first, last, phone)
		}
		some := nodes[0].depositAll(append([]string{person("Zoe", "O'Brien", "030 12345678"), person("Zoe", "Voss", "030 12340000"), person("Zora", "OBrien", "030 12341111")},
			slices.Repeat([]string{person("Yan", "Nagel", "040 9301234")}, 30)...))
		for members, want := range map[string][]string{
			inBothNames("obrien, zo"):                                                         {some[0], some[2]},
			inBothNames("zo") + `,"order_by":["national_id","phone"]`:                         {some[0], some[2], some[1]},
			`"field":"phone","contains":"030 1234","order_by":["display_name","national_id"]`: some[:3],
			`"field":["national_id","phone"],"contains":"030 1234"`:                           {some[0], some[2], some[1]},
		} {
			if got := list(nodes, members+`,"order":"ascending","limit":1`, linearizable...); !slices.Equal(got, want) {
				t.Errorf("%s: got %v, want %v", members, got, want)
			}
		}
		all = list(nodes, byName+`,"limit":1000`, linearizable...)
		nodes[4].crash()
		if got := list(nodes[:4], byName+`,"limit":101`, linearizable...); !slices.Equal(got, all) {
			t.Errorf("without one node: %d ids, or another order", len(got))
		}
	})
}

package node_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func signUp(email string) string {
	return `{"provisional":true,"fields":{"display_name":"Ada","email":"` + email + `"}}`
}

// claim returns the list in which the answer has each person.
func (h *testNode) claim(people []deposited, headers ...string) string {
	h.t.Helper()
	var ids, got []string
	for _, d := range people {
		ids = append(ids, d.ID)
	}
	var lists map[string][]string
	h.callWithRetry("POST", "/v1/subjects/claim", `{"ids":`+quoted(ids)+`}`, headers...).want(h.t, 200, "").decode(h.t, &lists)
	for _, id := range ids {
		for name, list := range lists {
			if slices.Contains(list, id) {
				got = append(got, name)
			}
		}
	}
	return strings.Join(got, " ")
}

func (h *testNode) wantClaim(want string, people ...deposited) {
	h.t.Helper()
	if got := h.claim(people); got != want {
		h.t.Errorf("the claim: got %s, want %s", got, want)
	}
}

func TestAProvisionalPersonVanishesUnlessClaimed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t) // names and addresses are kept for ten hours, and phone numbers for years
		body := `{"provisional":"3h","fields":{"display_name":"Ada","email":"ada@example.org","phone":"+4930123456"}}`
		claimed, patched, late, week := a.deposit(body, "Idempotency-Key", "k"), a.deposit(body), a.deposit(body), a.deposit(strings.Replace(body, `"3h"`, "true", 1))
		a.advance(2)
		for _, d := range []deposited{claimed, patched} {
			a.callSubject("PATCH", d, "", `{"fields":{"display_name":"Ada King","email":"king@example.org"}}`).want(t, 200, "")
		}
		a.callSubject("PATCH", patched, "", `{"fields":{"display_name":"Ada"},"ttl":"5h"}`).want(t, 422, "schema")
		a.wantClaim("claimed claimed", claimed, claimed)
		a.wantClaim("claimed", claimed)
		if again := a.deposit(body, "Idempotency-Key", "k"); again != claimed {
			t.Error("a repeated deposit got another answer after the claim")
		}
		a.advance(2)
		a.wantClaim("claimed missing missing", claimed, patched, late)
		a.wantFields(patched, "")
		a.advance(7)
		a.wantFields(claimed, "display_name phone") // the address counts from its collection, and the name from the patch
		a.wantFields(week, "phone")
		a.advance(7*24 - 10)
		a.wantFields(week, "")
		a.wipe()
		a.wantFields(claimed, "phone")
		if n := a.node.Subjects(); n != 1 {
			t.Errorf("%d people are left, want 1", n)
		}
	})
}

func TestASignUpTakesOnlyTheUniqueValueFromAProvisionalPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops, func(cfg *node.Config) { cfg.Schema[2].Unique = true })
		first := h.deposit(signUp("a@example.org"), "Idempotency-Key", "first")
		second := h.deposit(signUp("A@example.org"))
		h.deposit(signUp("a@example.org"), "Idempotency-Key", "first") // a retry does not take the address back
		h.wantFound(hasEmail("a@example.org"), only(second))
		h.wantValues(first, "Ada")
		for range 2 {
			h.wantClaim("value_taken claimed", first, second)
		}
		h.call("POST", "/v1/subjects", signUp("a@example.org")).want(t, 409, "value-taken")
		h.callSubject("PATCH", first, "", withName("Ada King")).want(t, 200, "")
		h.wantClaim("value_taken", first)
		h.callSubject("PATCH", first, "", withEmail("b@example.org")).want(t, 200, "")
		h.wantClaim("claimed", first)
		if !slices.ContainsFunc(h.historyOf(first), func(e sysapi.HistoryEntry) bool {
			return e.Action == "unique-takeover" && e.Outcome == "ok" && slices.Equal(e.Cleared, []string{"email"})
		}) || !slices.ContainsFunc(h.historyOf(first), func(e sysapi.HistoryEntry) bool { return e.Action == "claim" }) {
			t.Errorf("the history is %+v", h.historyOf(first))
		}

		waiting, held := h.deposit(signUp("c@example.org")), h.deposit(signUp("held@example.org"))
		h.setFlags(held, `{"hold":true}`)
		h.deposit(`{"fields":{"phone":"+4930123456"}}`)
		h.call("POST", "/v1/subjects", `{"fields":{"email":"c@example.org","phone":"+4930123456"}}`).want(t, 409, "value-taken")
		h.callSubject("PUT", first, "", signUp("c@example.org")).want(t, 409, "conflict")
		h.callSubject("PUT", first, "", withEmail("c@example.org"), wrongVersion...).want(t, 412, "version")
		h.call("POST", "/v1/subjects", `{"domain":"shop","fields":{"email":"c@example.org"}}`, asShop...).want(t, 409, "value-taken")
		h.call("POST", "/v1/subjects", signUp("held@example.org")).want(t, 409, "value-taken")
		h.wantClaim("claimed claimed", waiting, held) // no refused write has taken anything
	})
}

func TestClaimRespectsDomainsAndErasuresAndRefusesBadInput(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		erased, restricted, ordinary, unknown := h.deposit(signUp("a@example.org")), h.deposit(signUp("b@example.org")), h.deposit(ada), deposited{ID: newID()}
		inShop := h.deposit(`{"domain":"shop",` + signUp("c@example.org")[1:])
		h.upsert(201, upsertBody("s", "clinic", "Ada"))
		secondary := h.upsert(201, upsertBody("s", "shop", "Ada"))
		h.callSubject("DELETE", erased, "", "").want(t, 200, "")
		h.setFlags(restricted, `{"restrictions":{"*":true}}`)
		if got := h.claim([]deposited{restricted, ordinary, erased, unknown, inShop, secondary}, asShop...); got != "missing missing missing missing claimed claimed" {
			t.Errorf("from another domain: %s", got)
		}
		h.callSubject("PUT", restricted, "", ada).want(t, 409, "conflict")
		h.callSubject("PUT", restricted, "/source", `{"issuer":"i","subject":"s"}`).want(t, 409, "conflict")
		h.wantClaim("claimed claimed missing missing", restricted, ordinary, erased, unknown)
		h.callSubject("PUT", restricted, "", ada).want(t, 200, "")

		for _, body := range []string{`{"provisional":"91d",` + ada[1:], `{"provisional":"0s",` + ada[1:], `{"provisional":1,` + ada[1:], `{"provisional":null,` + ada[1:]} {
			h.call("POST", "/v1/subjects", body).want(t, 400, "malformed")
		}
		h.call("PUT", bySource, `{"provisional":true,`+upsertBody("t", "", "Ada")[1:]).want(t, 400, "malformed")
		h.call("POST", "/v1/subjects", `{"provisional":true,"ttl":"1h",`+ada[1:]).want(t, 422, "schema")
		h.call("POST", "/v1/subjects/claim", `{"ids":[]}`).want(t, 400, "malformed")
		h.call("POST", "/v1/subjects/claim", `{"ids":["Ada"]}`).want(t, 400, "malformed-id")
		h.call("POST", "/v1/subjects/claim", `{"ids":`+quoted(slices.Repeat([]string{unknown.ID}, 1001))+`}`).want(t, 413, "too-large")
	})
}

func TestASignUpGrantWritesUntilTheClaim(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail)
		browser, want := h.browserListener(), `"write":true,"provisional":true,"fields":["email"]`
		lost, g := h.mint(want), h.mint(want, "Cloakroom-Actor", "visitor")
		h.wantClaim("missing", deposited{ID: g.ID})
		browser.browserDeposit(lost, withEmail("a@example.org")).want(t, 201, "")
		browser.browserDeposit(g, withEmail("typo@example.org")).want(t, 201, "")
		browser.browserDeposit(g, withEmail("a@example.org")).want(t, 200, "")
		h.wantClaim("claimed value_taken", deposited{ID: g.ID}, deposited{ID: lost.ID})
		browser.browserDeposit(g, withEmail("thief@example.org")).want(t, 409, "conflict")
		h.wantFound(hasEmail("a@example.org"), only(deposited{ID: g.ID}))
		h.callSubject("PATCH", deposited{ID: lost.ID}, "", withEmail("b@example.org")).want(t, 200, "")
		h.call("POST", "/v1/browser-grants", mintBody(want+`,"ids":["`+g.ID+`"]`)).want(t, 400, "malformed")
	})
}

func TestNoNodeLetsASignUpGrantOverwriteAClaimedPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3)
		var browsers []*testNode
		for _, h := range nodes {
			browsers = append(browsers, h.browserListener())
		}
		for _, provisional := range []string{"true", "false"} {
			g := nodes[0].mint(`"write":true,"provisional":` + provisional + `,"fields":["display_name"]`)
			me := deposited{ID: g.ID}
			submit := func(browser *testNode, method, name string, headers ...string) response {
				return browser.callWithRetry(method, "/v1/subjects/"+g.ID, withName(name), g.headers(headers...)...)
			}
			submit(browsers[0], "PATCH", "Ivo", "Idempotency-Key", "first").want(t, 201, "")
			if a := submit(browsers[1], "PATCH", "Ivo", "Idempotency-Key", "first"); a.status/100 != 2 {
				t.Errorf("provisional %s: a retry gets %d %s", provisional, a.status, a.body)
			}
			nodes[1].wantClaim("claimed", me)
			for _, browser := range browsers {
				submit(browser, "PATCH", "Nora").want(t, 409, "conflict")
				submit(browser, "PUT", "Nora", "Idempotency-Key", "second").want(t, 409, "conflict")
				if a := submit(browser, "PATCH", "Nora", "Idempotency-Key", "first"); a.status/100 != 4 {
					t.Errorf("provisional %s: other values under the first key get %d %s", provisional, a.status, a.body)
				}
			}
			nodes[2].callSubject("PATCH", me, "", withName("Ivo Quell")).want(t, 200, "")
			for i, browser := range browsers {
				submit(browser, "PATCH", "Ivo", "Idempotency-Key", "first") // a late retry may succeed, but must write nothing
				if got := nodes[i].callSubject("GET", me, "", "", "Cloakroom-Consistency", "linearizable").body; !strings.Contains(got, "Ivo Quell") {
					t.Errorf("provisional %s, node %d: got %s, want the application's edit", provisional, i, got)
				}
			}
		}
	})
}

func TestAClaimLostInARestoreCanBeMadeAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		before, claimed := l.deposit(signUp("a@example.org")), l.deposit(signUp("b@example.org"))
		l.wantClaim("claimed", claimed)
		saved := takeBackup(t, l.node, full)
		after := l.deposit(signUp("c@example.org"))
		l.wantClaim("claimed claimed", before, after)
		r := l.restore(saved).accept()
		r.callSubject("PUT", before, "", ada).want(t, 409, "conflict") // it is provisional again
		r.callSubject("PUT", claimed, "", ada).want(t, 200, "")
		r.wantClaim("claimed claimed unavailable", before, claimed, after) // nobody has accepted the loss
		r.callSubject("PUT", before, "", ada).want(t, 200, "")
	})
}

// A backup knows nothing of a later claim. After the deadline, the repeated claim must not report success.
func TestAClaimAfterALateRestoreReportsTheLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		late, inTime := l.deposit(`{"provisional":"1h",`+ada[1:]), l.deposit(signUp("a@example.org"))
		saved := takeBackup(t, l.node, full)
		l.wantClaim("claimed claimed", late, inTime)
		r := l.prepareRestore(saved)
		r.reconfigure(r.first, withClockAhead(2*time.Hour))
		r.giveShares(r.startSealed()).waitReady()
		r.accept()
		await(t, "the shard has the time", func() bool { return r.node.ShardTime(0).After(time.Now().Add(90 * time.Minute)) })
		r.wantClaim("unavailable claimed", late, inTime) // nobody has accepted the loss
	})
}

func TestAClaimKeepsSlowAndSealedValues(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		a.addFields(slowField, sealedField).want(t, 200, "")
		d := a.deposit(`{"provisional":"1h","fields":{"passport":"` + passport + `","diagnosis":"` + sealedValue + `"}}`)
		a.wantClaim("claimed", d)
		a.advance(2)
		a.wantValues(d, passport)
		a.wantValues(d, sealedValue)
	})
}

// claimSome claims people of whom some are in shards that are down.
func claimSome(t *testing.T, h *testNode, ids []string) {
	var people []deposited
	for _, id := range ids {
		people = append(people, deposited{ID: id})
	}
	await(t, "some shards have leaders", func() bool {
		got := h.claim(people)
		if strings.Contains(got, "missing") || !strings.Contains(got, "unavailable") {
			t.Fatalf("got %s", got)
		}
		return strings.Contains(got, "claimed")
	})
}

// Visitors who share a few addresses sign up concurrently, and some are rolled back. Each committed person ends up with their
// address, unless the claim reported its loss. No other person remains.
func TestParallelSignUpsKeepTheirAddressUnlessTheClaimReportsItTaken(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestASignUpTakesOnlyTheUniqueValueFromAProvisionalPerson")
	}
	bubble(t, func(t *testing.T) {
		var c clock
		h := mustStart(t, withUniqueEmail, func(cfg *node.Config) { cfg.Now, cfg.Shards = c.now, 4 })
		var all sync.WaitGroup
		var mu sync.Mutex
		committed, orphans := map[deposited]string{}, []string(nil)
		for worker := range uint64(4) {
			all.Go(func() {
				random := rand.New(rand.NewPCG(1, worker))
				for i := range 250 {
					email := fmt.Sprint(i/2, "@example.org")
					a := h.callWithRetry("POST", "/v1/subjects", signUp(email), "Idempotency-Key", newKey())
					if a.status != 201 {
						continue
					}
					d, commits := deposited{ID: anyID.FindString(a.body)}, random.IntN(3) == 0
					mu.Lock()
					if commits {
						committed[d] = email
					} else {
						orphans = append(orphans, d.ID)
					}
					mu.Unlock()
					if commits && random.IntN(2) == 0 { // or else the application dies first
						h.claim([]deposited{d})
					}
				}
			})
		}
		all.Wait()
		answers := map[deposited]string{}
		for d := range committed {
			answers[d] = h.claim([]deposited{d})
		}
		c.advance(8 * 24 * time.Hour)
		awaitSlowly(t, "the people without a row have vanished", func() bool { return len(h.resolveLatest(orphans, `["display_name"]`).Subjects) == 0 })
		t.Logf("%d people were committed, and %d were not", len(committed), len(orphans))
		owners := map[string]int{}
		for d, email := range committed {
			values := h.resolveLatest([]string{d.ID}, `["display_name","email"]`).Subjects[d.ID]
			if want := map[string]any{"claimed": email, "value_taken": nil}; values["display_name"] != "Ada" || values["email"] != want[answers[d]] {
				t.Errorf("the claim said %s, and the person has %v", answers[d], values)
			}
			owners[fmt.Sprint(values["email"])]++
		}
		for email, n := range owners {
			if n > 1 && email != "<nil>" {
				t.Errorf("%d people have one address", n)
			}
		}
		if len(owners) < 20 || owners["<nil>"] == 0 {
			t.Errorf("the test met too few cases: %v", owners)
		}
	})
}

package node_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node"
)

// newForgetfulCluster returns a memory-only cluster without backups.
func newForgetfulCluster(t *testing.T, nodes int) *testCluster {
	return newCluster(t, options{nodes: nodes, shards: 2, disk: "none"})
}

// loseEverybody cuts the power, and waits until every shard serves again.
func (s *testCluster) loseEverybody() {
	s.t.Helper()
	s.powerCut("n1")
	s.waitSettled()
}

// hasLink reports whether the node's directory has the link of a login.
func (h *testNode) hasLink(issuer, subject string) bool {
	_, found := h.node.LoginLink(h.node.Codec().Handle([]byte(issuer), []byte(subject)))
	return found
}

func TestALostPersonKeepsTheirFlagsAndTheirUniqueValue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newForgetfulCluster(t, 1)
		s.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		people := map[string]deposited{}
		for _, who := range []string{"ada", "held", "restricted", "leaving", "erased", "lost", "blocked"} {
			people[who] = s.logIn(201, who)
		}
		s.setFlags(people["held"], `{"hold":true}`)
		s.setFlags(people["restricted"], `{"restrictions":{"*":true}}`)
		s.scheduleErasure(people["leaving"])
		s.callSubject("DELETE", people["erased"], "", "").want(t, 200, "")
		s.loseEverybody()

		// Nobody has accepted the loss yet.
		for _, who := range []string{"ada", "held", "restricted"} {
			if s.logIn(200, who) != people[who] {
				t.Errorf("%s has another pseudonym", who)
			}
		}
		s.wantValues(people["ada"], "ada@example.org")
		s.callSubject("PATCH", people["ada"], "", withEmail("lost@example.org")).want(t, 503, "unavailable")
		s.call("PUT", bySource, sourceWithEmail("held", "", "other@example.org")).want(t, 409, "held")
		s.wantServed(false, people["restricted"], "display")
		if got := s.wantLoginRefused("POST", sourceWithEmail("leaving", "", "leaving@example.org")); got.ID != people["leaving"].ID {
			t.Error("the refusal names another pseudonym")
		}
		s.tie(s.deposit(withName("Bob")), sourceMember(issuer, "lost")).want(t, 409, "conflict")
		s.callSubject("DELETE", people["lost"], "", "").want(t, 200, "")
		s.call("POST", bySource+"/block", sourceMember(issuer, "blocked")).want(t, 200, "")
		s.call("POST", bySource, upsertBody("blocked", "", "Ada")).want(t, 409, "blocked")

		s.must(s.acceptLoss())
		for _, who := range []string{"erased", "lost"} {
			if s.hasLink(issuer, who) || s.logIn(201, who) == people[who] {
				t.Errorf("the link of %s has outlived the erasure", who)
			}
		}
	})
}

func TestALoginThatRefillsAPersonCostsNoChangeBudget(t *testing.T) {
	site := node.Principal{Name: "site", Token: []byte("token-site"), Grant: directory.Grant{
		Actions: []actions.Action{actions.Deposit}, AllFields: true, AllDomains: true, AllIssuers: true, Form: directory.FormPlain,
		ChangeBudgets: []directory.Budget{{People: 1, Seconds: 3600}},
	}}
	asSite := []string{"Authorization", "Bearer token-site"}
	bubble(t, func(t *testing.T) {
		s := newForgetfulCluster(t, 1)
		s.must(s.node.Declare(t.Context(), nil, []node.Principal{site}))
		for i := range 3 {
			s.upsert(201, upsertBody(fmt.Sprint(i), "", "Ada"), asSite...)
		}
		s.loseEverybody()
		for i := range 3 {
			s.upsert(200, upsertBody(fmt.Sprint(i), "", "Ada"), asSite...)
		}
		s.upsert(200, upsertBody("0", "", "Grace"), asSite...)
		s.call("PUT", bySource, upsertBody("1", "", "Grace"), asSite...).want(t, 429, "")
	})
}

func TestAnExpiryEndsALinkButAFailedLoginDoesNot(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates an hour")
	}
	bubble(t, func(t *testing.T) {
		s := newForgetfulCluster(t, 1)
		s.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		lost := s.logIn(201, "lost")
		s.loseEverybody()
		s.must(s.acceptLoss())
		taker := s.deposit(withEmail("lost@example.org"))
		s.call("POST", bySource, sourceWithEmail("lost", "", "lost@example.org")).want(t, 409, "value-taken")
		s.callSubject("GET", lost, "", "").want(t, 404, "not-found")
		s.callSubject("DELETE", taker, "", "").want(t, 200, "")

		brief := s.upsert(201, strings.Replace(upsertBody("brief", "", "Ada"), `"fields"`, `"ttl":"1m","fields"`, 1))
		s.pause(62 * time.Minute) // the sweeper waits for an hour
		if got := s.node.Subjects(); got != 0 {
			t.Fatalf("the sweeper has left %d people", got)
		}
		s.loseEverybody()
		s.must(s.acceptLoss())
		if s.logIn(200, "lost") != lost || s.logIn(201, "brief").ID == brief.ID {
			t.Error("the wrong login has kept its pseudonym")
		}
	})
}

func TestABatchOfTiesAndConcurrentLoginsOutliveAPowerCut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newForgetfulCluster(t, 3)
		want := map[string]string{"direct": s.logIn(201, "direct").ID, "tied": s.deposit(ada).ID}
		body := fmt.Sprintf(`{"issuer":%q,"subjects":[{"id":%q,"subject":"tied"}]}`, issuer, want["tied"])
		s.callWithRetry("POST", "/v1/subjects/sources", body).wantText(t, "[true]")
		s.loseEverybody()
		var logins sync.WaitGroup
		for _, h := range s.nodes {
			for who, id := range want {
				logins.Go(func() {
					if got := h.callWithRetry("POST", bySource, upsertBody(who, "", "Ada")); got.status != 200 || !strings.Contains(got.body, id) {
						t.Errorf("%s: got %d %s", who, got.status, got.body)
					}
				})
			}
		}
		logins.Wait()
	})
}

// account is what a site knows of one person.
type account struct {
	subjects map[string]string // :: issuer → subject
	ids      map[string]string // :: domain → pseudonym
}

// loginHistory plays random logins, ties, replacements and erasures between backups and power cuts.
type loginHistory struct {
	*memoryCluster
	random   *rand.Rand
	accounts []*account
	ended    map[[2]string]*account // :: issuer and subject → whom the login may no longer find
	made     int
}

func (h *loginHistory) newSubject() string {
	h.made++
	return fmt.Sprint("s", h.made)
}

func (h *loginHistory) logIn(issuer, subject, domain string, status int) string {
	h.t.Helper()
	body := fmt.Sprintf(`{"issuer":%q,"subject":%q,"domain":%q,"fields":{"display_name":"Ada"}}`, issuer, subject, domain)
	method := []string{"POST", "PUT"}[h.random.IntN(2)]
	var d deposited
	h.callWithRetry(method, bySource, body).want(h.t, status, "").decode(h.t, &d)
	h.wantValues(d, "Ada")
	return d.ID
}

// visit logs a in with one of its issuers, and returns the pseudonym.
func (h *loginHistory) visit(a *account, domain string) deposited {
	h.t.Helper()
	issuer := "first"
	if a.subjects["second"] != "" && h.random.IntN(2) == 0 {
		issuer = "second"
	}
	if a.ids[domain] == "" {
		a.ids[domain] = h.logIn(issuer, a.subjects[issuer], domain, 201)
	} else if h.logIn(issuer, a.subjects[issuer], domain, 200) != a.ids[domain] {
		h.t.Fatalf("%s of %s has another pseudonym in %s", a.subjects[issuer], issuer, domain)
	}
	return deposited{ID: a.ids[domain]}
}

func (h *loginHistory) step(backups bool) {
	domain := []string{"default", "shop"}[h.random.IntN(2)]
	at := h.random.IntN(len(h.accounts) + 1)
	if at == len(h.accounts) {
		h.accounts = append(h.accounts, &account{map[string]string{"first": h.newSubject()}, map[string]string{}})
	}
	a := h.accounts[at]
	d := h.visit(a, domain)
	switch h.random.IntN(8) {
	case 0, 1:
		if a.subjects["second"] == "" {
			a.subjects["second"] = h.newSubject()
			h.tie(d, sourceMember("second", a.subjects["second"])).want(h.t, 200, "")
		}
	case 2:
		h.ended[[2]string{"first", a.subjects["first"]}] = a
		a.subjects["first"] = h.newSubject()
		h.callWithRetry("PUT", "/v1/subjects/"+d.ID+"/source?replace=true", sourceMember("first", a.subjects["first"])).want(h.t, 200, "")
		if backups { // an older backup has the former login
			h.save()
		}
	case 3:
		h.callSubject("DELETE", d, "", "").want(h.t, 200, "")
		h.accounts = append(h.accounts[:at], h.accounts[at+1:]...)
		for issuer, subject := range a.subjects {
			h.ended[[2]string{issuer, subject}] = a
		}
	case 4:
		if backups {
			h.save()
		}
	case 5:
		h.loseEverybody()
		h.must(h.acceptLoss())
	}
}

func TestALoginKeepsItsPseudonymThroughSeededPowerCuts(t *testing.T) {
	seeds := 8
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		runBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := &loginHistory{random: rand.New(rand.NewPCG(uint64(seed), 1)), ended: map[[2]string]*account{}}
			backups := seed%2 == 1
			if backups {
				h.memoryCluster = newMemoryCluster(t, 1, 2)
			} else {
				h.memoryCluster = &memoryCluster{testCluster: newForgetfulCluster(t, 1)}
			}
			for range 40 {
				h.step(backups)
			}
			h.loseEverybody()
			h.must(h.acceptLoss())
			for _, a := range h.accounts {
				h.visit(a, "default")
				h.visit(a, "shop")
			}
			for login, a := range h.ended {
				if h.hasLink(login[0], login[1]) || h.logIn(login[0], login[1], "default", 201) == a.ids["default"] {
					t.Errorf("%v still leads to its former person", login)
				}
			}
		})
	}
}

func TestTheLoginOfALostPersonBringsNoClearedFieldBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newForgetfulCluster(t, 1)
		s.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		body := func(who string) string {
			return fmt.Sprintf(`{"issuer":%q,"subject":%q,"fields":{"display_name":"Ada","email":"%[2]s@example.org"}}`, issuer, who)
		}
		clears := map[string][3]string{
			"null":    {"PATCH", "", `{"fields":{"email":null}}`},
			"put":     {"PUT", "", withName("Ada")},
			"receipt": {"DELETE", "/fields?fields=email", ""},
			"both":    {"DELETE", "/fields?fields=email,display_name", ""},
		}
		people := map[string]deposited{}
		for who, call := range clears {
			people[who] = s.post("", 201, body(who))
			s.callSubject(call[0], people[who], call[1], call[2]).want(t, 200, "")
		}
		s.loseEverybody()
		s.must(s.acceptLoss())
		for who, d := range people {
			s.deposit(withEmail(who + "@example.org"))
			for range 2 {
				if s.post("", 200, body(who)).ID != d.ID {
					t.Errorf("%s: got another pseudonym", who)
				}
			}
			got := s.callSubject("GET", d, "", "").body
			if strings.Contains(got, "example.org") || strings.Contains(got, "Ada") != (who != "both") {
				t.Errorf("%s: got %s", who, got)
			}
		}
	})
}

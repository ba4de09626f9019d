package node_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

const takeBackPath = "/cancel?take_back=true"

func (h *testNode) takeBack(d deposited, headers ...string) response {
	return h.callWithRetry("POST", "/v1/subjects/"+d.ID+"/erasure"+takeBackPath, "", headers...)
}

// logIn logs in with an address that is made from the login's name.
func (h *testNode) logIn(status int, who string) deposited {
	h.t.Helper()
	return deposited{ID: h.post("", status, sourceWithEmail(who, "", who+"@example.org")).ID}
}

// comeBack stores a person, schedules their erasure, and logs them in again.
func (h *testNode) comeBack(who string) (first, second deposited) {
	h.t.Helper()
	first = h.logIn(201, who)
	h.scheduleErasure(first)
	return first, h.logIn(201, who)
}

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
			Actions: []directory.Action{actions.Rights}, Form: directory.FormPlain, Domains: node.DomainNumbers(1), Issuers: issuers}})
	}
}

func TestTakeBackReturnsAllLoginsAndTheEmailAddressToTheFirstPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops)
		const atOther = `{"issuer":"other","subject":"s","fields":{"display_name":"Ada"}}`
		first, firstShop := h.logIn(201, "s"), h.post("", 201, upsertBody("s", "shop", "Ada"))
		h.tie(first, sourceMember("other", "s")).want(t, 200, "")
		h.scheduleErasure(first)
		second, secondShop, third := h.logIn(201, "s"), h.post("", 201, upsertBody("s", "shop", "Ada")), h.post("", 201, atOther)
		h.setFlags(second, `{"objections":{"display":true}}`)
		wantIDs(t, h.callErasure("GET", "", "none", second).FormerHolders) // a login has made this pair
		wantIDs(t, h.callErasure("POST", "/cancel", "none", secondShop).FormerHolders)
		if got := h.cancelErasure(first); !got.SourcesTaken || !got.ValueTaken || len(got.ValueHolders) > 0 || len(got.TakenFrom) > 0 {
			t.Errorf("a plain cancellation gives %+v", got)
		}

		got := h.callErasure("POST", takeBackPath, "none", firstShop)
		wantIDs(t, got.TakenFrom, secondShop)
		if got.ValueTaken || got.SourcesTaken {
			t.Errorf("got %+v", got)
		}
		wantIDs(t, h.callErasure("POST", takeBackPath, "none", first).TakenFrom, second, third)
		if h.logIn(200, "s") != first || h.post("", 200, atOther).ID != first.ID || h.post("", 200, upsertBody("s", "shop", "Ada")).ID != firstShop.ID {
			t.Error("a login does not find its old pseudonym")
		}
		h.wantFound(hasEmail("s@example.org"), nil) // the objection has come along, and this search names no purpose
		h.setFlags(first, `{"objections":{"display":false}}`)
		h.wantFound(hasEmail("s@example.org"), only(first))
		h.call("GET", "/v1/erasures", "").wantText(t, `"replaced":true`)
		if !h.scheduleErasure(third).Replaced {
			t.Error("the answer does not say that the customer stays")
		}
		if history := quoted(h.historyOf(first)); !strings.Contains(history, `"take-back"`) || !strings.Contains(quoted(h.historyOf(second)), `"schedule-erase"`) {
			t.Errorf("the history is %s", history)
		}

		t.Log("the second person comes back without the address, and nothing is left after the erasures")
		if got := h.cancelErasure(second); !got.ValueTaken || !got.SourcesTaken {
			t.Errorf("got %+v", got)
		}
		h.takeBack(second).want(t, 409, "conflict")
		h.scheduleErasure(first)
		fourth := h.logIn(201, "s")
		for _, d := range only(first, second, third, fourth) {
			h.callSubject("DELETE", d, "", "").want(t, 200, "")
		}
		if left := slices.Collect(h.node.DirectoryView().Flags.All()); len(left) > 0 {
			t.Errorf("these flags are left: %+v", left)
		}
	})
}

func TestTakeBackIsRefusedOnAHoldAConflictOrAMissingPermission(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops, withOfficer("officer", issuer), withOfficer("stranger", "other"))
		for who, c := range map[string]struct {
			change func(first, second deposited)
			status int
			kind   string
		}{
			"held":      {func(_, second deposited) { h.setFlags(second, `{"hold":true}`) }, 409, "held"},
			"own-hold":  {func(first, _ deposited) { h.setFlags(first, `{"hold":true}`) }, 409, "held"},
			"further":   {func(_, second deposited) { h.tie(second, sourceMember("other", "s")).want(t, 200, "") }, 409, "conflict"},
			"scheduled": {func(_, second deposited) { h.scheduleErasure(second) }, 409, "conflict"},
			"erased":    {func(_, second deposited) { h.callSubject("DELETE", second, "?block_source=true", "").want(t, 200, "") }, 409, "conflict"},
		} {
			first, second := h.comeBack(who)
			c.change(first, second)
			h.takeBack(first).want(t, c.status, c.kind)
			h.wantErasure("scheduled", first)
			if got := h.cancelErasure(first); got.SecondErased != (who == "scheduled" || who == "erased") {
				t.Errorf("%s: got %+v", who, got)
			}
		}

		untouched := h.logIn(201, "untouched")
		h.scheduleErasure(untouched)
		h.takeBack(untouched).want(t, 404, "not-found").wantText(t, "nothing to take back")
		h.wantErasure("scheduled", untouched)

		existing := h.deposit(withName("Bob"))
		h.tie(existing, sourceMember(issuer, "untouched")).want(t, 200, "")
		h.takeBack(untouched).want(t, 409, "conflict").wantText(t, "another person")
		h.wantErasure("none", existing)

		for domain, want := range map[string]int{"clinic": 409, "shop": 200} {
			first := h.post("", 201, upsertBody(domain, "shop", "Ada"))
			h.scheduleErasure(first)
			h.post("", 201, upsertBody(domain, domain, "Ada"))
			h.takeBack(first, asCaller("stranger")...).want(t, 403, "denied")
			if got := h.takeBack(first, asCaller("officer")...); got.status != want {
				t.Errorf("the second person is in the domain %s: got %d %s", domain, got.status, got.body)
			}
		}
	})
}

func TestTheHolderOfAnAddressIsNamedOnlyInTheSameDomain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops, withOfficer("officer"))
		for _, domain := range []string{"shop", "clinic"} {
			email := withEmail(domain + "@example.org")[1:]
			first := h.deposit(`{"domain":"shop",` + email)
			h.scheduleErasure(first)
			holders := only(h.deposit(`{"domain":"` + domain + `",` + email))
			if domain != "shop" {
				holders = nil
			}
			h.takeBack(first, asCaller("officer")...).want(t, 404, "not-found")
			wantIDs(t, h.callErasure("POST", "/cancel", "cancelled", first, asCaller("officer")...).ValueHolders, holders...)
		}
	})
}

func TestAFormerHolderOfAnAddressIsNamedOnlyToPermittedCallersInItsDomain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops, withOfficer("officer"), withOfficer("app"), func(cfg *node.Config) {
			cfg.Principals[len(cfg.Principals)-1].Grant.Actions = []directory.Action{actions.ScheduleErase}
		})
		comeBack := func(from string) (first, second deposited) {
			email := withEmail(from + "@example.org")[1:]
			first = h.deposit(`{"domain":"` + from + `",` + email)
			h.scheduleErasure(first)
			return first, h.deposit(`{"domain":"shop",` + email)
		}
		wantNamed := func(second deposited, first ...deposited) {
			t.Helper()
			wantIDs(t, h.callErasure("GET", "", "none", second, asCaller("officer")...).FormerHolders, first...)
			wantIDs(t, h.callErasure("POST", "/cancel", "none", second, asCaller("officer")...).FormerHolders, first...)
			wantIDs(t, h.callErasure("GET", "", "none", second, asCaller("app")...).FormerHolders)
		}
		_, fromClinic := comeBack("clinic")
		first, second := comeBack("shop")
		wantNamed(fromClinic)
		wantNamed(second, first)
		h.cancelErasure(first)
		h.setFlags(first, `{"restrictions":{"*":true},"hold":true}`)
		wantNamed(second, first)
		h.setFlags(first, `{"hold":false}`)
		h.call("DELETE", "/v1/subjects/"+first.ID, "").want(t, 200, "")
		wantNamed(second)
	})
}

func TestTakeBackNeedsAnApprovalAndARecordOfTheTakeover(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous", custodians: true})
		as := h.createWithApprovals(2, sysapi.Grant{Name: "officer", Actions: []string{"deposit", "erase", "rights"}, AllFields: true, AllIssuers: true})
		comeBack := func(who string) (first, second deposited) {
			first = h.post("", 201, upsertBody(who, "", "Ada"), as...)
			h.scheduleErasure(first, as...)
			return first, h.post("", 201, upsertBody(who, "", "Ada"), as...)
		}
		old, _ := comeBack("old")
		h.liftFlags(directory.TakenSource, directory.Successor, directory.FormerOwner) // levels below 5 recorded none of them
		h.takeBack(old, as...).want(t, 409, "conflict").wantText(t, "sources replace")

		first, second := comeBack("new")
		other, _ := comeBack("other")
		refusal := h.takeBack(first, as...).want(t, 409, "approval-needed")
		refusal.wantText(t, "--take-back")
		if strings.Contains(refusal.body, second.ID) {
			t.Error("the refusal names the second person")
		}
		h.wantErasure("scheduled", first, as...)
		_, err := h.node.Operators().Decide(t.Context(), "access-1", regexp.MustCompile(`sha256:\w+`).FindString(refusal.body), false)
		h.must(err)
		h.takeBack(other, as...).want(t, 409, "approval-needed")
		wantIDs(t, h.callErasure("POST", takeBackPath, "cancelled", first, as...).TakenFrom, second)
	})
}

func TestALoginCanBeTakenBackFromASuccessorAfterARestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous"})
		first, second := h.comeBack("s")
		saved := takeBackup(t, h.node, full)
		h.kill("n1")
		r := h.restore(saved)
		if got := r.callSubject("POST", first, "/erasure"+takeBackPath, ""); got.status != 503 {
			t.Errorf("before the restore is accepted: got %d %s", got.status, got.body)
		}
		_, err := r.accept().node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		r.must(err)
		wantIDs(t, r.callErasure("POST", takeBackPath, "", first).TakenFrom, second)
		if r.logIn(200, "s") != first {
			t.Error("the login has another pseudonym")
		}
	})
}

func TestTakeBackReturnsTheLoginToTheFirstPersonDespiteParallelLogins(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes take long")
	}
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, withUniqueEmail, withShards(2))
		further := 0
		for round := range 12 {
			who, h := fmt.Sprint("s", round), nodes[round%3]
			first, second := h.comeBack(who)
			var during deposited
			var login sync.WaitGroup
			login.Go(func() {
				<-time.After(time.Duration(round) * 1500 * time.Microsecond)
				if a := nodes[(round+1)%3].callWithRetry("POST", bySource, upsertBody(who, "", "Ada")); a.status/100 == 2 {
					a.decode(t, &during)
				}
			})
			h.takeBack(first).want(t, 200, "")
			login.Wait()
			seconds := only(second)
			if !slices.Contains([]string{"", first.ID, second.ID}, during.ID) {
				seconds, further = append(seconds, during), further+1
			}
			wantIDs(t, h.callErasure("POST", takeBackPath, "none", first).TakenFrom, seconds...)
			if h.logIn(200, who) != first {
				t.Errorf("round %d: the login has another pseudonym", round)
			}
			h.wantFound(hasEmail(who+"@example.org"), only(first))
		}
		if further == 0 {
			t.Error("no login came during a call")
		}
	})
}

func TestSchedulingAnErasureDoesNotLetARestrictedOrBlockedPersonLogIn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		h := mustStart(t, withTwoShops, withDelayed(time.Minute), withClock(&c), func(cfg *node.Config) {
			cfg.Schema[0].Purposes = append(cfg.Schema[0].Purposes, "sign-in", "mail", "forum")
		})
		for i, c := range []struct {
			flags, purpose string
			status         int
		}{
			{`{"restrictions":{"*":true}}`, "", 409},
			{`{"restrictions":{"sign-in":true}}`, "", 409},
			{`{"objections":{"sign-in":true}}`, "display", 409},
			{`{"restrictions":{"forum":true}}`, "forum", 409},
			{`{"restrictions":{"forum":true}}`, "display", 201},
			{`{"objections":{"mail":true}}`, "", 201},
		} {
			who := fmt.Sprint("s", i)
			d := h.logIn(201, who)
			h.setFlags(d, c.flags)
			h.scheduleErasure(d)
			var headers []string
			if c.purpose != "" {
				headers = []string{"Cloakroom-Purpose", c.purpose}
			}
			if got := h.call("POST", bySource, upsertBody(who, "", "Ada"), headers...); got.status != c.status {
				t.Errorf("%s, purpose %q: got %d %s", c.flags, c.purpose, got.status, got.body)
			}
		}
		h.tie(h.deposit(withName("Bob")), sourceMember(issuer, "s0")).want(t, 409, "blocked")

		t.Log("a block lasts beyond the erasure, but not beyond a cancellation")
		kept, gone := h.logIn(201, "kept"), h.logIn(201, "gone")
		h.tie(kept, sourceMember("other", "kept")).want(t, 200, "")
		h.callSubject("POST", kept, "/erasure?block_source=true", "", asDelayed...).want(t, 403, "denied").wantText(t, "blocking sources")
		h.scheduleErasure(gone, asDelayed...)
		for d, sources := range map[deposited]int{kept: 2, gone: 1} {
			if got := h.callErasure("POST", "?block_source=true", "scheduled", d); *got.BlockedSources != sources {
				t.Errorf("got %d blocked sources, want %d", *got.BlockedSources, sources)
			}
		}
		h.call("POST", bySource, upsertBody("kept", "", "Ada")).want(t, 409, "blocked")
		h.cancelErasure(kept)
		h.callSubject("DELETE", kept, "", "").want(t, 200, "")
		h.logIn(201, "kept")
		c.advance(2 * time.Minute)
		await(t, "the erasure is done", func() bool { return h.callErasure("GET", "", "", gone).State == "erased" })
		h.call("POST", bySource, upsertBody("gone", "", "Ada")).want(t, 409, "blocked")
		h.callSubject("DELETE", gone, "?block_source=true", "").want(t, 200, "").wantText(t, `"blocked_sources":1`)
	})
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

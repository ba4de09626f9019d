package node_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// logIn logs in with an address that is made from the login's name.
func (h *testNode) logIn(status int, who string) deposited {
	h.t.Helper()
	return deposited{ID: h.post("", status, sourceWithEmail(who, "", who+"@example.org")).ID}
}

// loginRefusal has the members of the 409 for a login whose person awaits erasure.
type loginRefusal struct {
	ID      string    `json:"id"`
	EraseAt time.Time `json:"erase_at"`
}

func (h *testNode) wantLoginRefused(method, body string, headers ...string) (got loginRefusal) {
	h.t.Helper()
	h.callWithRetry(method, bySource, body, headers...).want(h.t, 409, "erased").decode(h.t, &got)
	return got
}

func TestALoginStaysWithAPersonWhoAwaitsErasure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops)
		tied := h.deposit(withEmail("tied@example.org"))
		h.tie(tied, sourceMember(issuer, "tied")).want(t, 200, "")
		other := h.deposit(withName("Bob"))
		for who, d := range map[string]deposited{"tied": {ID: tied.ID}, "direct": h.logIn(201, "direct")} {
			at := h.scheduleErasure(d).EraseAt
			records := h.node.Records()
			for _, method := range []string{"POST", "PUT"} {
				got := h.wantLoginRefused(method, sourceWithEmail(who, "", who+"@example.org"))
				if got.ID != d.ID || !got.EraseAt.Equal(at) {
					t.Errorf("%s %s: got %+v, want %s and %v", method, who, got, d.ID, at)
				}
			}
			history := h.historyOf(d)
			refusals := slices.DeleteFunc(history, func(e sysapi.HistoryEntry) bool { return e.Outcome != "erased" })
			if len(refusals) != 2 {
				t.Errorf("%s: the history has the refusals %+v, want two", who, refusals)
			}
			h.call("POST", bySource+"/lookup", sourceMember(issuer, who)).want(t, 404, "not-found")
			h.tie(other, sourceMember(issuer, who)).want(t, 409, "conflict")
			if got := h.node.Records(); got != records {
				t.Errorf("%s: the refusals have left %d records, want %d", who, got, records)
			}
			if got := h.cancelErasure(d); got.ValueTaken || got.SourcesTaken || h.logIn(200, who) != d {
				t.Errorf("%s: the person has lost something: %+v", who, got)
			}

			h.scheduleErasure(d)
			h.callSubject("DELETE", d, "", "").want(t, 200, "")
			if h.logIn(201, who) == d {
				t.Errorf("%s: the login has the pseudonym of the erased person", who)
			}
		}
	})
}

func TestARefusedLoginLearnsNothingOfAnotherDomain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		first := h.logIn(201, "s")
		shop := h.post("", 201, upsertBody("s", "shop", "Ada"))
		day := h.scheduleErasure(first).EraseAt.Truncate(dates.Day)
		if got := h.wantLoginRefused("POST", upsertBody("s", "shop", "Ada"), asShop...); got.ID != shop.ID || !got.EraseAt.Equal(day) {
			t.Errorf("got %+v, want %s and %v", got, shop.ID, day)
		}
		if got := h.wantLoginRefused("POST", upsertBody("s", "clinic", "Ada"), asClinic...); got.ID != "" || !got.EraseAt.Equal(day) {
			t.Errorf("a domain in which the person has no pseudonym gets %+v", got)
		}
		h.cancelErasure(first)
		h.post("", 201, upsertBody("s", "clinic", "Ada"))
	})
}

func TestALoginThatRacesWithTheEndOfADelayMakesNoSecondPerson(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes take long")
	}
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 3, withUniqueEmail, withShards(2))
		for round := range 16 {
			who := fmt.Sprint("s", round)
			body := sourceWithEmail(who, "", who+"@example.org")
			h := nodes[round%3]
			d := h.logIn(201, who)
			h.scheduleErasure(d)
			for _, n := range nodes {
				n.wantLoginRefused("POST", body)
			}
			var got response
			var login sync.WaitGroup
			login.Go(func() {
				<-time.After(time.Duration(round) * 500 * time.Microsecond)
				got = nodes[(round+1)%3].callWithRetry("POST", bySource, body)
			})
			success := 200
			if round%2 == 0 {
				h.cancelErasure(d)
			} else {
				success = 201
				h.callWithRetry("DELETE", "/v1/subjects/"+d.ID, "").want(t, 200, "")
			}
			login.Wait()
			if got.status != success {
				got.want(t, 409, "erased").wantText(t, d.ID)
			}
			var now deposited
			h.callWithRetry("POST", bySource, body).decode(t, &now)
			if (now.ID == d.ID) != (success == 200) {
				t.Errorf("round %d: the login leads to %s, and led to %s", round, now.ID, d.ID)
			}
			h.wantFound(hasEmail(who+"@example.org"), only(now))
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
			kind           string
		}{
			{`{"restrictions":{"*":true}}`, "", "blocked"},
			{`{"restrictions":{"sign-in":true}}`, "", "blocked"},
			{`{"objections":{"sign-in":true}}`, "display", "blocked"},
			{`{"restrictions":{"forum":true}}`, "forum", "blocked"},
			{`{"restrictions":{"forum":true}}`, "display", "erased"},
			{`{"objections":{"mail":true}}`, "", "erased"},
		} {
			who := fmt.Sprint("s", i)
			d := h.logIn(201, who)
			h.setFlags(d, c.flags)
			h.scheduleErasure(d)
			var headers []string
			if c.purpose != "" {
				headers = []string{"Cloakroom-Purpose", c.purpose}
			}
			got := h.call("POST", bySource, upsertBody(who, "", "Ada"), headers...).want(t, 409, c.kind)
			if strings.Contains(got.body, d.ID) != (c.kind == "erased") {
				t.Errorf("%s, purpose %q: got %s", c.flags, c.purpose, got.body)
			}
		}
		h.tie(h.deposit(withName("Bob")), sourceMember(issuer, "s0")).want(t, 409, "conflict")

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

package node_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

var asDelayed = []string{"Authorization", "Bearer token-delayed"}

// withDelayed adds an application that may erase only with a delay.
func withDelayed(delay time.Duration) func(*node.Config) {
	return func(cfg *node.Config) {
		cfg.Principals = append(cfg.Principals, node.Principal{Name: "delayed", Token: []byte("token-delayed"), Grant: directory.Grant{
			Actions: []actions.Action{actions.Deposit, actions.Update, actions.ScheduleErase}, EraseDelaySec: int64(delay.Seconds()),
			Form: directory.FormPlain, AllFields: true, AllDomains: true, AllIssuers: true}})
	}
}

func (h *testNode) callErasure(method, rest, state string, d deposited, headers ...string) (status client.ErasureStatus) {
	h.t.Helper()
	h.callWithRetry(method, "/v1/subjects/"+d.ID+"/erasure"+rest, "", headers...).want(h.t, 200, "").decode(h.t, &status)
	if state != "" && status.State != state {
		h.t.Errorf("%s erasure%s: got the state %s, want %s", method, rest, status.State, state)
	}
	return status
}

func (h *testNode) scheduleErasure(d deposited, headers ...string) client.ErasureStatus {
	h.t.Helper()
	return h.callErasure("POST", "", "scheduled", d, headers...)
}

func (h *testNode) cancelErasure(d deposited) client.ErasureStatus {
	h.t.Helper()
	return h.callErasure("POST", "/cancel", "cancelled", d)
}

func (h *testNode) wantErasure(state string, d deposited, headers ...string) client.ErasureStatus {
	h.t.Helper()
	return h.callErasure("GET", "", state, d, headers...)
}

func TestAScheduledErasureHidesThePersonUntilItIsCancelled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, withUniqueEmail, withTwoShops, withDelayed(0))
		first, shop := h.post("", 201, sourceWithEmail("s", "", "a@example.org")), h.post("", 201, upsertBody("s", "shop", "Ada"))
		events := subscribe(t, h.clientWith(allToken, nil), "")
		defer events.stop()
		events.waitCaughtUp()
		h.callSubject("DELETE", first, "", "", asDelayed...).want(t, 403, "denied").wantText(t, "--schedule")
		h.callSubject("POST", first, "/erasure", "", wrongVersion...).want(t, 412, "version")
		at := h.scheduleErasure(shop, asDelayed...).EraseAt
		if time.Until(at).Round(time.Minute) != 7*dates.Day {
			t.Errorf("the erasure is due at %v", at)
		}
		<-time.After(2 * time.Second)
		if h.scheduleErasure(first).EraseAt != at {
			t.Error("a second call has moved the date")
		}
		events.waitCaughtUp()
		for domain, d := range map[string]deposited{"default": first, "shop": shop} {
			h.wantServed(false, d, "display")
			h.callSubject("PATCH", d, "", withName("Eve")).want(t, 409, "erased")
			h.callSubject("PUT", d, "", `{"domain":"`+domain+`",`+withName("Eve")[1:]).want(t, 409, "erased")
			h.callSubject("PUT", d, "", `{"domain":"clinic",`+withName("Eve")[1:], asClinic...).want(t, 409, "conflict")
			h.tie(d, sourceMember(issuer, "other")).want(t, 409, "erased")
			h.wantClaim("missing", d)
			h.call("POST", "/v1/subjects/check", `{"subjects":[{"id":"`+d.ID+`"}]}`).wantText(t, "erased")
			if r := h.reportOn(d); r.State != "erasure-scheduled" || len(r.Fields) > 0 || r.Flags.EraseAt != at {
				t.Errorf("the report is %+v", r)
			}
			if _, told := events.changed[d.ID]; !told {
				t.Error("caches were not told")
			}
		}
		h.wantFound(hasEmail("a@example.org"), nil)
		h.call("POST", bySource+"/lookup", sourceMember(issuer, "s")).want(t, 404, "not-found")

		h.callSubject("POST", first, "/erasure/cancel", "", asDelayed...).want(t, 403, "denied") // staff have asked too
		if got := h.cancelErasure(first); got.ValueTaken || got.SourcesTaken {
			t.Errorf("got %+v", got)
		}
		h.callErasure("POST", "/cancel", "none", shop)
		h.wantValues(shop, "Ada", "a@example.org")
		h.wantFound(hasEmail("a@example.org"), only(first))
		if h.post("", 200, upsertBody("s", "shop", "Ada")).ID != shop.ID || h.node.DirectoryView().Flags.Len() != 0 {
			t.Error("the login has another pseudonym, or a flag is left")
		}

		h.scheduleErasure(first, asDelayed...)
		receipt := h.callSubject("DELETE", first, "", "").want(t, 200, "").body
		if got := h.callErasure("POST", "", "erased", first, asDelayed...); string(got.Receipt) != receipt {
			t.Errorf("got the receipt %s, want %s", got.Receipt, receipt)
		}
		h.callSubject("POST", first, "/erasure/cancel", "").want(t, 409, "erased")
	})
}

func TestTakingTheAddressOfAPersonWhoAwaitsErasureMarksThemAndLinksNobody(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops)
		old := h.logIn(201, "s")
		h.scheduleErasure(old)
		second := h.post("", 201, sourceWithEmail("other", "", "s@example.org"))
		if got := h.node.DirectoryView().Flags.Len(); got != 1 {
			t.Errorf("got %d flags, want only the erasure", got)
		}
		h.callSubject("POST", old, "/erasure/cancel?take_back=true", "").want(t, 400, "malformed")
		if got := h.cancelErasure(old); !got.ValueTaken || got.SourcesTaken {
			t.Errorf("got %+v", got)
		}
		h.wantFound(hasEmail("s@example.org"), only(second))
		if h.post("", 200, upsertBody("s", "", "Ada")).ID != old.ID {
			t.Error("the login does not find its old pseudonym")
		}
	})
}

func TestAScheduledErasureDoesNotRunUnderAHoldOrRightAfterAClockJump(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		var u uptime
		h := mustStart(t, withUniqueEmail, withTwoShops, withDelayed(0), func(cfg *node.Config) { cfg.Now, cfg.Uptime = c.now, u.now })
		pass := func(wall, up time.Duration) {
			c.advance(wall)
			u.advance(up)
			<-time.After(25 * time.Second) // two sweeps
		}
		first, shop := h.post("", 201, upsertBody("s", "", "Ada")), h.post("", 201, upsertBody("s", "shop", "Ada"))
		held, kept, expired := h.post("", 201, sourceWithEmail("held", "", "a@example.org")), h.deposit(withName("Ada")), h.deposit(`{"ttl":"1h",`+withName("Ada")[1:])
		h.setFlags(held, `{"hold":true}`)
		h.callSubject("POST", held, "/erasure", "").want(t, 409, "held")
		h.setFlags(held, `{"hold":false}`)
		h.setFlags(first, `{"restrictions":{"*":true}}`)
		for _, d := range []deposited{first, held, kept, expired} {
			h.scheduleErasure(d, asDelayed...)
		}
		h.setFlags(held, `{"hold":true}`)
		h.call("POST", "/v1/subjects", withEmail("a@example.org")).want(t, 409, "value-taken")
		h.call("POST", bySource, upsertBody("held", "", "Ada")).want(t, 409, "held")
		records := h.node.Records()
		for range 3 {
			pass(dates.Day, 2*time.Hour)
		}
		if got := records - h.node.Records(); got != 1 {
			t.Errorf("%d records were wiped, want the expired value", got)
		}
		pass(30*dates.Day, 0)
		pass(0, time.Minute)
		h.cancelErasure(kept)
		pass(time.Hour, time.Hour)
		h.wantValues(kept, "Ada")
		for _, d := range []deposited{shop, expired} {
			got := string(h.wantErasure("erased", d, asDelayed...).Receipt)
			if got != h.callSubject("DELETE", d, "", "").body || strings.Contains(got, "unknown") {
				t.Errorf("got the receipt %s", got)
			}
		}
		if !slices.ContainsFunc(h.historyOf(first), func(e sysapi.HistoryEntry) bool { return e.Action == "erase-scheduled" }) {
			t.Errorf("the history is %+v", h.historyOf(first))
		}
		if !h.wantErasure("scheduled", held).Held || len(h.reportOn(held).Fields) != 2 {
			t.Error("the hold does not show, or keeps no values")
		}
		h.setFlags(held, `{"hold":false}`)
		pass(0, 0)
		if flags, rows := h.node.DirectoryView().Flags.Len(), h.ledgerSize(); flags != 0 || rows != 4 {
			t.Errorf("%d flags are left, and the ledger has %d rows; want 0 and 4", flags, rows)
		}
	})
}

func TestAnErasureAndItsCancellationNeverBothSucceed(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAScheduledErasureHidesThePersonUntilItIsCancelled")
	}
	bubble(t, func(t *testing.T) {
		var c clock
		nodes := mustStartCluster(t, 3, withDelayed(time.Minute), withClock(&c), withShards(1))
		outcomes := map[int]int{}
		for round := range 16 {
			h := nodes[round%3]
			d := h.deposit(ada)
			at := h.scheduleErasure(d, asDelayed...).EraseAt
			c.advance(time.Minute)
			await(t, "the erasure is due", func() bool { return h.node.ShardTime(0).After(at) })
			var sweeps sync.WaitGroup
			for _, n := range nodes {
				sweeps.Go(func() {
					<-time.After(time.Duration(round) * 250 * time.Microsecond)
					_ = n.node.SweepOnce(t.Context())
				})
			}
			a := h.callSubject("POST", d, "/erasure/cancel", "")
			sweeps.Wait()
			outcomes[a.status]++
			h.wantErasure(map[bool]string{true: "none", false: "erased"}[a.status == 200], d)
		}
		if outcomes[200] == 0 || outcomes[409] == 0 || len(outcomes) != 2 {
			t.Errorf("the cancellations got %v, want 200 and 409", outcomes)
		}

		d := nodes[0].deposit(ada)
		nodes[2].crash()
		nodes[0].scheduleErasure(d)
		nodes[1].wantServed(false, d, "display")
		nodes[1].cancelErasure(d)
		nodes[0].wantServed(true, d, "display")
	})
}

func TestATokenThatMayOnlyScheduleErasuresCannotEraseByOtherMeans(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withDelayed(0))
		d := h.post("", 201, sourceWithEmail("s", "", "a@example.org"))
		h.callSubject("DELETE", d, "/fields?fields=email", "", asDelayed...).want(t, 403, "denied")
		h.callSubject("PATCH", d, "", `{"fields":{"email":null}}`, asDelayed...).want(t, 200, "")
		if strings.Contains(h.callSubject("GET", d, "", "").body, "email") || h.ledgerSize() != 0 {
			t.Error("the field was not cleared, or for good")
		}
		brief := `{"ttl":"1s",` + ada[1:]
		h.callSubject("PUT", d, "", brief, asDelayed...).want(t, 200, "")
		fresh := deposited{ID: newID()}
		h.callSubject("PUT", fresh, "", brief, asDelayed...).want(t, 201, "")
		<-time.After(5 * time.Second)
		h.post("/lookup", 200, sourceMember(issuer, "s"))
		h.wantServed(false, fresh, "display")
	})
}

func TestAScheduledErasureCountsAgainstTheEraseBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withDelayed(0), func(cfg *node.Config) {
			cfg.Principals[len(cfg.Principals)-1].Grant.EraseBudgets = []directory.Budget{{People: 1, Seconds: 3600}}
		})
		first, second := h.deposit(ada), h.deposit(ada)
		h.scheduleErasure(first, asDelayed...)
		h.callSubject("POST", second, "/erasure", "", asDelayed...).want(t, 429, "budget")
		h.scheduleErasure(first, asDelayed...)
		h.wantServed(true, second, "display")
	})
}

func TestAScheduledErasureOutlivesARestoreAndALoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		kept, gone := l.deposit(withName("Ada")), l.deposit(ada)
		people := takeBackup(t, l.node, full)
		at := l.scheduleErasure(kept).EraseAt
		l.scheduleErasure(gone)
		newer := takeBackup(t, l.node, directoryOnly)
		l.kill("n1")
		<-time.After(dates.Day)

		r := l.restore(people, newer).accept()
		r.callByID("PUT", kept, ada).want(t, 409, "erased")
		if later := r.wantErasure("scheduled", kept).EraseAt.Sub(at); later < dates.Day {
			t.Errorf("the restore has moved the date by %v, want a day", later)
		}
		r.callErasure("POST", "/cancel", "", kept) // it is repeated while the old leases last
		r.wantValues(kept, "Ada")
		r.kill(r.first)

		var c clock
		var u uptime
		l.must(l.loseShards())
		l.reconfigure("n1", func(cfg *node.Config) { cfg.Now, cfg.Uptime = c.now, u.now })
		l.giveShares(l.startSealed()).waitReady()
		_, err := l.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		l.must(err)
		l.callByID("PUT", gone, ada).want(t, 409, "erased")
		for range 3 {
			c.advance(7 * dates.Day)
			u.advance(time.Hour)
			<-time.After(25 * time.Second)
		}
		l.wantErasure("erased", gone)
	})
}

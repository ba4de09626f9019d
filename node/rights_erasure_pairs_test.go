package node_test

import (
	"slices"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/node"
)

// flagOn returns a flag of d that names other.
func (h *testNode) flagOn(d deposited, kind directory.FlagKind, other deposited) directory.Flag {
	h.t.Helper()
	token := func(d deposited) directory.ID {
		return directory.ID(must[cloakroom.RecordToken](h.t)(h.node.Codec().Token(cloakroom.SubjectField, idOf(h.t, d.ID))))
	}
	return directory.Flag{Slot: h.node.Codec().Slot(idOf(h.t, d.ID)), Token: token(d), Kind: kind, First: token(other)}
}

// storeReplaced stores a person as 0.12.0 left them when first had taken the login back. Their erasure is due in an hour.
func (h *testNode) storeReplaced(who string, first deposited) deposited {
	h.t.Helper()
	second := h.logIn(201, who)
	h.releaseSources(second)
	erasure := h.flagOn(second, directory.ScheduledErasure, first)
	erasure.Since = dates.UnixAfter(h.node.LatestNow(), 0)
	erasure.Due = erasure.Since + 3600
	if err := h.node.SetFlags(h.t.Context(), directory.SetFlags{Place: []directory.Flag{erasure}}); err != nil {
		h.t.Fatal(err)
	}
	return second
}

func (h *testNode) awaitNoPairs() {
	h.t.Helper()
	<-time.After(25 * time.Second) // two sweeps
	for f := range h.node.DirectoryView().Flags.All() {
		if f.OfPair() {
			h.t.Errorf("this flag is left: %+v", f)
		}
	}
}

func TestAStoredSharedHoldProtectsUntilItBecomesThePersonsOwn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		var u uptime
		h := mustStart(t, withUniqueEmail, withTwoShops, func(cfg *node.Config) { cfg.Now, cfg.Uptime = c.now, u.now })
		passDays := func() {
			for range 3 {
				c.advance(dates.Day)
				u.advance(dates.Day)
				h.awaitNoPairs()
			}
		}
		first := h.logIn(201, "first")
		h.setFlags(first, `{"hold":true}`)
		second := h.storeReplaced("second", first)
		third := h.storeReplaced("third", second)
		wantProtected := func() {
			t.Helper()
			for who, d := range map[string]deposited{"second": second, "third": third} {
				h.callSubject("DELETE", d, "", "").want(t, 409, "held")
				h.call("POST", "/v1/subjects", withEmail(who+"@example.org")).want(t, 409, "value-taken")
				if !h.wantErasure("scheduled", d).Held {
					t.Errorf("the hold of the %s person does not show", who)
				}
				h.callSubject("GET", d, "/flags", "").wantText(t, `"hold":true`)
			}
		}
		wantProtected()
		passDays()
		h.setFlags(first, `{"hold":false}`)
		passDays()
		wantProtected()
		if h.callsOf(second, "hold") != 1 {
			t.Errorf("the history is %+v", h.historyOf(second))
		}

		h.setFlags(first, `{"hold":true}`)
		h.setFlags(second, `{"hold":false}`)
		passDays()
		h.wantErasure("erased", second)
		h.wantErasure("scheduled", third)
		h.wantErasure("none", first)
	})
}

func TestAStoredSharedErasureStaysScheduled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		var u uptime
		h := mustStart(t, func(cfg *node.Config) { cfg.Now, cfg.Uptime = c.now, u.now })
		stays := h.logIn(201, "stays")
		scheduled := h.logIn(201, "scheduled")
		erased := h.logIn(201, "erased")
		h.scheduleErasure(scheduled)
		h.callSubject("DELETE", erased, "", "").want(t, 200, "")
		seconds := only(h.storeReplaced("a", stays), h.storeReplaced("b", scheduled), h.storeReplaced("c", erased))
		cancelled := h.storeReplaced("d", stays)
		at := h.wantErasure("scheduled", cancelled).EraseAt
		h.callSubject("POST", cancelled, "/erasure/cancel", "").want(t, 503, "unavailable")
		h.awaitNoPairs()
		if got := h.wantErasure("scheduled", cancelled).EraseAt; !got.Equal(at) {
			t.Errorf("the date has moved from %v to %v", at, got)
		}
		if !h.cancelErasure(cancelled).SourcesTaken {
			t.Error("the person is not marked")
		}
		for range 2 {
			c.advance(dates.Day)
			u.advance(dates.Day)
			h.awaitNoPairs()
		}
		for _, d := range seconds {
			h.wantErasure("erased", d)
		}
		h.wantErasure("none", stays)
		h.wantErasure("none", cancelled)
	})
}

// A revert of 0.12.0 needs these flags to leave a customer's own deletion alone.
func TestTheRecordsOfTakeoversStayWhileTheClusterCanGoBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous", level: new(10)})
		first := h.logIn(201, "first")
		h.scheduleErasure(first)
		link := h.flagOn(first, directory.ValueHolder, h.logIn(201, "second"))
		h.must(h.node.SetFlags(t.Context(), directory.SetFlags{Place: []directory.Flag{link}}))
		<-time.After(25 * time.Second) // two sweeps
		if !slices.Contains(slices.Collect(h.node.DirectoryView().Flags.All()), link) {
			t.Error("the flag was lifted at level 10")
		}
		h.must(h.node.OrderLevel(t.Context(), 11))
		h.awaitNoPairs()
	})
}

func TestAPairFromABackupBecomesTwoOrdinaryPeople(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous"})
		first := h.logIn(201, "s")
		h.scheduleErasure(first)
		h.releaseSources(first)
		second := h.logIn(201, "s")
		handle := h.node.Codec().Handle([]byte(issuer), []byte("s"))
		taken := h.flagOn(first, directory.TakenSource, second)
		taken.First = directory.ID(handle)
		pair := []directory.Flag{
			taken,
			{Slot: h.node.Codec().HandleSlot(handle), Token: taken.First, Kind: directory.FormerOwner, First: taken.Token},
			h.flagOn(first, directory.Successor, second),
			h.flagOn(first, directory.ValueHolder, second),
		}
		h.must(h.node.SetFlags(t.Context(), directory.SetFlags{Place: pair}))
		saved := takeBackup(t, h.node, full)
		h.kill("n1")

		r := h.restore(saved)
		if !slices.Contains(slices.Collect(r.node.DirectoryView().Flags.All()), taken) {
			t.Fatal("the backup has no pair")
		}
		_, err := r.accept().node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		r.must(err)
		r.awaitNoPairs()
		if !r.cancelErasure(first).SourcesTaken || r.logIn(200, "s") != second {
			t.Error("the first person is not marked, or the second has lost the login")
		}
	})
}

package node_test

import (
	"testing"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/node"
)

// takenBack returns a customer who has taken their login back, and the account that it had created meanwhile.
// That account has an address of its own.
func (h *testNode) takenBack(who string) (first, second deposited) {
	h.t.Helper()
	first = h.logIn(201, who)
	h.scheduleErasure(first)
	second = deposited{ID: h.post("", 201, sourceWithEmail(who, "", who+"-2@example.org")).ID}
	h.callSubject("PATCH", second, "", `{"ttl":"1h",`+withName("Ada")[1:]).want(h.t, 200, "")
	h.takeBack(first).want(h.t, 200, "")
	return first, second
}

func TestAReplacedAccountSharesTheHold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var c clock
		var u uptime
		h := mustStart(t, withUniqueEmail, withTwoShops, func(cfg *node.Config) { cfg.Now, cfg.Uptime = c.now, u.now })
		pass := func(days int) {
			for range days {
				c.advance(dates.Day)
				u.advance(dates.Day)
				<-time.After(25 * time.Second) // two sweeps
			}
		}
		first, second := h.takenBack("s")
		_, unheld := h.takenBack("other")
		h.setFlags(first, `{"hold":true}`)
		h.callSubject("DELETE", second, "", "").want(t, 409, "held")
		h.call("POST", "/v1/subjects", withEmail("s-2@example.org")).want(t, 409, "value-taken")
		pass(9)
		h.wantErasure("erased", unheld)
		if !h.wantErasure("scheduled", second).Held || len(h.reportOn(second).Fields) != 2 {
			t.Errorf("the hold does not show, or keeps no values: %+v", h.reportOn(second))
		}
		h.call("GET", "/v1/erasures", "").wantText(t, `"held":true`)
		h.setFlags(first, `{"hold":false}`)
		pass(1)
		h.wantErasure("erased", second)
		h.wantErasure("none", first)
	})
}

func TestAReplacedAccountSharesTheErasure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops)
		first, second := h.takenBack("s")
		h.scheduleErasure(first)
		h.callSubject("POST", second, "/erasure/cancel", "").want(t, 409, "conflict")
		h.cancelErasure(first)
		h.wantErasure("scheduled", second)
		h.callSubject("DELETE", first, "", "").want(t, 200, "")
		h.callSubject("POST", second, "/erasure/cancel", "").want(t, 409, "erased")

		t.Log("a hold of its own protects only the replaced account")
		other, held := h.takenBack("held")
		h.setFlags(held, `{"hold":true}`)
		h.callSubject("DELETE", other, "", "").want(t, 200, "")

		t.Log("its own erasure leaves the customer")
		stays, gone := h.takenBack("stays")
		h.callSubject("DELETE", gone, "", "").want(t, 200, "")

		<-time.After(25 * time.Second) // two sweeps
		h.wantErasure("erased", second)
		h.wantErasure("scheduled", held)
		h.wantErasure("none", stays)
	})
}

func TestAnAccountThatWasReplacedTwiceFollowsTheFirstPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops)
		first, second := h.comeBack("s")
		h.scheduleErasure(second)
		third := h.logIn(201, "s")
		h.takeBack(second).want(t, 200, "")
		h.takeBack(first).want(t, 200, "")
		h.setFlags(first, `{"hold":true}`)
		h.callSubject("DELETE", third, "", "").want(t, 409, "held")
		h.setFlags(first, `{"hold":false}`)
		h.callSubject("DELETE", first, "", "").want(t, 200, "")
		h.callSubject("POST", third, "/erasure/cancel", "").want(t, 409, "erased")
		<-time.After(35 * time.Second) // three sweeps
		h.wantErasure("erased", third)
	})
}

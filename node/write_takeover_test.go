package node_test

import (
	"testing"

	"cloakroom/internal/sysapi"
)

func TestNoEventTellsWhoseAddressWasTaken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail)
		hidden := h.deposit(withEmail("hidden@example.org"))
		provisional := h.deposit(signUp("draft@example.org"))
		h.scheduleErasure(hidden)
		events := subscribe(t, h.clientWith(allToken, nil), "")
		defer events.stop()
		events.waitCaughtUp()
		for _, address := range []string{"hidden@example.org", "draft@example.org"} {
			taker := h.deposit(withEmail(address))
			h.wantFound(hasEmail(address), only(taker))
		}
		events.waitCaughtUp()
		if len(events.changed) > 0 || len(events.erased) > 0 {
			t.Errorf("got events for %v and %v, want none", events.changed, events.erased)
		}

		h.cancelErasure(hidden)
		h.wantClaim("value_taken", provisional)
		events.readUntil("caches hear of both", func() bool { return events.changed[hidden.ID] && events.changed[provisional.ID] })
	})
}

func TestAPrincipalThatOnePersonMadeTakesNoAddressFromAHiddenPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withOperators)
		as := h.createWithApprovals(1, sysapi.Grant{Name: "alone", Actions: []string{"deposit"}, AllFields: true})
		hidden := h.deposit(withEmail("hidden@example.org"))
		h.scheduleErasure(hidden)
		h.call("POST", "/v1/subjects", withEmail("hidden@example.org"), as...).want(t, 409, "value-taken")
		if h.cancelErasure(hidden).ValueTaken {
			t.Error("the person has lost the address")
		}
		for range 2 { // a form that is sent again still works
			h.deposit(signUp("draft@example.org"), as...)
		}
	})
}

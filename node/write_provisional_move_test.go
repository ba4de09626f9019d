package node_test

import (
	"slices"
	"testing"

	"cloakroom/internal/sysapi"
)

func moveEmail(from deposited, email string) string {
	return `{"from":"` + from.ID + `",` + withEmail(email)[1:]
}

func TestAPatchMovesValuesFromAProvisionalPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail)
		person, draft := h.deposit(withEmail("old@example.org")), h.deposit(signUp("new@example.org"))
		h.callSubject("PATCH", person, "", moveEmail(draft, "new@example.org"), wrongVersion...).want(t, 412, "version")
		h.wantFound(hasEmail("new@example.org"), only(draft))
		for range 2 {
			h.callSubject("PATCH", person, "", moveEmail(draft, "new@example.org"), "Idempotency-Key", "k").want(t, 200, "")
			h.wantFound(hasEmail("new@example.org"), only(person))
		}
		h.wantValues(draft, "Ada")
		h.wantClaim("claimed", draft) // nothing was taken from it
		history := h.historyOf(draft)
		if !slices.ContainsFunc(history, func(e sysapi.HistoryEntry) bool { return slices.Equal(e.Cleared, []string{"email"}) }) {
			t.Errorf("the history lacks the removal: %+v", history)
		}
	})
}

func TestAPatchMovesNoValueFromAnOrdinaryHeldOrOtherDomainPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops)
		person := h.deposit(`{"domain":"shop",` + ada[1:])
		ordinary, held := h.deposit(`{"domain":"shop","fields":{"display_name":"Ada","email":"a@example.org"}}`), h.deposit(`{"domain":"shop",`+signUp("b@example.org")[1:])
		hidden, erased := h.deposit(signUp("c@example.org")), h.deposit(signUp("d@example.org"))
		h.setFlags(held, `{"hold":true}`)
		h.callSubject("DELETE", erased, "", "").want(t, 200, "")
		for email, from := range map[string]deposited{"a@example.org": ordinary, "b@example.org": held, "c@example.org": hidden} {
			h.callSubject("PATCH", person, "", moveEmail(from, email), asShop...).want(t, 409, "value-taken")
			h.callSubject("PATCH", person, "", moveEmail(from, "free@example.org"), asShop...).want(t, 200, "")
			h.wantValues(from, email)
		}
		for _, from := range []deposited{erased, {ID: newID()}, person} {
			h.callSubject("PATCH", person, "", moveEmail(from, "free@example.org"), asShop...).want(t, 200, "")
		}
		h.wantValues(person, "free@example.org")

		g := h.mint(`"write":true,"provisional":true,"fields":["email"]`)
		h.browserListener().browserDeposit(g, moveEmail(hidden, "c@example.org")).want(t, 403, "denied")
	})
}

func TestADepositWithTakeOverFalseIsRefusedAProvisionalPersonsValue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail)
		politely := func(email string) string { return `{"take_over":false,` + signUp(email)[1:] }
		first, leaving := h.deposit(politely("a@example.org")), h.deposit(withEmail("b@example.org"))
		h.scheduleErasure(leaving)
		h.call("POST", "/v1/subjects", politely("a@example.org")).want(t, 409, "value-taken")
		var batch struct {
			Results []struct{ Problem *struct{ Status int } }
		}
		body := `{"subjects":[` + politely("a@example.org") + "," + politely("b@example.org") + "," + politely("B@example.org") + `]}`
		h.call("POST", "/v1/subjects/batch", body).want(t, 200, "").decode(t, &batch)
		if r := batch.Results; r[0].Problem == nil || r[1].Problem != nil || r[2].Problem == nil {
			t.Errorf("only the second person may be stored: %+v", r)
		}
		h.wantClaim("claimed", first)
	})
}

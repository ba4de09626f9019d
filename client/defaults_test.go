package client_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
)

func TestAPageOverTheBudgetKeepsTheNamesThatCount(t *testing.T) {
	const answer = `{"subjects":{},"values":[{"name":"Ada"},null],"missing":[],"over_budget":["BO"],"invalid":[]}`
	c, sent := scripted(t, answer, answer)
	ids := []string{adaID, boID}
	names, err := c.Names(t.Context(), ids, "name", "Customer", client.Query{})
	if want := []string{"Ada", client.Label("Customer", boID)}; !slices.Equal(names, want) || !errors.Is(err, cloakroom.ErrBudgetExceeded) {
		t.Errorf("got %q, %v, want %q and the budget's error", names, err, want)
	}
	page, err := c.ResolveText(t.Context(), ids, client.Query{Fields: []string{"name"}})
	if page.Name(adaID, "name", "Customer") != "Ada" || !slices.Equal(page.OverBudget, ids[1:]) || !errors.Is(err, cloakroom.ErrBudgetExceeded) {
		t.Errorf("got %+v, %v", page, err)
	}
	for _, request := range sent() {
		if !strings.Contains(request, `"partial_budget":true`) {
			t.Errorf("sent %s", request)
		}
	}
}

func TestGetAsksForALeaseOnlyWithAllowStale(t *testing.T) {
	s, c, _ := start(t)
	id, _ := cloakroom.ParsePseudonym([]byte(adaID))
	for _, test := range []struct {
		q    client.Query
		want string
	}{
		{client.Query{}, "linearizable"},
		{client.Query{AllowStale: true}, "lease"},
		{client.Query{AllowStale: true, Level: cloakroom.Linearizable}, "linearizable"},
	} {
		if _, err := c.Get(t.Context(), id, test.q); !errors.Is(err, cloakroom.ErrNotFound) {
			t.Fatal(err)
		}
		requests := s.Requests()
		if got := requests[len(requests)-1].Header.Get("Cloakroom-Consistency"); got != test.want {
			t.Errorf("%+v: sent %q, want %q", test.q, got, test.want)
		}
	}
}

func TestAStaleGetSeesTheClientsOwnWrite(t *testing.T) {
	s, c, _ := start(t)
	ada, err := c.Deposit(t.Context(), client.Subject{Fields: client.Fields{"display_name": client.Text(name)}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Get(t.Context(), ada.ID, client.Query{AllowStale: true}); err != nil {
		t.Fatal(err)
	}
	if got := s.Requests()[1].Header.Get("Cloakroom-Index"); got != ada.Index {
		t.Errorf("sent the index %q, want %q", got, ada.Index)
	}
}

package client_test

import (
	"errors"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
)

func TestClaimMapsEachOutcomeToItsError(t *testing.T) {
	id, _ := cloakroom.ParsePseudonym([]byte(adaID))
	for list, want := range map[string]error{"claimed": nil, "value_taken": cloakroom.ErrValueTaken, "missing": cloakroom.ErrNotFound, "unavailable": cloakroom.ErrUnavailable} {
		c, sent := scripted(t, `{"`+list+`":["`+adaID+`"]}`)
		if err := c.Claim(t.Context(), id); !errors.Is(err, want) || !strings.HasPrefix(sent()[0], "/v1/subjects/claim|care|") {
			t.Errorf("%s: got %v, want %v", list, err, want)
		}
	}
	if c, _ := scripted(t, `{"claimed":[]}`); c.Claim(t.Context(), id) == nil {
		t.Error("an answer that leaves the person out passed")
	}
}

func TestTheTestServerTakesClaims(t *testing.T) {
	_, c, _ := start(t)
	ada, err := c.Deposit(t.Context(), client.Subject{Fields: client.Fields{"display_name": client.Text("Ada")}, Provisional: client.DefaultProvisional})
	unknown, _ := cloakroom.ParsePseudonym([]byte(boID))
	done, claimErr := c.ClaimAll(t.Context(), []cloakroom.Pseudonym{ada.ID, unknown, ada.ID})
	if err != nil || claimErr != nil || len(done.Claimed) != 1 || len(done.Missing) != 1 {
		t.Errorf("got %+v, %v, %v", done, err, claimErr)
	}
}

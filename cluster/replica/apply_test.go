package replica

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"cloakroom"
)

func TestAnEntryForOneTermIsRefusedInALaterOneAndHasNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		a, b := g.peers["a"], g.peers["b"]
		term, _ := a.Lead()
		if _, _, err := a.ApplyIn(term, g.entry(8)); err != nil {
			t.Fatalf("in its term: %v", err)
		}
		for _, move := range [][2]*peer{{a, b}, {b, a}} {
			if err := errors.Join(move[0].TransferLead(t.Context(), move[1].self), move[1].AwaitLead(t.Context())); err != nil {
				t.Fatal(err)
			}
		}
		_, _, err := a.ApplyIn(term, g.entry(8))
		refused := g.next
		if !errors.Is(err, ErrTermEnded) || !errors.Is(err, cloakroom.ErrUnavailable) || errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			t.Errorf("in a later term: got %v, want %v", err, ErrTermEnded)
		}
		g.proposeUntilAcked(8)
		g.same("a", "b", "c")
		if slices.Contains(a.ledger.all(), refused) || !a.InService() {
			t.Errorf("the refused entry %d is among %v, or the replica has stopped", refused, a.ledger.all())
		}
	})
}

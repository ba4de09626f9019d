package cluster

import (
	"errors"
	"fmt"
	"testing"

	"cloakroom"
	"cloakroom/cluster/wire"
)

// A node that is about to end leads little, so it was given leads while it gave
// its own away, and whoever wrote there had to wait for an election.
func TestANodeThatEndsTakesNoLead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newHouse(t, 3, 1, nil)
		_, others := h.leaderOf(0)
		ending, third := h.node(others[0]), others[1]
		ending.Leave()
		to := ending.group(1).member.Load().self.ID
		h.await("the leader keeps its lead", func() (bool, string) {
			leader, _ := h.leaderOf(0)
			if leader == ending.name { // by an election
				ending.Leave()
				return false, "it was elected"
			}
			err := h.node(leader).handLead(t.Context(), h.node(leader).group(1), to)
			if err == nil {
				t.Fatal("it was given the lead")
			}
			if !errors.Is(err, cloakroom.ErrConflict) && !errors.Is(err, wire.ErrNotLeader) {
				t.Fatalf("handing it over: %v", err)
			}
			return errors.Is(err, cloakroom.ErrConflict), err.Error()
		})
		h.await("the lead goes to the one that stays", func() (bool, string) {
			leader, _ := h.leaderOf(0)
			if leader != third {
				h.node(leader).Leave()
			}
			return leader == third, fmt.Sprint(leader, " leads")
		})
	})
}

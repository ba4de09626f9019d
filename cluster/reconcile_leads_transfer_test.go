package cluster

import (
	"errors"
	"fmt"
	"testing"

	"cloakroom"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

// A node that is shutting down leads few groups, so the balancer used to give it more while it handed its own over. Writers to those
// groups then had to wait for an election.
func TestANodeThatIsShuttingDownRefusesLeadershipTransfers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		_, others := h.leaderOf(0)
		ending, third := h.node(others[0]), others[1]
		ending.Leave()
		to := ending.groups.Group(1).Member().Self.ID
		h.await("the leader keeps its lead", func() (bool, string) {
			leader, _ := h.leaderOf(0)
			if leader == ending.name { // by an election
				ending.Leave()
				return false, "it was elected"
			}
			err := h.node(leader).reconciler.TransferToVoter(t.Context(), h.node(leader).groups.Group(1), to)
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

// A leader briefly refuses entries during a leadership transfer, even if the transfer fails. A refused request must be retried.
func TestAHandOverThatFailsFailsNoRequest(t *testing.T) {
	r := open(t, nil)
	m, _ := r.groups.Dir.Lead()
	if m == nil {
		t.Fatal("alone, and does not lead")
	}
	refusal := fmt.Errorf("propose: %w", replica.ErrTransferring)
	if err := groups.RedirectIfDeposed(m, refusal); !errors.Is(err, local.ErrNotLeader) {
		t.Errorf("got %v, want it tried again", err)
	}
	if err := groups.RedirectIfDeposed(m, cloakroom.ErrUnavailable); errors.Is(err, local.ErrNotLeader) {
		t.Errorf("any other refusal of a leader: %v", err)
	}
}

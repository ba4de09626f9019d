package network

import (
	"context"

	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/groups"
)

// Vote is the Raft term of the requester's own replica when it built a request; it is no vote in an election. It tells the leader
// that this replica had seen no newer term, which the leader would otherwise have to ask in a confirm round.
type Vote struct {
	Replica []byte // replica ID; empty if the requester has no vote to send
	Term    uint64
}

// HasMajority reports whether m, which leads in term, and the vote v are a majority of m's group.
// The proof is that of a confirm round (cluster/internal/confirm): if two of three voters were in no later
// term after the read began, no majority can have elected a newer leader before it. A read checks
// the leader's own term again before and after its copy.
func (mo *Monitor) HasMajority(m *groups.Member, term uint64, v Vote) bool {
	voters, ok := mo.votersOf(m)
	if !ok || len(voters) > 3 {
		return false
	}
	yes := 0
	for j := range voters {
		switch id := voters[j].Replica; {
		case id == m.Self.ID:
			yes++
		case id == string(v.Replica) && v.Term <= term:
			yes++
		}
	}
	return yes > len(voters)/2
}

// Confirm runs one confirm round, and sets an element of confirmed for each leadership that a
// majority has confirmed.
func (mo *Monitor) Confirm(ctx context.Context, wants []confirm.Want, confirmed []bool) {
	mo.rounds.Confirm(ctx, wants, confirmed)
}

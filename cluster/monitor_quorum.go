package cluster

import (
	"context"

	"cloakroom/cluster/confirm"
)

// quorum proves that no newer leader of a group has been elected: by the votes at hand, or else
// by a confirm round. The monitor implements it.
type quorum interface {
	hasMajority(m *member, term uint64, v vote) bool
	confirm(ctx context.Context, wants []confirm.Want, confirmed []bool)
}

// vote is the term of the requester's own replica at the time it built a request. It answers the
// question of a confirm round in advance.
type vote struct {
	replica []byte // replica ID; empty if the requester has no vote to send
	term    uint64
}

// hasMajority reports whether m, which leads in term, and the vote v are a majority of m's group.
// The proof is that of a confirm round (cluster/confirm): if two of three voters were in no later
// term after the read began, no majority can have elected a newer leader before it. A read checks
// the leader's own term again before and after its copy.
func (mo *monitor) hasMajority(m *member, term uint64, v vote) bool {
	voters, ok := mo.votersOf(m)
	if !ok || len(voters) > 3 {
		return false
	}
	yes := 0
	for j := range voters {
		switch id := voters[j].Replica; {
		case id == m.self.ID:
			yes++
		case id == string(v.replica) && v.term <= term:
			yes++
		}
	}
	return yes > len(voters)/2
}

// confirm runs one confirm round, and sets an element of confirmed for each leadership that a
// majority has confirmed.
func (mo *monitor) confirm(ctx context.Context, wants []confirm.Want, confirmed []bool) {
	mo.rounds.Confirm(ctx, wants, confirmed)
}

package cluster

import (
	"context"

	"cloakroom/cluster/confirm"
)

// quorum proves that no newer leader of a group has been elected: by the votes at hand,
// or else by a round. The monitor implements it.
type quorum interface {
	hasMajority(m *member, term uint64, v vote) bool
	confirm(ctx context.Context, wants []confirm.Want, confirmed []bool)
}

// vote is what a node that asks for a part says of its own replica of the
// group: in which term it was when the request was written. It answers the
// question of a confirm round before it is asked.
type vote struct {
	replica []byte // ID; none: it says nothing
	term    uint64
}

// assured reports whether the votes that are here already make a majority of m's group:
// that of m, which leads in term, and the one that came with the request. The proof is
// that of a round (cluster/confirm): two voters that were in no later term after the read
// began, of three, meet every majority that could have elected a newer leader before. The
// leader's own term is looked immediately more before and after the copy.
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

// confirm runs one round, and notes in sure which leads a majority confirmed.
func (mo *monitor) confirm(ctx context.Context, wants []confirm.Want, confirmed []bool) {
	mo.rounds.Confirm(ctx, wants, confirmed)
}

package reconcile

import (
	"context"
	"errors"
	"slices"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
)

// VoteRank reports whether a replica may become a voter. Lower ranks are promoted first.
type VoteRank = func(*directory.ReplicaInfo) (rank int, ok bool)

// Move is one step that brings a group's Raft configuration closer to the directory's list.
// Raft decides which replicas are members. The directory holds their identities and intended states.
type Move struct {
	Kind MoveKind
	id   replica.Identity
	node string
}

type MoveKind uint8

const (
	MoveRemove    MoveKind = iota // leaving and still a member: remove it from the Raft configuration
	MoveDrop                      // leaving and no longer a member: drop it from the directory
	MoveMarkVoter                 // votes: record that in the directory
	MovePromote                   // the replica has caught up: make it a voter
	MoveAdd                       // waits to be contacted: add it as a non-voter
)

// pendingMoves returns the remaining steps for a group, in the order in which to try them.
// Leaving replicas are removed before any replica is promoted. At most voters replicas get a
// vote, those with the lowest rank first. The directory is not updated while the configuration is
// uncommitted: another leader may undo the change, and a replica that was dropped too early would
// keep its vote for ever.
func pendingMoves(info *directory.GroupInfo, members []replica.Member, committed bool, voters int, fits VoteRank) []Move {
	var byKind [MoveAdd + 1][]Move
	at := make(map[string]*replica.Member, len(members))
	voting, ranks := 0, make(map[string]int)
	for i := range members {
		at[members[i].ID] = &members[i]
		if members[i].Voter {
			voting++
		}
	}
	note := func(k MoveKind, r *directory.ReplicaInfo) {
		byKind[k] = append(byKind[k], Move{k, replica.Identity{ID: r.ID, Addr: r.Address}, r.Node})
	}
	for i := range info.Replicas {
		r := &info.Replicas[i]
		m := at[r.ID]
		switch {
		case r.State == directory.Leaving && m == nil:
			note(MoveDrop, r)
		case r.State == directory.Leaving:
			note(MoveRemove, r)
		case m == nil && r.State == directory.Preparing:
			note(MoveAdd, r)
		case m == nil: // a voter that Raft does not know: no step applies
		case m.Voter && r.State == directory.Preparing:
			note(MoveMarkVoter, r)
		case !m.Voter && voting < voters:
			if rank, ok := fits(r); ok {
				note(MovePromote, r)
				ranks[r.ID] = rank
			}
		}
	}
	slices.SortStableFunc(byKind[MovePromote], func(x, y Move) int { return ranks[x.id.ID] - ranks[y.id.ID] })
	if len(byKind[MoveRemove]) > 0 {
		byKind[MovePromote] = nil
	}
	if !committed {
		byKind[MoveDrop], byKind[MoveMarkVoter] = nil, nil
	}
	var all []Move
	for _, some := range byKind {
		all = append(all, some...)
	}
	return all
}

// reconcileMembers takes the next membership step of g, if this node leads it. It returns the
// delay until the next pass.
func (rec *Reconciler) reconcileMembers(ctx context.Context, g *groups.Group) time.Duration {
	m, _ := g.Lead()
	if m == nil || rec.local.Alone() {
		return onNextEvent
	}
	view := rec.local.Directory()
	info, ok := view.Group(g.ID)
	prev, members, err := m.Replica.Members()
	if !ok || err != nil {
		return onNextEvent
	}
	committed := m.Replica.Progress().Commit >= prev
	again := onNextEvent
	limit, fits := rec.Policy.Votes(view, rec.livenessForVotes(view, g), g.ID)
	if !view.Features().Supported() {
		limit = 0 // no new votes, because an old member may want fewer; a returning node still needs its replica added
	}
	moves := rec.Policy.Moves(&info, members, committed, limit, fits)
	if placement.DefersSecondVote(view) && !slices.ContainsFunc(members, func(o replica.Member) bool { return o.Voter && o.ID != m.Self.ID }) {
		moves, again = rec.promoteInPairs(ctx, g, m, moves)
	}
	moves = append(moves, rec.readReplicaMoves(&info, members, committed)...)
	if g.ID != directory.DirectoryGroup {
		moves = append(moves, unlistedNonVoters(view, members)...)
	}
	for _, next := range moves {
		done, err := rec.applyMove(ctx, g, m, next, prev)
		switch {
		case errors.Is(err, network.ErrNoAnswer) && view.IsReadReplica(g.ID, next.id.ID):
			again = min(again, readReplicaInterval) // its node is starting it, and waits with the next one
		case errors.Is(err, network.ErrNoAnswer):
			// The replica may still start, or its node may register a new incarnation.
		case err != nil:
			rec.groups.LogFailure(g, next.Kind.String()+" of a replica failed", err)
			return onNextEvent
		case done:
			return immediately
		default:
			again = catchUpInterval
		}
	}
	return again
}

// unlistedNonVoters returns a removal for each member without a vote that view lacks. A leader whose view was behind
// may have added it after it was dropped. If it is view that is behind, the replica is simply added again later.
func unlistedNonVoters(view *directory.View, members []replica.Member) (moves []Move) {
	for _, m := range members {
		if _, _, listed := view.Replica(m.ID); !listed && !m.Voter {
			moves = append(moves, Move{Kind: MoveRemove, id: m.Identity})
		}
	}
	return moves
}

// promoteInPairs drops the promotions from the moves of a group with one voter, unless two replicas have
// caught up. It also returns the delay until the next pass.
func (rec *Reconciler) promoteInPairs(ctx context.Context, g *groups.Group, m *groups.Member, moves []Move) ([]Move, time.Duration) {
	own, answering, caughtUp := m.Replica.Progress(), 0, 0
	var others []Move
	for _, next := range moves {
		if next.Kind != MovePromote {
			others = append(others, next)
		} else if theirs, ok := rec.progressIfAlive(ctx, g, next.node, next.id.ID); ok {
			answering++
			if mayVote(m, next.id.ID, theirs, own) {
				caughtUp++
			}
		}
	}
	switch {
	case caughtUp >= 2:
		return moves, onNextEvent
	case answering >= 2:
		return others, catchUpInterval
	}
	return others, onNextEvent
}

// progressIfAlive asks a replica for its position, unless its node is silent and would use up the timeout.
func (rec *Reconciler) progressIfAlive(ctx context.Context, g *groups.Group, node, id string) (replica.Progress, bool) {
	if !rec.liveness(rec.local.Directory(), 0).Alive[node] {
		return replica.Progress{}, false
	}
	p, err := rec.net.Router.ProgressOf(ctx, g.ID, &directory.ReplicaInfo{Node: node, ID: id})
	return p, err == nil
}

// livenessForVotes returns the liveness of the nodes, for choosing the directory's voters. For a
// shard it returns an empty result.
func (rec *Reconciler) livenessForVotes(view *directory.View, g *groups.Group) placement.Health {
	if _, term := rec.groups.Dir.Lead(); g.ID != directory.DirectoryGroup || term != rec.ledTerm {
		return placement.Health{} // a shard, or a new leader that has no observations yet
	}
	return rec.liveness(view, rec.ledSince)
}

// applyMove takes one step. It returns false if it is too early for that step.
func (rec *Reconciler) applyMove(ctx context.Context, g *groups.Group, m *groups.Member, next Move, prev uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, local.StepTimeout)
	defer cancel()
	switch next.Kind {
	case MoveRemove:
		if !rec.canRemove(ctx, g, m, next.id.ID) {
			return false, nil // the group could not commit without this replica, which may have come back
		}
		if candidates := rec.transferees(m, nil); len(candidates) > 0 && next.id.ID == m.Self.ID {
			err := rec.transferToAny(ctx, g, m, candidates) // the next leader removes m, which avoids an election
			if errors.Is(err, errTransferRefused) {
				return false, nil // m remains the leader for now
			}
			return true, err
		}
		return true, m.Replica.Remove(ctx, next.id.ID, prev)
	case MoveDrop:
		return true, rec.dirClient.OrderWithTimeout(ctx, &directory.Command{DropReplica: &directory.DropReplica{Group: g.ID, ID: next.id.ID}})
	case MoveMarkVoter:
		return true, rec.dirClient.OrderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{
			Group: g.ID, ID: next.id.ID, State: directory.Voter}})
	}
	own := m.Replica.Progress() // read first: the other replica only has to reach this position
	theirs, err := rec.net.Router.Progress(ctx, g, next.node, next.id.ID)
	if err != nil {
		return false, err
	}
	if next.Kind == MoveAdd {
		return true, m.Replica.AddNonvoter(ctx, next.id, prev)
	}
	if !mayVote(m, next.id.ID, theirs, own) {
		return false, nil
	}
	delete(m.VoteIndex, next.id.ID)
	return true, m.Replica.Promote(ctx, next.id, prev)
}

// mayVote reports whether the replica id has caught up with its leader m. The few entries that it may lag can be large batches, for which
// it may lack the memory. So a replica of a shard must also apply every write that the leader had when it first came that close.
func mayVote(m *groups.Member, id string, theirs, own replica.Progress) bool {
	if !theirs.CaughtUp(own, network.MaxLag) {
		return false
	}
	if _, set := m.VoteIndex[id]; !set && m.Machine != nil {
		m.VoteIndex[id] = m.GrantIndex()
	}
	return theirs.Applied >= m.VoteIndex[id]
}

// canRemove reports whether a group can work without member id: id has no vote, or more than half
// of the other voters answer. Raft stops counting a member as soon as its removal is proposed.
func (rec *Reconciler) canRemove(ctx context.Context, g *groups.Group, m *groups.Member, id string) bool {
	_, members, err := m.Replica.Members()
	if err != nil {
		return false
	}
	voters, answering, votes := 0, 0, false
	for i := range members {
		other := &members[i]
		switch {
		case other.ID == id:
			votes = other.Voter
		case other.Voter:
			voters++
			if other.ID == m.Self.ID {
				answering++
			} else if _, err := rec.net.Router.Progress(ctx, g, rec.net.Router.NodeOf(other.ID), other.ID); err == nil {
				answering++
			}
		}
	}
	return !votes || answering > voters/2
}

var moveNames = [...]string{MoveRemove: "removal", MoveDrop: "dropping", MoveMarkVoter: "registration", MovePromote: "promotion", MoveAdd: "addition"}

// String returns the step's name, for logs.
func (k MoveKind) String() string { return moveNames[k] }

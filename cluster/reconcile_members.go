package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
)

// voteRank reports whether a replica may become a voter. Lower ranks are promoted first.
type voteRank = func(*directory.ReplicaInfo) (rank int, ok bool)

// move is one step that brings a group's Raft configuration closer to the directory's list.
// Raft decides which replicas are members. The directory holds their identities and intended states.
type move struct {
	kind moveKind
	id   replica.Identity
	node string
}

type moveKind uint8

const (
	moveRemove    moveKind = iota // leaving and still a member: remove it from the Raft configuration
	moveDrop                      // leaving and no longer a member: drop it from the directory
	moveMarkVoter                 // votes: record that in the directory
	movePromote                   // has caught up: make it a voter
	moveAdd                       // waits to be contacted: add it as a non-voter
)

// pendingMoves returns the remaining steps for a group, in the order in which to try them.
// Leaving replicas are removed before any replica is promoted. At most voters replicas get a
// vote, those with the lowest rank first. The directory is not updated while the configuration is
// uncommitted: another leader may undo the change, and a replica that was dropped too early would
// keep its vote for ever.
func pendingMoves(info *directory.GroupInfo, members []replica.Member, committed bool, voters int, fits voteRank) []move {
	var byKind [moveAdd + 1][]move
	at := make(map[string]*replica.Member, len(members))
	voting, ranks := 0, make(map[string]int)
	for i := range members {
		at[members[i].ID] = &members[i]
		if members[i].Voter {
			voting++
		}
	}
	note := func(k moveKind, r *directory.ReplicaInfo) {
		byKind[k] = append(byKind[k], move{k, replica.Identity{ID: r.ID, Addr: r.Address}, r.Node})
	}
	for i := range info.Replicas {
		r := &info.Replicas[i]
		m := at[r.ID]
		switch {
		case r.State == directory.Leaving && m == nil:
			note(moveDrop, r)
		case r.State == directory.Leaving:
			note(moveRemove, r)
		case m == nil && r.State == directory.Preparing:
			note(moveAdd, r)
		case m == nil: // a voter that Raft does not know: no step applies
		case m.Voter && r.State == directory.Preparing:
			note(moveMarkVoter, r)
		case !m.Voter && voting < voters:
			if rank, ok := fits(r); ok {
				note(movePromote, r)
				ranks[r.ID] = rank
			}
		}
	}
	slices.SortStableFunc(byKind[movePromote], func(x, y move) int { return ranks[x.id.ID] - ranks[y.id.ID] })
	if len(byKind[moveRemove]) > 0 {
		byKind[movePromote] = nil
	}
	if !committed {
		byKind[moveDrop], byKind[moveMarkVoter] = nil, nil
	}
	var all []move
	for _, some := range byKind {
		all = append(all, some...)
	}
	return all
}

// reconcileMembers takes the next membership step of g, if this node leads it. It returns the
// delay until the next pass.
func (rec *reconciler) reconcileMembers(ctx context.Context, g *group) time.Duration {
	m, _ := g.lead()
	if m == nil || rec.alone() {
		return onNextEvent
	}
	view := rec.Directory()
	info, ok := view.Group(g.id)
	prev, members, err := m.replica.Members()
	if !ok || err != nil {
		return onNextEvent
	}
	committed := m.replica.Progress().Commit >= prev
	again := onNextEvent
	limit, fits := rec.votePolicy(view, rec.livenessForVotes(view, g), g.id)
	for _, next := range rec.nextMoves(&info, members, committed, limit, fits) {
		done, err := rec.applyMove(ctx, g, m, next, prev)
		switch {
		case errors.Is(err, errNoAnswer):
			// The replica may still start, or its node may register a new incarnation.
		case err != nil:
			rec.logFailure(g, next.kind.String()+" of a replica failed", err)
			return onNextEvent
		case done:
			return immediately
		default:
			again = catchUpInterval
		}
	}
	return again
}

// livenessForVotes returns the liveness of the nodes, for choosing the directory's voters. For a
// shard it returns an empty result.
func (rec *reconciler) livenessForVotes(view *directory.View, g *group) placement.Health {
	if _, term := rec.dir.lead(); g.id != directory.DirectoryGroup || term != rec.ledTerm {
		return placement.Health{} // a shard, or a new leader that has no observations yet
	}
	return rec.tracker.liveness(view, rec.ledSince, rec.net.deadAfterTicks)
}

// applyMove takes one step. It returns false if it is too early for that step.
func (rec *reconciler) applyMove(ctx context.Context, g *group, m *member, next move, prev uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	switch next.kind {
	case moveRemove:
		if !rec.canRemove(ctx, g, m, next.id.ID) {
			return false, nil // the group could not commit without this replica, which may have come back
		}
		if candidates := rec.transferees(m, nil); len(candidates) > 0 && next.id.ID == m.self.ID {
			err := rec.transferToAny(ctx, g, m, candidates) // the next leader removes m, which avoids an election
			if errors.Is(err, errTransferRefused) {
				return false, nil // m remains the leader for now
			}
			return true, err
		}
		return true, m.replica.Remove(ctx, next.id.ID, prev)
	case moveDrop:
		return true, rec.dirClient.orderWithTimeout(ctx, &directory.Command{DropReplica: &directory.DropReplica{Group: g.id, ID: next.id.ID}})
	case moveMarkVoter:
		return true, rec.dirClient.orderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{
			Group: g.id, ID: next.id.ID, State: directory.Voter}})
	}
	own := m.replica.Progress() // read first: the other replica only has to reach this position
	theirs, err := rec.router.progress(ctx, g, next.node, next.id.ID)
	if err != nil {
		return false, err
	}
	if next.kind == moveAdd {
		return true, m.replica.AddNonvoter(ctx, next.id, prev)
	}
	if !theirs.CaughtUp(own, maxLag) {
		return false, nil
	}
	return true, m.replica.Promote(ctx, next.id, prev)
}

// canRemove reports whether a group can work without member id: id has no vote, or more than half
// of the other voters answer. Raft stops counting a member as soon as its removal is proposed.
func (rec *reconciler) canRemove(ctx context.Context, g *group, m *member, id string) bool {
	_, members, err := m.replica.Members()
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
			if other.ID == m.self.ID {
				answering++
			} else if _, err := rec.router.progress(ctx, g, rec.router.nodeOf(other.ID), other.ID); err == nil {
				answering++
			}
		}
	}
	return !votes || answering > voters/2
}

var moveNames = [...]string{moveRemove: "removal", moveDrop: "dropping", moveMarkVoter: "registration", movePromote: "promotion", moveAdd: "addition"}

// String returns the step's name, for logs.
func (k moveKind) String() string { return moveNames[k] }

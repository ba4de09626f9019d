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

// fitness says whether a replica may get a vote. Lower ranks get theirs first.
type voteRank = func(*directory.ReplicaInfo) (rank int, ok bool)

// move is one step that brings the members of a group closer to what the directory says.
// Raft decides which replicas are members; the directory knows the identities and the
// intention.
type move struct {
	kind moveKind
	id   replica.Identity
	node string
}

type moveKind uint8

const (
	moveRemove    moveKind = iota // it is leaving, and a member: out of the group
	moveDrop                      // it is leaving, and no member any more: forget it
	moveMarkVoter                 // it votes: tell the directory
	movePromote                   // it has caught up: let it vote
	moveAdd                       // it waits to be contacted: make it a member without a vote
)

// moves returns what is left to do in a group, in the order to try it. What is to leave is
// removed before anybody is promoted. At most voters replicas get a vote, and of those
// that fit the ones of the lowest rank first. While the members are not committed the
// directory hears nothing of them: another leader may yet undo the change, and a replica
// that was forgotten too early would keep its vote for good.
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
		case m == nil: // a voter that raft does not know: nothing helps here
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

// drive takes the next step in the membership of a group, if this node leads
// it, and returns when to look again.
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
			// It may come up yet, or its node registers a new life.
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

// livenessForVotes is what the leader of the directory sees of the nodes, as far as who
// votes in it depends on that.
func (rec *reconciler) livenessForVotes(view *directory.View, g *group) placement.Sight {
	if _, term := rec.dir.lead(); g.id != directory.DirectoryGroup || term != rec.ledTerm {
		return placement.Sight{} // it has only just begun to listen
	}
	return rec.tracker.liveness(view, rec.ledSince, rec.net.deadAfterTicks)
}

// take takes one step. It returns false if it is too early for it.
func (rec *reconciler) applyMove(ctx context.Context, g *group, m *member, next move, prev uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	switch next.kind {
	case moveRemove:
		if !rec.canRemove(ctx, g, m, next.id.ID) {
			return false, nil // it may have come back: without it nothing could be written
		}
		if candidates := rec.transferees(m, nil); len(candidates) > 0 && next.id.ID == m.self.ID {
			err := rec.transferToAny(ctx, g, m, candidates) // whoever leads then removes it, and nobody waits for an election
			if errors.Is(err, errTransferRefused) {
				return false, nil // it leads on meanwhile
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
	own := m.replica.Progress() // before the other is asked: it may only get further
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

// spares reports whether a group can go on without one of its members: more than half
// of the other voters answer. Raft counts without it as soon as its removal is proposed.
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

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
type fitness = func(*directory.ReplicaInfo) (rank int, ok bool)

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
	remove  moveKind = iota // it is leaving, and a member: out of the group
	drop                    // it is leaving, and no member any more: forget it
	settle                  // it votes: tell the directory
	promote                 // it has caught up: let it vote
	add                     // it waits to be contacted: make it a member without a vote
)

// moves returns what is left to do in a group, in the order to try it. What is to leave is
// removed before anybody is promoted. At most voters replicas get a vote, and of those
// that fit the ones of the lowest rank first. While the members are not committed the
// directory hears nothing of them: another leader may yet undo the change, and a replica
// that was forgotten too early would keep its vote for good.
func moves(info *directory.GroupInfo, members []replica.Member, committed bool, voters int, fits fitness) []move {
	var byKind [add + 1][]move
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
			note(drop, r)
		case r.State == directory.Leaving:
			note(remove, r)
		case m == nil && r.State == directory.Preparing:
			note(add, r)
		case m == nil: // a voter that raft does not know: nothing helps here
		case m.Voter && r.State == directory.Preparing:
			note(settle, r)
		case !m.Voter && voting < voters:
			if rank, ok := fits(r); ok {
				note(promote, r)
				ranks[r.ID] = rank
			}
		}
	}
	slices.SortStableFunc(byKind[promote], func(x, y move) int { return ranks[x.id.ID] - ranks[y.id.ID] })
	if len(byKind[remove]) > 0 {
		byKind[promote] = nil
	}
	if !committed {
		byKind[drop], byKind[settle] = nil, nil
	}
	var all []move
	for _, some := range byKind {
		all = append(all, some...)
	}
	return all
}

// drive takes the next step in the membership of a group, if this node leads
// it, and returns when to look again.
func (kp *keeper) drive(ctx context.Context, g *group) time.Duration {
	m, _ := g.lead()
	if m == nil || kp.alone() {
		return whenever
	}
	view := kp.Directory()
	info, there := view.Group(g.id)
	prev, members, err := m.replica.Members()
	if !there || err != nil {
		return whenever
	}
	committed := m.replica.Progress().Commit >= prev
	again := whenever
	limit, fits := kp.votes(view, kp.deadVoters(view, g), g.id)
	for _, next := range kp.nextMoves(&info, members, committed, limit, fits) {
		done, err := kp.take(ctx, g, m, next, prev)
		switch {
		case errors.Is(err, errNotThere):
			// It may come up yet, or its node registers a new life.
		case err != nil:
			kp.trouble(g, next.kind.String()+" of a replica failed", err)
			return whenever
		case done:
			return immediately
		default:
			again = catchUp
		}
	}
	return again
}

// deadVoters is what the leader of the directory sees of the nodes, as far as who
// votes in it depends on that.
func (kp *keeper) deadVoters(view *directory.View, g *group) placement.Sight {
	if _, term := kp.dir.lead(); g.id != directory.DirectoryGroup || term != kp.ledTerm {
		return placement.Sight{} // it has only just begun to listen
	}
	return kp.pulse.sight(view, kp.ledSince, kp.net.patience)
}

// take takes one step. It returns false if it is too early for it.
func (kp *keeper) take(ctx context.Context, g *group, m *member, next move, prev uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	switch next.kind {
	case remove:
		if !kp.spares(ctx, g, m, next.id.ID) {
			return false, nil // it may have come back: without it nothing could be written
		}
		if heirs := kp.heirs(m, nil); len(heirs) > 0 && next.id.ID == m.self.ID {
			err := kp.passOn(ctx, g, m, heirs) // whoever leads then removes it, and nobody waits for an election
			if errors.Is(err, errUnwilling) {
				return false, nil // it leads on meanwhile
			}
			return true, err
		}
		return true, m.replica.Remove(ctx, next.id.ID, prev)
	case drop:
		return true, kp.registrar.step(ctx, &directory.Command{DropReplica: &directory.DropReplica{Group: g.id, ID: next.id.ID}})
	case settle:
		return true, kp.registrar.step(ctx, &directory.Command{SetReplica: &directory.SetReplica{
			Group: g.id, ID: next.id.ID, State: directory.Voter}})
	}
	own := m.replica.Progress() // before the other is asked: it may only get further
	theirs, err := kp.router.progress(ctx, g, next.node, next.id.ID)
	if err != nil {
		return false, err
	}
	if next.kind == add {
		return true, m.replica.AddNonvoter(ctx, next.id, prev)
	}
	if !theirs.CaughtUp(own, maxLag) {
		return false, nil
	}
	return true, m.replica.Promote(ctx, next.id, prev)
}

// spares reports whether a group can go on without one of its members: more than half
// of the other voters answer. Raft counts without it as soon as its removal is proposed.
func (kp *keeper) spares(ctx context.Context, g *group, m *member, id string) bool {
	_, members, err := m.replica.Members()
	if err != nil {
		return false
	}
	voters, there, votes := 0, 0, false
	for i := range members {
		other := &members[i]
		switch {
		case other.ID == id:
			votes = other.Voter
		case other.Voter:
			voters++
			if other.ID == m.self.ID {
				there++
			} else if _, err := kp.router.progress(ctx, g, kp.router.nodeOf(other.ID), other.ID); err == nil {
				there++
			}
		}
	}
	return !votes || there > voters/2
}

var moveNames = [...]string{remove: "removal", drop: "dropping", settle: "registration", promote: "promotion", add: "addition"}

// String returns the step's name, for logs.
func (k moveKind) String() string { return moveNames[k] }

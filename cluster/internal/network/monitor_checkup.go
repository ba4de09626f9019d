package network

import (
	"context"
	"slices"
	"sync"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// Checkup is the current health of a node and its replicas.
type Checkup struct {
	wire.ReadyReply
	Behind   int                 // number of its voters that are out of service or have not caught up
	Complete []directory.GroupID // groups whose replica on the node has caught up, and has no vote
}

// catchUpTimeout is how long a replica gets to apply the entries committed before a checkup.
// Under load even a healthy replica is always a little behind.
const catchUpTimeout = 500 * time.Millisecond

// Checkups polls every node and every voter, except the nodes in skip.
func (mo *Monitor) Checkups(ctx context.Context, skip ...string) map[string]*Checkup {
	view := mo.local.Directory()
	all := AskAll(view, func(node string) (*Checkup, bool) {
		if slices.Contains(skip, node) {
			return nil, false
		}
		reply, ok := mo.askReady(ctx, node)
		return &Checkup{ReadyReply: reply}, ok
	})
	var mu sync.Mutex
	var asked sync.WaitGroup
	for g := range view.Groups() {
		asked.Go(func() { // ends when its RPCs time out
			late, complete := mo.checkReplicas(ctx, view, g, all)
			mu.Lock()
			defer mu.Unlock()
			for _, node := range late {
				all[node].Behind++
			}
			for _, node := range complete {
				all[node].Complete = append(all[node].Complete, g)
			}
		})
	}
	asked.Wait()
	return all
}

// askReady asks one node whether it is ready. It also refreshes the tracker's list of the groups
// that the node leads.
func (mo *Monitor) askReady(ctx context.Context, node string) (reply wire.ReadyReply, ok bool) {
	if node == mo.local.Name {
		return mo.localReady(), true
	}
	ctx, cancel := context.WithTimeout(ctx, local.StateTimeout)
	defer cancel()
	if mo.local.Alone() || !mo.Ping(ctx, node) {
		return reply, false
	}
	err := mo.net.Invoke(ctx, node, wire.Ready, new(wire.Empty).Append(nil), &reply)
	return reply, err == nil
}

func (mo *Monitor) ServeReady(body []byte) ([]byte, error) {
	if err := new(wire.Empty).Decode(body); err != nil {
		return nil, err
	}
	reply := mo.localReady()
	return reply.Append(nil), nil
}

func (mo *Monitor) localReady() (reply wire.ReadyReply) {
	if mo.local.Config.Refusal != nil {
		reply.Refusal = mo.local.Config.Refusal()
	}
	reply.Unheard = mo.Unheard()
	return reply
}

// Unheard returns the active nodes that this one has not heard recently.
func (mo *Monitor) Unheard() (names []string) {
	nodes := mo.local.Directory().Nodes
	for i := range nodes {
		if n := &nodes[i]; n.Active() && !mo.tracker.IsAlive(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// checkReplicas returns those of the answering nodes whose voter of g is out of service, or lacks
// entries that another voter knew to be committed when the call began. The second replica in a
// cluster of two nodes counts as a voter. complete lists the nodes whose replica has those entries, and no vote.
func (mo *Monitor) checkReplicas(ctx context.Context, view *directory.View, g directory.GroupID, answering map[string]*Checkup) (late, complete []string) {
	if mo.groups.Group(g) == nil {
		return nil, nil // this node is starting, and its own checkup reports that
	}
	group, _ := view.Group(g)
	votes := func(r *directory.ReplicaInfo) bool {
		return r.State == directory.Voter || placement.AwaitsThirdNode(view, g)
	}
	var newest replica.Progress
	found := map[*directory.ReplicaInfo]replica.Progress{}
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if r.State == directory.Leaving && !votes(r) || !view.LogSurvives(r) || answering[r.Node] == nil {
			continue
		}
		if p, err := mo.router.ProgressOf(ctx, g, r); err == nil {
			found[r], newest.Term, newest.Commit = p, max(newest.Term, p.Term), max(newest.Commit, p.Commit)
		} else if votes(r) {
			late = append(late, r.Node)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for r, p := range found {
		behind := func() bool { return p.Term < newest.Term || p.Applied+MaxLag < newest.Commit }
		for votes(r) && behind() && wait.For(ctx, catchUpTimeout/10) == nil {
			p, _ = mo.router.ProgressOf(ctx, g, r) // an error counts as no progress
		}
		if behind() && votes(r) {
			late = append(late, r.Node)
		} else if !behind() && r.State == directory.Preparing && p.Applied > 0 {
			complete = append(complete, r.Node)
		}
	}
	return late, complete
}

package network

import (
	"context"
	"errors"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
)

// Checkup is the current health of a node and its replicas.
type Checkup struct {
	wire.ReadyReply     // empty for a node of an earlier release
	Behind          int // number of its voters that are out of service or have not caught up
}

// catchUpTimeout is how long a replica gets to apply the entries committed before a checkup.
// Under load even a healthy replica is always a little behind.
const catchUpTimeout = 500 * time.Millisecond

// Checkups polls every node and every voter.
func (mo *Monitor) Checkups(ctx context.Context) map[string]*Checkup {
	view := mo.local.Directory()
	all := askAll(view, func(node string) (*Checkup, bool) {
		reply, ok := mo.askReady(ctx, node)
		return &Checkup{ReadyReply: reply}, ok
	})
	var mu sync.Mutex
	var asked sync.WaitGroup
	for g := range view.Groups() {
		asked.Go(func() { // ends when its RPCs time out
			late := mo.lateVoters(ctx, view, g, all)
			mu.Lock()
			defer mu.Unlock()
			for _, node := range late {
				all[node].Behind++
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
	return reply, err == nil || errors.Is(err, cloakroom.ErrMalformed) // an earlier release lacks the call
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
	nodes := mo.local.Directory().Nodes
	for i := range nodes {
		if n := &nodes[i]; n.Active() && !mo.tracker.IsAlive(n) {
			reply.Unheard = append(reply.Unheard, n.Name)
		}
	}
	return reply
}

// lateVoters returns those of the answering nodes whose voter of g is out of service, or lacks
// entries that another voter knew to be committed when the call began. The second replica in a
// cluster of two nodes counts as a voter.
func (mo *Monitor) lateVoters(ctx context.Context, view *directory.View, g directory.GroupID, answering map[string]*Checkup) (late []string) {
	if mo.groups.Group(g) == nil {
		return nil // this node is starting, and its own checkup reports that
	}
	group, _ := view.Group(g)
	var newest replica.Progress
	found := map[*directory.ReplicaInfo]replica.Progress{}
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if r.State != directory.Voter && !placement.AwaitsThirdNode(view, g) || !view.LogSurvives(r) || answering[r.Node] == nil {
			continue
		}
		p, err := mo.router.ProgressOf(ctx, g, r)
		if err != nil {
			late = append(late, r.Node)
			continue
		}
		found[r], newest.Term, newest.Commit = p, max(newest.Term, p.Term), max(newest.Commit, p.Commit)
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for r, p := range found {
		for p.Term < newest.Term || p.Applied+MaxLag < newest.Commit {
			if wait.For(ctx, catchUpTimeout/10) != nil {
				late = append(late, r.Node)
				break
			}
			p, _ = mo.router.ProgressOf(ctx, g, r) // an error counts as no progress
		}
	}
	return late
}

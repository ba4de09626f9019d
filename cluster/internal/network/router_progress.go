package network

import (
	"context"
	"errors"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

// MaxLag is how many entries a replica may be behind when it gets its vote.
const MaxLag = 64

// ErrNoAnswer means that a replica does not answer.
var ErrNoAnswer = errors.New("the replica does not answer")

// Progress asks a node for the log position of its replica id. The only error is ErrNoAnswer.
func (rt *Router) Progress(ctx context.Context, g *groups.Group, node, id string) (replica.Progress, error) {
	ctx, cancel := context.WithTimeout(ctx, local.ProbeTimeout)
	defer cancel()
	var reply wire.ProgressReply
	req := wire.ProgressRequest{Group: uint32(g.ID), Replica: id}
	if err := rt.net.Invoke(ctx, node, wire.Progress, req.Append(nil), &reply); err != nil || reply.Code != wire.OK {
		return replica.Progress{}, ErrNoAnswer
	}
	return replica.Progress{Term: reply.Term, Last: reply.Last, Commit: reply.Commit, Applied: reply.Applied}, nil
}

// ProgressOf returns the log position of a local or remote replica.
func (rt *Router) ProgressOf(ctx context.Context, g directory.GroupID, r *directory.ReplicaInfo) (replica.Progress, error) {
	if r.Node != rt.local.Name {
		return rt.Progress(ctx, rt.groups.Group(g), r.Node, r.ID)
	}
	if m := rt.groups.Group(g).Member(); m != nil && m.Self.ID == r.ID && rt.groups.Group(g).Reliable(m) && rt.groups.DiskFault() == nil {
		return m.Replica.Progress(), nil
	}
	return replica.Progress{}, ErrNoAnswer
}

// ServeProgress returns the log position of a local replica to another node.
func (rt *Router) ServeProgress(body []byte) ([]byte, error) {
	var req wire.ProgressRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := rt.LocalProgress(&req)
	return reply.Append(nil), nil
}

// LocalProgress returns the log position of the local replica that req names.
func (rt *Router) LocalProgress(req *wire.ProgressRequest) wire.ProgressReply {
	reply := wire.ProgressReply{Code: wire.Unavailable}
	if g := rt.groups.Group(directory.GroupID(req.Group)); g != nil {
		if m := g.Member(); m != nil && m.Self.ID == req.Replica && g.Reliable(m) && rt.groups.DiskFault() == nil {
			p := m.Replica.Progress()
			reply = wire.ProgressReply{
				Code:    wire.OK,
				Term:    p.Term,
				Last:    p.Last,
				Commit:  p.Commit,
				Applied: p.Applied,
				Voter:   m.IsVoter(),
			}
			if rt.local.Leaving.Load() {
				reply.Code = wire.Unavailable // a stopping node must get no leadership and no vote
			}
		}
	}
	return reply
}

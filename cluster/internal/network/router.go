package network

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
)

// Router finds the node that can answer a request, and sends the request there.
type Router struct {
	local   *local.Node
	groups  *groups.Table
	tracker *Tracker
	net     *Network
	sources atomic.Pointer[sources] // nil until the first poll of the other nodes
}

// LeaderRequest is a request that only a group's leader can answer.
type LeaderRequest interface {
	// RunLocal runs the request on the local replica, which leads.
	RunLocal(ctx context.Context) error
	// RunRemote sends the request to node. hint is the node to ask instead, or "" if the reply
	// names none.
	RunRemote(ctx context.Context, node string) (hint string, err error)
}

// MaxRedirects limits how many hints are followed without a pause. Two nodes that each name the
// other as the leader must not keep a request spinning.
const MaxRedirects = 3

// SendToLeader runs req on the leader of g. After local.ErrNotLeader, which means that req had no effect, it
// looks for the leader again, until ctx ends. It never retries an unknown outcome.
func (rt *Router) SendToLeader(ctx context.Context, g *groups.Group, req LeaderRequest) error {
	hint, redirects := "", 0
	for try := 0; ; try++ {
		memberChanged, leaderChanged := g.Watch()
		node, err := "", local.ErrNotLeader
		if m, _ := g.Lead(); m != nil {
			err = req.RunLocal(ctx)
		} else if node = rt.GuessLeader(g, hint, try); node != "" {
			hint, err = req.RunRemote(ctx, node)
		}
		if !errors.Is(err, local.ErrNotLeader) {
			if err == nil && node != "" {
				g.SetLeaderHint(node)
			}
			return err
		}
		if rt.local.Alone() {
			return err // no other node could lead
		}
		if hint != "" && hint != node && redirects < MaxRedirects {
			redirects++
			continue
		}
		hint, redirects = "", 0
		if over := rt.local.Backoff(ctx, memberChanged, leaderChanged, try); over != nil {
			return fmt.Errorf("%w: %w", err, over)
		}
	}
}

// GuessLeader returns another node that may lead g, or "". It prefers hint. Otherwise it returns the KnownLeader if there is one
// and try is an even number. The remaining attempts go through the other replicas in turn.
func (rt *Router) GuessLeader(g *groups.Group, hint string, try int) string {
	if hint != "" && hint != rt.local.Name {
		return hint
	}
	if try%2 == 0 {
		if node := rt.KnownLeader(g); node != "" {
			return node
		}
	}
	info, _ := rt.local.Directory().Group(g.ID)
	n := len(info.Replicas)
	for i := range n {
		r := &info.Replicas[(try/2+i)%n]
		if r.Node != rt.local.Name && r.State != directory.Leaving {
			return r.Node
		}
	}
	return ""
}

// KnownLeader returns the leader's node according to the local replica, or else the last node known
// to lead. It returns "" if there is none other than this node.
func (rt *Router) KnownLeader(g *groups.Group) string {
	if id, known := g.Leader(); known {
		if _, r, ok := rt.local.Directory().Replica(id.ID); ok && r.Node != rt.local.Name {
			return r.Node
		}
	}
	if hint := g.LastLeader(); hint != rt.local.Name {
		return hint
	}
	return ""
}

// CurrentLeader returns the node that leads g, or "" without a fresh sign of a leader. Unlike KnownLeader, it may
// return this node.
func (rt *Router) CurrentLeader(g *groups.Group) string {
	if m := g.Member(); m != nil && m.InService() {
		// A read replica may know no leader only because the leader has not added it yet, or does not reach it.
		if node := rt.LeaderNode(g, m); node != "" || !rt.groups.IsReadReplica(g, m) {
			return node
		}
	}
	if rt.local.Ticks()-g.LeaderSeenAt.Load() <= 1 { // the other nodes are polled once a tick
		return g.LastLeader()
	}
	return ""
}

// NodeOf returns the node of a replica, or "" if it is unknown.
func (rt *Router) NodeOf(id string) string {
	if _, r, ok := rt.local.Directory().Replica(id); ok {
		return r.Node
	}
	if !rt.local.Alone() {
		for _, m := range rt.net.NewerVoters(rt.local.Directory()) {
			if m.ID == id {
				return m.Node
			}
		}
	}
	return ""
}

// LeaderNode returns the leader's node according to m, or "" if m knows no leader.
func (rt *Router) LeaderNode(g *groups.Group, m *groups.Member) string {
	if m.Replica.Leads() {
		return rt.local.Name
	}
	if id, known := g.Leader(); known && id.ID != m.Self.ID {
		return rt.NodeOf(id.ID)
	}
	return ""
}

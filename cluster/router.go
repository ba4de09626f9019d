package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"cloakroom/cluster/directory"
)

// router finds the node that can answer a request, and sends the request there.
type router struct {
	*groups
	net     *network
	sources atomic.Pointer[sources] // nil until the first poll of the other nodes
}

// leaderRequest is a request that only a group's leader can answer.
type leaderRequest interface {
	// runLocal runs the request on the local replica, which leads.
	runLocal(ctx context.Context) error
	// runRemote sends the request to node. hint is the node to ask instead, or "" if the reply
	// names none.
	runRemote(ctx context.Context, node string) (hint string, err error)
}

// maxRedirects limits how many hints are followed without a pause. Two nodes that each name the
// other as the leader must not keep a request spinning.
const maxRedirects = 3

// sendToLeader runs e on the leader of g. After errNotLeader, which means that e had no effect, it
// looks for the leader again, until ctx ends. It never retries an unknown outcome.
func (rt *router) sendToLeader(ctx context.Context, g *group, e leaderRequest) error {
	hint, redirects := "", 0
	for try := 0; ; try++ {
		memberChanged, leaderChanged := g.watch()
		node, err := "", errNotLeader
		if m, _ := g.lead(); m != nil {
			err = e.runLocal(ctx)
		} else if node = rt.guessLeader(g, hint, try); node != "" {
			hint, err = e.runRemote(ctx, node)
		}
		if !errors.Is(err, errNotLeader) {
			if err == nil && node != "" {
				g.setLeaderHint(node)
			}
			return err
		}
		if rt.alone() {
			return err // no other node could lead
		}
		if hint != "" && hint != node && redirects < maxRedirects {
			redirects++
			continue
		}
		hint, redirects = "", 0
		if over := rt.backoff(ctx, memberChanged, leaderChanged, try); over != nil {
			return fmt.Errorf("%w: %w", err, over)
		}
	}
}

// guessLeader returns another node that may lead g, or "". It prefers hint. Otherwise even tries
// return the knownLeader, and the remaining tries go through the other replicas in turn.
func (rt *router) guessLeader(g *group, hint string, try int) string {
	if hint != "" && hint != rt.cfg.Node {
		return hint
	}
	if try%2 == 0 {
		if node := rt.knownLeader(g); node != "" {
			return node
		}
	}
	info, _ := rt.Directory().Group(g.id)
	n := len(info.Replicas)
	for i := range n {
		r := &info.Replicas[(try/2+i)%n]
		if r.Node != rt.cfg.Node && r.State != directory.Leaving {
			return r.Node
		}
	}
	return ""
}

// knownLeader returns the leader's node according to the local replica, or else the last node known
// to lead. It returns "" if there is none other than this node.
func (rt *router) knownLeader(g *group) string {
	if id, known := g.leader(); known {
		if _, r, ok := rt.Directory().Replica(id.ID); ok && r.Node != rt.cfg.Node {
			return r.Node
		}
	}
	if hint := g.lastLeader.Load(); hint != nil && *hint != rt.cfg.Node {
		return *hint
	}
	return ""
}

// nodeOf returns the node of a replica, or "" if it is unknown.
func (rt *router) nodeOf(id string) string {
	if _, r, ok := rt.Directory().Replica(id); ok {
		return r.Node
	}
	if !rt.alone() {
		for _, m := range rt.net.newerVoters(rt.Directory()) {
			if m.ID == id {
				return m.Node
			}
		}
	}
	return ""
}

// leaderNode returns the leader's node according to m, or "" if m knows no leader.
func (rt *router) leaderNode(g *group, m *member) string {
	if m.replica.Leads() {
		return rt.cfg.Node
	}
	if id, known := g.leader(); known && id.ID != m.self.ID {
		return rt.nodeOf(id.ID)
	}
	return ""
}

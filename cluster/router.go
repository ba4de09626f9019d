package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"cloakroom/cluster/directory"
)

// router finds the node that a request must go to, and takes it there.
type router struct {
	*groups
	net     *network
	sources atomic.Pointer[sources] // nil until the other nodes were asked
}

// errand is work for the leader of a group: the same, done here or sent there.
type leaderRequest interface {
	// here does it with the local replica, which leads.
	runLocal(ctx context.Context) error
	// there has node do it. hint names the node to ask instead, "" if the
	// answer did not say.
	runRemote(ctx context.Context, node string) (hint string, err error)
}

// maxRedirects bounds how often a hint is followed without a pause: two nodes
// that each believe in the other must not keep a request spinning.
const maxRedirects = 3

// carry takes an errand to the leader of g. As long as nothing was done
// (errNotLeader) it looks for the leader again, until ctx ends. An unknown outcome
// is never tried again here.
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
			return err // nobody else could lead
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

// guessLeader guesses the node that leads g: what the last answer said, what the
// local replica knows, who led before, and every other replica in turn.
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

// knownLeader returns the node of the leader as the local replica knows it,
// or as it was heard of last; "" if neither, or if it would be this one.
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

// nodeOf returns the node on which a replica lives, "" if unknown.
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

// leaderNode returns the node that leads as m knows it, "" if it knows none.
func (rt *router) leaderNode(g *group, m *member) string {
	if m.replica.Leads() {
		return rt.cfg.Node
	}
	if id, known := g.leader(); known && id.ID != m.self.ID {
		return rt.nodeOf(id.ID)
	}
	return ""
}

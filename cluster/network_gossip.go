package cluster

import (
	"context"
	"net"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/gossip"
	"cloakroom/cluster/peer"
)

// Gossip gives only hints, and the cluster works without it. A node that answers its ping
// counts as heard. A silent node that others still hear gets more time before it is
// replaced (deadAfterTicks).

// newGossip creates n's gossip, and configures the port to pass gossip connections to it.
func (n *network) newGossip(conf *peer.Config) error {
	g, err := gossip.New(gossip.Config{
		Self: gossip.Member{Node: n.cfg.Node, Incarnation: n.life}, Cluster: [16]byte(n.cfg.ClusterID),
		Members: n.gossipMembers, Now: n.cfg.Clock.Now, Logger: n.cfg.Logger,
		Heard: n.tracker.recordGossip,
		Dial: func(ctx context.Context, node string) (net.Conn, error) {
			return n.DialGossip(ctx, node) // the port is opened after this
		},
	})
	if err != nil {
		return err
	}
	n.gossip = g
	conf.Gossip = func(conn net.Conn, from peer.Peer) {
		g.Serve(conn, gossip.Member{Node: from.Node, Incarnation: from.Incarnation})
	}
	return nil
}

// gossipMembers lists the registered incarnations of all nodes.
func (n *network) gossipMembers() []gossip.Member {
	nodes := n.Directory().Nodes
	members := make([]gossip.Member, 0, len(nodes))
	for i := range nodes {
		if nodes[i].Active() {
			members = append(members, gossip.Member{Node: nodes[i].Name, Incarnation: nodes[i].Incarnation})
		}
	}
	return members
}

// aliveByGossip reports whether, according to gossip, any node hears the registered incarnation
// of a node.
func (n *network) aliveByGossip(info *directory.NodeInfo) bool {
	return n.gossip != nil && n.gossip.Alive(gossip.Member{Node: info.Name, Incarnation: info.Incarnation})
}

// gossipGraceFactor multiplies the timeout for a silent node that others still hear, since this
// node may be the one that is cut off. The wait still ends, because the directory's leader must be
// able to reach every node.
const gossipGraceFactor = 3

// deadAfterTicks returns how many ticks a node may be silent before it counts as dead.
func (n *network) deadAfterTicks(info *directory.NodeInfo, limit int64) int64 {
	if n.aliveByGossip(info) {
		return gossipGraceFactor * limit
	}
	return limit
}

// runGossip takes part in the gossip until the cluster closes. A node that was removed announces
// that, so that the others stop probing it.
func (n *network) runGossip() {
	g := n.gossip
	defer g.Close()
	if err := g.Start(); err != nil {
		n.cfg.Logger.Warn("gossip did not start: this node detects failed nodes only by asking them directly", "error", err)
		return
	}
	left := false
	for {
		changed := n.views.changed.Wait()
		if info, _ := n.Directory().Node(n.cfg.Node); info.State == directory.Removed && !left {
			left = true
			if err := g.Leave(); err != nil {
				n.cfg.Logger.Debug("the others were not told that this node is gone", "error", err)
			}
		}
		g.Refresh()
		select {
		case <-changed:
		case <-n.ctx.Done():
			return
		}
	}
}

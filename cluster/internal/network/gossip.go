package network

import (
	"context"
	"net"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/gossip"
	"cloakroom/cluster/peer"
)

// Gossip gives only hints, and the cluster works without it. A node that answers its ping
// counts as heard. A silent node that others still hear gets more time before it is
// replaced (DeadAfterTicks).

// newGossip creates n's gossip, and configures the port to pass gossip connections to it.
func (n *Network) newGossip(conf *peer.Config) error {
	g, err := gossip.New(gossip.Config{
		Self:    gossip.Member{Node: n.local.Name, Incarnation: n.local.Incarnation},
		Cluster: [16]byte(n.local.Config.ClusterID),
		Members: n.gossipMembers,
		Now:     n.local.Config.Clock.Now,
		Logger:  n.local.Logger,
		Heard:   n.Tracker.RecordGossip,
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
func (n *Network) gossipMembers() []gossip.Member {
	nodes := n.local.Directory().Nodes
	members := make([]gossip.Member, 0, len(nodes))
	for i := range nodes {
		if nodes[i].Active() {
			members = append(members, gossip.Member{Node: nodes[i].Name, Incarnation: nodes[i].Incarnation})
		}
	}
	return members
}

// AliveByGossip reports whether, according to gossip, any node hears the registered incarnation
// of a node.
func (n *Network) AliveByGossip(info *directory.NodeInfo) bool {
	return n.gossip != nil && n.gossip.Alive(gossip.Member{Node: info.Name, Incarnation: info.Incarnation})
}

// GossipStats returns the counters of the gossip. They are zero if gossip is off.
func (n *Network) GossipStats() gossip.Stats {
	if n.gossip == nil {
		return gossip.Stats{}
	}
	return n.gossip.Stats()
}

// gossipGraceFactor multiplies the timeout for a silent node that others still hear, since this
// node may be the one that is cut off. The wait still ends, because the directory's leader must be
// able to reach every node.
const gossipGraceFactor = 3

// DeadAfterTicks returns how many ticks a node may be silent before it counts as dead.
func (n *Network) DeadAfterTicks(info *directory.NodeInfo, limit int64) int64 {
	if n.AliveByGossip(info) {
		return gossipGraceFactor * limit
	}
	return limit
}

// RunGossip takes part in the gossip until the cluster closes. A node that was removed announces
// that, so that the others stop probing it.
func (n *Network) RunGossip() {
	g := n.gossip
	defer g.Close()
	if err := g.Start(); err != nil {
		n.local.Logger.Warn("gossip did not start: this node detects failed nodes only by asking them directly", "error", err)
		return
	}
	left := false
	for {
		changed := n.local.Views.Changed()
		if info, _ := n.local.Directory().Node(n.local.Name); info.State == directory.Removed && !left {
			left = true
			if err := g.Leave(); err != nil {
				n.local.Logger.Debug("the others were not told that this node is gone", "error", err)
			}
		}
		g.Refresh()
		select {
		case <-changed:
		case <-n.local.Ctx.Done():
			return
		}
	}
}

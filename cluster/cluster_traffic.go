package cluster

import (
	"time"

	"cloakroom/cluster/wire"
)

// Traffic counts this node's exchanges with other nodes since it started. It is empty for a
// node without a network.
type Traffic struct {
	Connections int               // open at the cluster port
	Calls       map[string]uint64 // outgoing RPCs by method; propose and read are forwarded requests
	Refused     map[string]uint64 // handshakes refused here, by reason
	Clocks      []ClockStatus
	// LeaseFailures counts the failed requests for a read lease by this node's replicas.
	LeaseFailures uint64
	// ViewFailures counts this node's failed requests for a view lease.
	ViewFailures uint64
	// GossipAlive is the number of other nodes that are alive according to gossip.
	GossipAlive int
	// GossipDropped counts the gossip packets that could not be delivered.
	GossipDropped uint64
}

// ClockStatus is the last reading of another node's clock.
type ClockStatus struct {
	Node   string
	Ahead  time.Duration // relative to this node's clock
	Before time.Duration // age of the reading
}

// Traffic returns the counters.
func (c *Cluster) Traffic() Traffic {
	t := Traffic{Calls: map[string]uint64{}, Refused: map[string]uint64{}}
	if c.alone() {
		return t
	}
	stats := c.net.Stats()
	t.LeaseFailures, t.ViewFailures = c.readLeases.failed.Load(), c.viewLeases.failed.Load()
	t.Connections, t.Refused = stats.Connections, stats.Refused
	for m := wire.Join; m <= wire.Last; m++ {
		t.Calls[m.String()] = c.net.calls[m].Load()
	}
	if c.net.gossip != nil {
		spoken := c.net.gossip.Stats()
		t.GossipAlive, t.GossipDropped = spoken.Alive, spoken.Dropped
	}
	t.Clocks = c.Clocks()
	return t
}

// Clocks returns the last clock reading of every node that has ever answered.
func (c *Cluster) Clocks() (all []ClockStatus) {
	if c.alone() {
		return nil
	}
	for _, r := range c.rounds.Clocks() {
		all = append(all, ClockStatus{Node: r.Node, Ahead: r.Offset, Before: r.Age})
	}
	return all
}

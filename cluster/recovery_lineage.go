package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
)

// ErrSuperseded says that the cluster was recovered without this node.
var ErrSuperseded = fmt.Errorf("the cluster was recovered without this node. Its folder stays as it is, and may hold what the recovery lacks: %w", cloakroom.ErrDenied)

// Superseded reports whether this node has met one of a newer recovery.
func (c *Cluster) Superseded() bool { return c.superseded.Err() != nil }

// lineage is what this node says in handshakes.
func (n *network) lineage() (said peer.Lineage, known bool) {
	view := n.c.known()
	binary.BigEndian.PutUint32(said[:], view.Lineage.Serial)
	binary.BigEndian.PutUint64(said[4:], uint64(view.Lineage.At))
	copy(said[12:], view.Lineage.ID[:])
	return said, view.Epoch > 0
}

// supersede notes that a node has proven a newer recovery than this one's.
func (n *network) supersede(by string) {
	if !n.c.Superseded() {
		n.c.cfg.Logger.Error("another node went on from a newer recovery: this one stops answering, and keeps its folder", "node", by)
	}
	n.c.giveWay()
}

const (
	// heraldPause lies between two calls at the addresses of those that a recovery left behind.
	heraldPause = 5 * time.Second
	// heraldTime is how long after the recovery they are called: the addresses pass to others.
	heraldTime = 30 * 24 * time.Hour
)

// herald greets the nodes that a recovery took for gone, until the cluster closes. A majority
// that was only cut off learns from the handshake that it has to stop.
func (c *Cluster) herald() {
	for c.rest(c.ctx, nil, heraldPause) == nil {
		view := c.Directory()
		for _, address := range view.Lineage.Left {
			taken := slices.ContainsFunc(view.Nodes, func(n directory.NodeInfo) bool { return n.Seated() && n.Address == address })
			if !taken && c.cfg.Clock.Now().Sub(time.UnixMilli(view.Lineage.At)) < heraldTime {
				c.net.Herald(c.ctx, address)
			}
		}
	}
}

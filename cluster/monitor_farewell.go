package cluster

import (
	"context"
	"sync"
	"time"

	"cloakroom/cluster/wire"
)

// A node that shuts down cleanly sends a farewell, so that the others do not warn about a planned
// reboot. This changes only what operators are told. Placement and the hand-over of keys ignore it.

// rebootGrace is how long such a node is expected back.
const rebootGrace = 5 * time.Minute

// farewell records a node's last clean shutdown.
type farewell struct {
	life string
	tick int64
}

// sayFarewell tells the live nodes that this one is shutting down cleanly.
func (mo *monitor) sayFarewell() {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	var told sync.WaitGroup
	for _, n := range mo.Directory().Nodes {
		if n.Name != mo.cfg.Node && mo.tracker.Alive(n.Name) {
			told.Go(func() { // ends with ctx
				mo.net.invoke(ctx, n.Name, wire.Shutdown, new(wire.Empty).Append(nil), new(wire.Empty)) //nolint:errcheck // that node then only warns sooner
			})
		}
	}
	told.Wait()
}

func (mo *monitor) serveFarewell(from Peer, body []byte) ([]byte, error) {
	if err := new(wire.Empty).Decode(body); err != nil {
		return nil, err
	}
	mo.farewells.Store(from.Node, farewell{from.Incarnation, mo.tickCount.Load()})
	mo.cfg.Logger.Info("a node stops in order", "node", from.Node)
	return new(wire.Empty).Append(nil), nil
}

// ExpectedBack reports whether a node shut down cleanly a short while ago. That ends after
// half the handover window at the latest: a warning must come while the node can still get
// the keys without a custodian.
func (mo *monitor) ExpectedBack(node string) bool {
	view := mo.Directory()
	info, _ := view.Node(node)
	stored, _ := mo.farewells.Load(node)
	last, said := stored.(farewell)
	return said && last.life == info.LastIncarnation() &&
		time.Duration(mo.tickCount.Load()-last.tick)*tickInterval < min(rebootGrace, view.Settings.Handover()/2)
}

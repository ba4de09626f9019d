package network

import (
	"context"
	"sync"
	"time"

	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/wire"
)

// A node that shuts down cleanly sends a notice, so that the others do not warn about a planned
// reboot. This changes only what operators are told. Placement and the hand-over of keys ignore it.

// rebootGrace is how long after its shutdown notice a node is expected back.
const rebootGrace = 5 * time.Minute

// shutdownNotice records a node's last clean shutdown.
type shutdownNotice struct {
	incarnation string
	tick        int64
}

// AnnounceShutdown tells the live nodes that this one is shutting down cleanly.
func (mo *Monitor) AnnounceShutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), local.ProbeTimeout)
	defer cancel()
	var told sync.WaitGroup
	for _, n := range mo.local.Directory().Nodes {
		if n.Name != mo.local.Name && mo.tracker.Alive(n.Name) {
			told.Go(func() { // ends with ctx
				mo.net.Invoke(ctx, n.Name, wire.Shutdown, new(wire.Empty).Append(nil), new(wire.Empty)) // if lost, that node warns sooner
			})
		}
	}
	told.Wait()
}

func (mo *Monitor) ServeShutdown(from peer.Peer, body []byte) ([]byte, error) {
	if err := new(wire.Empty).Decode(body); err != nil {
		return nil, err
	}
	mo.shutdowns.Store(from.Node, shutdownNotice{from.Incarnation, mo.local.Ticks()})
	mo.local.Logger.Info("a node stops in order", "node", from.Node)
	return new(wire.Empty).Append(nil), nil
}

// ExpectedBack reports whether a node sent a shutdown notice within rebootGrace, and within half
// the handover window.
func (mo *Monitor) ExpectedBack(node string) bool {
	view := mo.local.Directory()
	info, _ := view.Node(node)
	stored, _ := mo.shutdowns.Load(node)
	last, said := stored.(shutdownNotice)
	return said && last.incarnation == info.LastIncarnation() &&
		time.Duration(mo.local.Ticks()-last.tick)*local.TickInterval < min(rebootGrace, view.Settings.Handover()/2)
}

package node

import (
	"context"
	"errors"
	"time"
)

// Gone is closed when a node that was up finds that the cluster has removed it.
// It answers nobody any more, and only Close helps.
func (n *Node) Gone() <-chan struct{} { return n.gone }

// WhyGone says why, once it is.
func (n *Node) WhyGone() error {
	if n.cluster.Superseded() {
		return ErrSuperseded
	}
	return errors.New("this node was removed from the cluster")
}

// watchMembership ends the service of a node that is removed from its cluster,
// immediately when it hears of it: its replicas are no part of any group any more,
// so whatever it answered would soon be old.
func (n *Node) watchMembership(ctx context.Context) {
	look := time.NewTicker(time.Second)
	defer look.Stop()
	for !n.cluster.Removed() {
		select {
		case <-n.cluster.News():
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
	n.ready.Store(false)
	n.stage.Set(Removed)
	n.cfg.Logger.Error("this node was removed from the cluster, and ends", "node", n.cfg.Name)
	if n.server != nil {
		n.server.Farewell()
	}
	close(n.gone)
}

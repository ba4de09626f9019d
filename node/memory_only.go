package node

import (
	"context"
	"time"

	"cloakroom/cluster/directory"
)

// noteMemoryOnly records Config.MemoryOnly in the directory as soon as the cluster's level allows, so that nodes
// without the flag answer erasures as this one does.
func (n *Node) noteMemoryOnly(ctx context.Context) {
	for {
		changed := n.cluster.ViewChanged()
		view := n.cluster.Directory()
		if view.MemoryOnly || view.Settings.RecoveryMode != "none" {
			return
		}
		var retry <-chan time.Time
		if view.Features().MemoryOnlyMark() {
			cmd := &directory.Command{NoteMemoryOnly: &directory.NoteMemoryOnly{}}
			if err := n.cluster.Order(ctx, cmd); err == nil {
				return
			}
			retry = time.After(time.Second)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

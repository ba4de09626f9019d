package node

import (
	"context"
	"time"

	"cloakroom/cluster/directory"
)

// noteMemoryOnly records Config.MemoryOnly in the directory, so that nodes without the flag
// answer erasures as this one does.
func (n *Node) noteMemoryOnly(ctx context.Context) {
	for {
		view := n.cluster.Directory()
		if view.MemoryOnly || view.Settings.RecoveryMode != "none" {
			return
		}
		cmd := &directory.Command{NoteMemoryOnly: &directory.NoteMemoryOnly{}}
		if err := n.cluster.Order(ctx, cmd); err == nil {
			return
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return
		}
	}
}

package node

import (
	"context"

	"cloakroom/cluster/directory"
)

// checkAge calls Config.CheckAge if the folder is that of a cluster's only node. Members of larger clusters compare
// their folders with each other. If custodians have ordered a recovery, it leaves the error to [Node.requireRecovery].
func (n *Node) checkAge(view *directory.View, index uint64) error {
	if n.cfg.CheckAge == nil || n.restoring != nil || !n.isOnlyMemberOf(view) {
		return nil
	}
	err := n.cfg.CheckAge(n.ctx, StoredDirectory{Fingerprint: n.ClusterFingerprint(), View: view, Index: index})
	if err != nil && n.recoverer.RecoveryOrdered() {
		n.oldFolder = err
		return nil
	}
	return err
}

// requireRecovery lets a node with an old folder become ready only once custodians have confirmed a recovery. A mere
// order is not enough, because it may find nothing to recover.
func (n *Node) requireRecovery(ctx context.Context) error {
	if n.oldFolder == nil || n.recoverer.AwaitConfirmed(ctx) {
		return nil
	}
	return n.oldFolder
}

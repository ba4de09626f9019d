package node

import (
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// noteBackupDirectory implements cluster.Restore.Read.
func (n *Node) noteBackupDirectory(view *directory.View) {
	history := view.Restores()
	n.backupRestores.Store(&history)
}

// EarlierRestore says whether the backup of this cluster's restore is of a restored cluster. It returns nil if not, or if this
// node cannot know. The directory in the backup is the best source, because older releases leave the time out of the manifest.
func (n *Node) EarlierRestore() *sysapi.EarlierRestore {
	if history := n.backupRestores.Load(); history != nil {
		return describeRestores(*history)
	}
	if n.restoring != nil {
		return describeRestores(n.restoring.EarlierRestores())
	}
	if n.stage.Unsealed() == nil {
		return describeRestores(n.cluster.Directory().EarlierRestores())
	}
	return nil
}

// describeRestores converts a history for custodians. It returns nil for an empty one.
func describeRestores(history directory.RestoreHistory) *sysapi.EarlierRestore {
	if history == (directory.RestoreHistory{}) {
		return nil
	}
	earlier := &sysapi.EarlierRestore{Incomplete: history.Incomplete}
	if history.Known != 0 {
		earlier.UnknownSince = time.UnixMilli(history.Known).UTC()
	}
	return earlier
}

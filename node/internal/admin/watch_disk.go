package admin

import (
	"context"
	"log/slog"
	"time"

	"cloakroom/cluster/wal"
)

// diskInterval is how often a node checks its free disk space.
const diskInterval = 5 * time.Second

// WatchDisk logs when this node's disk fails or becomes nearly full, and when that is over, until ctx ends.
func (m *Monitor) WatchDisk(ctx context.Context) {
	ticker := time.NewTicker(diskInterval)
	defer ticker.Stop()
	for low, failed := false, false; ; {
		fault := m.cfg.Cluster.DiskFault()
		if fault != nil && !failed {
			m.cfg.Logger.Error("the folder of this node was deleted, or its disk has failed or is frozen. Keep the node running, because its memory may hold the last copy: 'cloakroom health' says what to do", "error", fault)
		} else if fault == nil && failed {
			m.cfg.Logger.Info("the disk of this node works again")
		}
		failed = fault != nil
		if free, err := m.cfg.Folder.FS().Free(m.cfg.Folder.Dir()); err == nil {
			low = logDiskSpace(m.cfg.Logger, m.cfg.Folder.Dir(), free, low)
			m.checkHistory(ctx, free)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// logDiskSpace reports whether a disk with that much free space is nearly full, and logs if that differs
// from before.
func logDiskSpace(log *slog.Logger, folder string, free uint64, before bool) (low bool) {
	switch low = free < wal.DefaultFloor; {
	case low && !before:
		log.Error("the disk of this node is nearly full: make room. Other nodes take over as leaders, and this one stalls when the disk is full",
			"folder", folder, "free_mib", free>>20, "wanted_mib", uint64(wal.DefaultFloor)>>20)
	case before && !low:
		log.Info("the disk of this node has room again", "folder", folder, "free_mib", free>>20)
	}
	return low
}

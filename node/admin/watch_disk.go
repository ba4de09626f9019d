package admin

import (
	"context"
	"log/slog"
	"time"

	"cloakroom/cluster/wal"
)

// diskInterval is how often a node checks its free disk space.
const diskInterval = 5 * time.Second

// WatchDisk logs when this node's disk becomes nearly full, and when it has space again, until ctx ends.
func (m *Monitor) WatchDisk(ctx context.Context) {
	ticker := time.NewTicker(diskInterval)
	defer ticker.Stop()
	for low := false; ; {
		if free, err := m.cfg.Folder.FS().Free(m.cfg.Folder.Dir()); err == nil {
			low = logDiskSpace(m.cfg.Logger, m.cfg.Folder.Dir(), free, low)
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

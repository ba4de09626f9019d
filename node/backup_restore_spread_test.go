package node_test

import (
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// Most of these shards are empty, and the custodians must admit each node while no node is ready.
func TestARestoreOntoTwoNodesFinishesOnceCustodiansAdmitTheSecond(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", shards: 3, custodians: true})
		cfg := restoreConfig(filepath.Join(t.TempDir(), "new1"), takeBackup(t, l.node, sysapi.BackupOrder{}))
		cfg.Nodes = 2
		_, err := node.PrepareRestore(cfg)
		l.must(err)
		r := emptyCluster(t, cfg.Name)
		r.made, r.configs[cfg.Name] = l.made, folderConfig(t, cfg.Name, cfg.Folder)
		r.startSealed()
		r.accept()
		second := r.join("new2")
		r.followStall("loaded 1 of 3 shards", ", and likewise for the other new nodes", func() { r.admit(second) })
		r.waitAllReady()
		if view := r.node.DirectoryView(); view.Restoring() || view.AwaitsAcceptance() {
			t.Error("the restore is not over, or needs the shares again")
		}
	})
}

// A small limit has a reserve of one half, which the estimate must leave free as the node does.
func TestARestoreIsRefusedIfTheNodesHaveNoRoomForTheirMemoryReserve(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", shards: 3})
		saved := takeBackup(t, l.node, sysapi.BackupOrder{})
		prepare := func(limit int64) (*node.PreparedRestore, error) {
			cfg := restoreConfig(filepath.Join(t.TempDir(), "new1"), saved)
			cfg.Nodes, cfg.Replication, cfg.Limit = 2, 3, limit
			return node.PrepareRestore(cfg)
		}
		made, err := prepare(1 << 30)
		l.must(err)
		snapshots := (made.Memory - 4<<20) * 2 / 3
		if _, err := prepare(snapshots * 3 / 2); err == nil || !strings.Contains(err.Error(), "too little with --nodes 2") {
			t.Errorf("two nodes without room for the reserve are not refused: %v", err)
		}
	})
}

package node

import (
	"errors"
	"fmt"

	"cloakroom/cluster/placement"
	"cloakroom/internal/backup"
	"cloakroom/node/internal/backups"
)

// nodesFor returns how many nodes hold the shards of a, if those take so many bytes of record memory, or 0 if no number does.
func (cfg *RestoreConfig) nodesFor(a *backup.Archive, bytes int64) int {
	if bytes <= cfg.Limit && cfg.Nodes <= 1 { // a restore on one node may fill the reserve
		return 1
	}
	usable := cfg.Limit - placement.Reserve(cfg.Limit, a.Shards)
	return placement.NodesFor(a.Shards, max(cfg.Replication, 1), int(usable/(bytes/int64(a.Shards)+1)))
}

// checkNodes refuses a number of nodes that is certainly too small. Records take at least as much memory as their snapshots.
func (cfg *RestoreConfig) checkNodes(set *backups.Set) error {
	a := set.People
	if least := cfg.nodesFor(a, a.PeopleBytes()); cfg.Nodes == 0 || cfg.Limit == 0 || least > 0 && least <= cfg.Nodes {
		return nil
	}
	limit := placement.LimitFor(a.Shards, max(cfg.Replication, 1), cfg.Nodes, a.Memory()/int64(a.Shards))
	text := fmt.Sprintf("%d MiB of record memory is too little with --nodes %d: each node needs a memory.limit of up to %d MiB",
		cfg.Limit>>20, cfg.Nodes, limit>>20+1)
	if nodes := cfg.nodesFor(a, a.Memory()); nodes > 0 {
		text += fmt.Sprintf(", or it takes %d to %d such nodes", cfg.nodesFor(a, a.PeopleBytes()), nodes)
	}
	return errors.New(text)
}

// spreadRestore implements cluster.Restore.Spread. Operators can call this node from then on, and let other nodes join.
func (n *Node) spreadRestore() error {
	if err := n.recordRestore(); err != nil {
		return err
	}
	return n.folder.SpreadRestore()
}

package node

import (
	"errors"
	"fmt"

	"cloakroom/cluster/placement"
	"cloakroom/internal/backup"
	"cloakroom/node/internal/backups"
)

// usable returns the part of a node's record memory that shards may fill. Deposits leave a tenth free.
func usable(limit int64) int64 { return limit - limit/10 }

// nodesFor returns how many nodes hold the shards of a, if those take so many bytes of record memory, or 0 if no number does.
func (cfg *RestoreConfig) nodesFor(a *backup.Archive, bytes int64) int {
	if bytes <= cfg.Limit {
		return 1
	}
	return placement.NodesFor(a.Shards, max(cfg.Replication, 1), int(usable(cfg.Limit)/(bytes/int64(a.Shards)+1)))
}

// checkNodes refuses a number of nodes that is certainly too small. Records take at least as much memory as their snapshots.
func (cfg *RestoreConfig) checkNodes(set *backups.Set) error {
	a := set.People
	if least := cfg.nodesFor(a, a.PeopleBytes()); cfg.Nodes == 0 || cfg.Limit == 0 || least > 0 && least <= cfg.Nodes {
		return nil
	}
	perNode := (a.Shards*min(max(cfg.Replication, 1), cfg.Nodes) + cfg.Nodes - 1) / cfg.Nodes
	text := fmt.Sprintf("the people do not fit into %d times %d MiB of record memory: each node needs a memory.limit of up to %d MiB",
		cfg.Nodes, cfg.Limit>>20, a.Memory()/int64(a.Shards)*int64(perNode)*10/9>>20+1)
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

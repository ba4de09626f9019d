package node

import (
	"cmp"

	"cloakroom"
)

// The open files, sockets included, that a node keeps from its callers.
const (
	filesOfNode    = 64 // listeners, the audit log and its searches, backups, and child processes
	filesPerGroup  = 8  // a log, a snapshot, and two connections to each follower
	filesPerMember = 6  // calls, gossip, and the directory's connections
	filesPerReader = 2  // for each member that may have read replicas: two connections from a shard's leader

	minPortFiles = 16
	maxPortFiles = 256
)

// openFiles is how many files a node may have open. Its methods divide them, so that connections leave the node enough
// to write its logs and to reach its peers.
type openFiles int

// forPort returns the limit on the connections of the operator port, and on those of non-members at the cluster port.
func (f openFiles) forPort() int { return min(max(int(f)/8, minPortFiles), maxPortFiles) }

// forCallers returns how many connections the API and the browser listener may have together. They always get a few,
// because a node seldom needs its whole reserve.
func (f openFiles) forCallers(shards, members, readers int) int {
	reserve := filesOfNode + (1+shards)*filesPerGroup + members*filesPerMember + readers*filesPerReader + 2*f.forPort()
	return max(int(f)-reserve, minPortFiles)
}

// filesForListener returns how many connections the API may have, and the browser listener likewise.
func (n *Node) filesForListener() int {
	shards := cmp.Or(n.cfg.Shards, cloakroom.MaxShards) // until the node can read the directory
	members := replication
	readers := 0
	if n.unsealed.Load() != nil {
		view := n.cluster.Directory()
		shards = cmp.Or(len(view.Shards), shards)
		members = max(len(view.Nodes), members)
		if view.Settings.ReadReplicas {
			readers = members
		}
	}
	files := n.openFiles.forCallers(shards, members, readers)
	if n.browser.Load() != nil {
		return files / 2
	}
	return files
}

package cluster

import (
	"context"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
)

// SetAsideDir returns the folder in which this node has set logs of shards aside, or "" if it has none. Such logs may
// hold writes that a shard has lost. RECOVERY.md says when they go.
func (c *Cluster) SetAsideDir() string { return c.replicas.SetAsideDir() }

// KeptLogs asks a member for the folder in which it keeps logs that no replica uses, and that a stopped shard or one
// with a loss may need. It returns "" if there are none.
func (c *Cluster) KeptLogs(ctx context.Context, node string) (dir string, err error) {
	ctx, cancel := context.WithTimeout(ctx, local.StateTimeout)
	defer cancel()
	return c.replicas.KeptLogs(ctx, node)
}

// CheckNoKeptLogs returns [cloakroom.ErrConflict] if a member says that it has [Cluster.KeptLogs].
func (c *Cluster) CheckNoKeptLogs(ctx context.Context, node string) error {
	if info, _ := c.Directory().Node(node); !info.Active() {
		return nil
	}
	dir, _ := c.KeptLogs(ctx, node) // the directory still counts the files of a node that does not answer
	return keptLogsError(node, dir)
}

func keptLogsError(node, dir string) error {
	if dir == "" {
		return nil
	}
	return cloakroom.Because(cloakroom.ErrConflict, fmt.Sprintf(
		"%s keeps old logs in %s until no shard is stopped or has a loss: `cloakroom health` says what to do", node, dir))
}

// checkOldLogsGone returns an error if node is a member that has, or may have, logs from before its removal. It may
// have joined again with the very disk that the directory takes for an earlier one.
func (c *Cluster) checkOldLogsGone(ctx context.Context, node string) error {
	info, _ := c.Directory().Node(node)
	if !info.Joined() {
		return nil
	}
	dir, err := c.KeptLogs(ctx, node)
	if err != nil && len(c.earlierLogsOf(node)) > 0 {
		return cloakroom.Because(cloakroom.ErrUnavailable,
			node+" does not answer, and may keep old logs on the disk that it uses now: start it first")
	}
	return keptLogsError(node, dir)
}

// MayKeepLogs reports whether the directory counts a log of node that a shard with a loss has not used. It is for a
// node that cannot be asked for its [Cluster.KeptLogs].
func (c *Cluster) MayKeepLogs(node string) bool {
	return slices.ContainsFunc(c.earlierLogsOf(node), func(s *directory.ShardInfo) bool { return s.Loss != nil })
}

// earlierLogsOf returns the shards of which the directory counts an earlier generation on a disk that node may still
// use. No node can join with a disk from before a recovery of the directory.
func (c *Cluster) earlierLogsOf(node string) (shards []*directory.ShardInfo) {
	dirState := c.groups.DirState()
	holdings := dirState.Holdings()
	view := dirState.Load()
	for _, h := range holdings {
		s := &view.Shards[h.Shard]
		leftBehind := h.Orphan && h.At < view.Lineage.At
		if h.Node == node && h.OnDisk && h.Generation != s.Generation && !leftBehind {
			shards = append(shards, s)
		}
	}
	return shards
}

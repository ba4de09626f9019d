package replicas

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/wal"
)

// ProposeFunc applies commands to a shard.
type ProposeFunc func(context.Context, cloakroom.ShardID, []command.Command) ([]command.Result, cloakroom.Index, error)

// firstRewriteDelay is the longest time from a start to the first rewrite of the node's files.
// The node does not know how old they are.
const firstRewriteDelay = 10 * time.Minute

// RunCleanup removes erased values from the disk until the cluster closes. It rewrites the files
// of every shard replica twice within recovery.forget, and removes the folders that no replica
// needs. It counts ticks, because clocks can be set.
func (rs *Manager) RunCleanup() {
	var last int64
	var reached [cloakroom.MaxShards]uint64
	var cleanedEpoch uint64 // the last epoch at which no unlisted log was left
	for warned := false; rs.local.AwaitTick(); {
		view, shards, now := rs.local.Directory(), rs.groups.Shards.Load(), rs.local.Ticks()
		if shards == nil || rs.local.Superseded() {
			continue
		}
		if now%NoopTicks == 0 {
			rs.proposeNoops(*shards, reached[:])
		}
		every := view.Settings.Forget() / 2
		if last == 0 {
			every = min(every, firstRewriteDelay)
		}
		var err error
		if now-last >= int64(every/local.TickInterval) {
			last, cleanedEpoch, err = now, 0, rs.rewriteFiles(*shards)
		}
		if cleanedEpoch != view.Epoch {
			done, failed := rs.cleanUnlistedLogs()
			if err = errors.Join(err, failed); done {
				cleanedEpoch = view.Epoch
			}
		}
		if err != nil && !warned {
			rs.local.Logger.Warn("old files cannot be removed; trying again", "error", err)
		}
		warned = err != nil
	}
}

// NoopTicks is slightly longer than the interval between two entries of an idle shard.
const NoopTicks = int64(local.IdleTimeInterval/local.TickInterval) + 5

// proposeNoops proposes an entry without effect to each shard that this node leads and that has applied nothing since the last
// call; reached holds the applied indexes. A replica can drop its log only after a later entry. The commands that advance a
// shard's time usually provide one, but they stop while clocks are set back or disagree.
func (rs *Manager) proposeNoops(shards []*groups.Shard, reached []uint64) {
	for i, s := range shards {
		m, _ := s.Lead()
		if m == nil || m.Store == nil {
			continue
		}
		before := reached[i]
		reached[i] = m.Replica.AppliedIndex()
		if reached[i] == before {
			ctx, cancel := context.WithTimeout(rs.local.Ctx, local.StepTimeout)
			rs.propose(ctx, s.ShardID, []command.Command{{Kind: command.Time, Value: 1}}) // on error, the next call retries
			cancel()
		}
	}
}

// rewriteFiles asks each shard replica to take a snapshot and drop its log. It also removes the
// directory logs that were set aside.
func (rs *Manager) rewriteFiles(shards []*groups.Shard) error {
	for _, s := range shards {
		if m := s.Member(); m != nil && m.Store != nil {
			m.Replica.Forget()
		}
	}
	return removeOldDirectoryLogs(rs.local.Config.Disk, rs.groups)
}

// removeOldDirectoryLogs removes the directory logs that were set aside, unless the directory has no leader: a recovery
// may need them.
func removeOldDirectoryLogs(d *local.Disk, table *groups.Table) error {
	if _, led := table.Dir.Leader(); !led {
		return nil
	}
	entries, err := wal.Folders(d.FS, d.Dir)
	for _, entry := range entries {
		if strings.Contains(entry.Name(), wal.AsideMark) {
			err = errors.Join(err, wal.Remove(d.FS, filepath.Join(d.Dir, entry.Name())))
		}
	}
	return err
}

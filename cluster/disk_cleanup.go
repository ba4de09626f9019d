package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
)

// diskManager removes old files from this node's disk, and reports the disk's contents to the directory.
type diskManager struct {
	*groups
	tracker   *tracker
	net       *network
	monitor   *monitor
	dirClient *dirClient
	writer    *writer
}

// firstRewriteDelay is the longest time from a start to the first rewrite of the node's files.
// The node does not know how old they are.
const firstRewriteDelay = 10 * time.Minute

// cleanupLoop removes erased values from the disk until the cluster closes. It rewrites the files
// of every shard replica twice within recovery.forget, and removes the folders that no replica
// needs. It counts ticks, because clocks can be set.
func (dm *diskManager) cleanupLoop() {
	var last int64
	var reached [cloakroom.MaxShards]uint64
	var cleanedEpoch uint64 // the last epoch at which no unlisted log was left
	for warned := false; dm.awaitTick(); {
		view, shards, now := dm.Directory(), dm.shards.Load(), dm.tickCount.Load()
		if shards == nil || view.Settings.Level == 0 || dm.Superseded() {
			continue
		}
		if now%noopTicks == 0 {
			dm.proposeNoops(*shards, reached[:])
		}
		every := view.Settings.Forget() / 2
		if last == 0 {
			every = min(every, firstRewriteDelay)
		}
		var err error
		if now-last >= int64(every/tickInterval) {
			last, cleanedEpoch, err = now, 0, dm.rewriteFiles(*shards)
		}
		if cleanedEpoch != view.Epoch {
			done, failed := dm.removeUnlistedLogs()
			if err = errors.Join(err, failed); done {
				cleanedEpoch = view.Epoch
			}
		}
		if err != nil && !warned {
			dm.cfg.Logger.Warn("old files cannot be removed; trying again", "error", err)
		}
		warned = err != nil
	}
}

// noopTicks is slightly longer than the interval between two entries of an idle shard.
const noopTicks = int64(idleTimeInterval/tickInterval) + 5

// proposeNoops proposes an entry without effect to each shard that this node leads and whose
// applied index is still the one in reached, which it updates. A replica can drop its log only
// after a later entry, and shard time adds no entries while clocks are set back or disagree.
func (dm *diskManager) proposeNoops(shards []*shard, reached []uint64) {
	for i, s := range shards {
		m, _ := s.lead()
		if m == nil || m.store == nil {
			continue
		}
		before := reached[i]
		if reached[i] = m.replica.AppliedIndex(); reached[i] == before {
			ctx, cancel := context.WithTimeout(dm.ctx, stepTimeout)
			dm.writer.Propose(ctx, s.shard, []command.Command{{Kind: command.Time, Value: 1}}) //nolint:errcheck // the next check tries again
			cancel()
		}
	}
}

// rewriteFiles asks each shard replica to take a snapshot and drop its log. It also removes the
// directory logs that were set aside, unless the directory has no leader: a recovery may need them.
func (dm *diskManager) rewriteFiles(shards []*shard) error {
	for _, s := range shards {
		if m := s.member.Load(); m != nil {
			m.replica.Forget()
		}
	}
	if _, led := dm.dir.leader(); !led {
		return nil
	}
	d := dm.cfg.Disk
	entries, err := wal.Folders(d.FS, d.Dir)
	for _, entry := range entries {
		if strings.Contains(entry.Name(), wal.AsideMark) {
			err = errors.Join(err, wal.Remove(d.FS, filepath.Join(d.Dir, entry.Name())))
		}
	}
	return err
}

// removeUnlistedLogs removes the logs of replicas that the directory no longer lists, and reports
// whether none is left. That is safe because a replica is registered before its folder is created.
// The logs of a shard without a state or a majority stay, since they may be its last copy.
func (dm *diskManager) removeUnlistedLogs() (done bool, err error) {
	d := dm.cfg.Disk
	names, err := d.shardLogs()
	if err != nil {
		return false, err
	}
	view := dm.Directory() // read after the names, so it lists every new folder among them
	done = true
	for _, name := range names {
		if _, r, ok := view.Replica(name); ok && r.Node == dm.cfg.Node {
			continue
		}
		dir := filepath.Join(d.Shards, name)
		id, unknown := wal.ReadIdentity(d.FS, dir)
		if slices.ContainsFunc(view.Shards, func(s directory.ShardInfo) bool {
			return (unknown != nil || id.Group == directory.ShardGroup(s.ID).String()) && dm.needsCopy(&s, name)
		}) {
			done = false
			continue
		}
		if err := wal.Remove(d.FS, dir); err != nil {
			return false, fmt.Errorf("log of a replica that is gone: %w", err)
		}
	}
	return done, nil
}

// needsCopy reports whether the folder of an unlisted replica must be kept for now.
func (dm *diskManager) needsCopy(s *directory.ShardInfo, replica string) bool {
	g := dm.group(directory.ShardGroup(s.ID))
	m := g.member.Load()
	status, _ := dm.monitor.groupStatus(g, nil)
	return s.Seed != nil || !status.Majority || m != nil && m.self.ID == replica
}

// cleanupPending reports whether a live node has yet to remove the files of a replica that left.
func (dm *diskManager) cleanupPending(node string) bool {
	m := dm.dir.member.Load()
	if m == nil || !dm.tracker.Alive(node) {
		return false
	}
	for id, h := range m.dirState.Holdings() {
		if _, _, listed := m.dirState.Load().Replica(id); !listed && h.Node == node && !h.Orphan {
			return true
		}
	}
	return false
}

// Keepers returns how many nodes have yet to report that none of their files holds an
// erased subject.
func (dm *diskManager) Keepers(shard cloakroom.ShardID, subject cloakroom.Token) (int, error) {
	m := dm.dir.member.Load()
	if m == nil {
		return 0, cloakroom.ErrStarting
	}
	e, ok := m.dirState.Erased(shard, subject)
	if !ok {
		return 0, cloakroom.Because(cloakroom.ErrUnavailable, "the ledger does not hold this erasure yet: if that lasts, repeat the DELETE")
	}
	return len(m.dirState.Keepers(&e)), nil
}

// ErasedWithLinks reports whether the ledger has a subject's erasure from level 1 or later,
// whose marks name all pseudonyms of the person.
func (dm *diskManager) ErasedWithLinks(shard cloakroom.ShardID, subject cloakroom.Token) bool {
	m := dm.dir.member.Load()
	if m == nil {
		return false
	}
	e, _ := m.dirState.Erased(shard, subject)
	return e.Version != cloakroom.Version{}
}

// Unwiped returns the removed nodes whose disks may still hold files of shards, in order.
func (dm *diskManager) Unwiped() (nodes []string) {
	m := dm.dir.member.Load()
	if m == nil {
		return nil
	}
	for _, h := range m.dirState.Holdings() {
		if h.OnDisk && h.Orphan {
			nodes = append(nodes, h.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Wiped records an operator's statement that the disk of a removed node has been wiped.
func (dm *diskManager) Wiped(ctx context.Context, node string) error {
	if _, ok := dm.Directory().Node(node); !ok && !slices.Contains(dm.Unwiped(), node) {
		return cloakroom.ErrNoNode
	}
	return dm.dirClient.orderIfMajority(ctx, "note that "+node+" is wiped", &directory.Command{NoteWiped: &directory.NoteWiped{Node: node}})
}

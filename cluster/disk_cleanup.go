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

// janitor removes old files from this node's disk, and tells the directory what the disk holds.
type diskManager struct {
	*groups
	tracker   *tracker
	net       *network
	monitor   *monitor
	dirClient *dirClient
	writer    *writer
}

// firstRewriteDelay is how soon after its start a node rids its files of what was erased: it does
// not know how old they are.
const firstRewriteDelay = 10 * time.Minute

// cleanupLoop has every replica of a shard renew its files twice within recovery.forget,
// and removes the folders that no replica needs, until the cluster closes. It counts ticks,
// since clocks get set.
func (dm *diskManager) cleanupLoop() {
	var last int64
	var reached [cloakroom.MaxShards]uint64
	var cleanedEpoch uint64 // epoch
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

// noopTicks is a little more than an idle shard takes from one entry to the next.
const noopTicks = int64(idleTimeInterval/tickInterval) + 5

// stir gives each shard that is led here an entry without effect, if it has had none since
// it reached that index. A replica forgets only behind a later entry, and shard time gives it
// none while clocks are set back or disagree.
func (dm *diskManager) proposeNoops(shards []*shard, reached []uint64) {
	for i, s := range shards {
		m, _ := s.lead()
		if m == nil || m.store == nil {
			continue
		}
		before := reached[i]
		if reached[i] = m.replica.AppliedIndex(); reached[i] == before {
			ctx, cancel := context.WithTimeout(dm.ctx, stepTimeout)
			dm.writer.Propose(ctx, s.shard, []command.Command{{Kind: command.Time, Value: 1}}) //nolint:errcheck // the next look tries again
			cancel()
		}
	}
}

// rewriteFiles has each replica forget. Logs of the directory that were set aside go too,
// unless a recovery may need them.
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

// removeUnlistedLogs removes the logs of replicas that the directory does not have any more: each
// was registered before its folder was made. It reports whether none is left. While a shard
// has no state or no majority, any of them may be all that is left of it.
func (dm *diskManager) removeUnlistedLogs() (done bool, err error) {
	d := dm.cfg.Disk
	names, err := d.shardLogs()
	if err != nil {
		return false, err
	}
	view := dm.Directory() // after the names
	done = true
	for _, name := range names {
		if _, r, ok := view.Replica(name); ok && r.Node == dm.cfg.Node {
			continue
		}
		dir := filepath.Join(d.Shards, name)
		id, unknown := wal.Whose(d.FS, dir)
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

// needsCopy reports whether the folder of a replica that is not listed has to stay for now.
func (dm *diskManager) needsCopy(s *directory.ShardInfo, replica string) bool {
	g := dm.group(directory.ShardGroup(s.ID))
	m := g.member.Load()
	status, _ := dm.monitor.groupStatus(g, nil)
	return s.Seed != nil || !status.Majority || m != nil && m.self.ID == replica
}

// tidies reports whether a node is there and has yet to remove the files of a replica that left.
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

// Wiped takes an operator's word that the disk of a removed node holds nothing any more.
func (dm *diskManager) Wiped(ctx context.Context, node string) error {
	if _, ok := dm.Directory().Node(node); !ok && !slices.Contains(dm.Unwiped(), node) {
		return cloakroom.ErrNoNode
	}
	return dm.dirClient.orderIfMajority(ctx, "note that "+node+" is wiped", &directory.Command{NoteWiped: &directory.NoteWiped{Node: node}})
}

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
type janitor struct {
	*groups
	pulse     *pulse
	net       *network
	monitor   *monitor
	registrar *registrar
	writer    *writer
}

// firstForget is how soon after its start a node rids its files of what was erased: it does
// not know how old they are.
const firstForget = 10 * time.Minute

// forgetOnDisk has every replica of a shard renew its files twice within recovery.forget,
// and removes the folders that no replica needs, until the cluster closes. It counts ticks,
// since clocks get set.
func (ja *janitor) forgetOnDisk() {
	var last int64
	var reached [cloakroom.MaxShards]uint64
	var tidied uint64 // epoch
	for told := false; ja.awaitTick(); {
		view, shards, now := ja.Directory(), ja.shards.Load(), ja.ticked.Load()
		if shards == nil || view.Settings.Level == 0 || ja.Superseded() {
			continue
		}
		if now%stirTicks == 0 {
			ja.stir(*shards, reached[:])
		}
		every := view.Settings.Forget() / 2
		if last == 0 {
			every = min(every, firstForget)
		}
		var err error
		if now-last >= int64(every/timeStep) {
			last, tidied, err = now, 0, ja.renewFiles(*shards)
		}
		if tidied != view.Epoch {
			done, failed := ja.tidyShards()
			if err = errors.Join(err, failed); done {
				tidied = view.Epoch
			}
		}
		if err != nil && !told {
			ja.cfg.Logger.Warn("old files cannot be removed; trying again", "error", err)
		}
		told = err != nil
	}
}

// stirTicks is a little more than an idle shard takes from one entry to the next.
const stirTicks = int64(idleStep/timeStep) + 5

// stir gives each shard that is led here an entry without effect, if it has had none since
// it reached that index. A replica forgets only behind a later entry, and shard time gives it
// none while clocks are set back or disagree.
func (ja *janitor) stir(shards []*shard, reached []uint64) {
	for i, s := range shards {
		m, _ := s.lead()
		if m == nil || m.store == nil {
			continue
		}
		before := reached[i]
		if reached[i] = m.replica.AppliedIndex(); reached[i] == before {
			ctx, cancel := context.WithTimeout(ja.ctx, stepTime)
			ja.writer.Propose(ctx, s.shard, []command.Command{{Kind: command.Time, Value: 1}}) //nolint:errcheck // the next look tries again
			cancel()
		}
	}
}

// renewFiles has each replica forget. Logs of the directory that were set aside go too,
// unless a recovery may need them.
func (ja *janitor) renewFiles(shards []*shard) error {
	for _, s := range shards {
		if m := s.member.Load(); m != nil {
			m.replica.Forget()
		}
	}
	if _, led := ja.dir.leader(); !led {
		return nil
	}
	d := ja.cfg.Disk
	entries, err := wal.Folders(d.FS, d.Dir)
	for _, entry := range entries {
		if strings.Contains(entry.Name(), wal.AsideMark) {
			err = errors.Join(err, wal.Remove(d.FS, filepath.Join(d.Dir, entry.Name())))
		}
	}
	return err
}

// tidyShards removes the logs of replicas that the directory does not have any more: each
// was registered before its folder was made. It reports whether none is left. While a shard
// has no state or no majority, any of them may be all that is left of it.
func (ja *janitor) tidyShards() (done bool, err error) {
	d := ja.cfg.Disk
	names, err := d.shardLogs()
	if err != nil {
		return false, err
	}
	view := ja.Directory() // after the names
	done = true
	for _, name := range names {
		if _, r, there := view.Replica(name); there && r.Node == ja.cfg.Node {
			continue
		}
		dir := filepath.Join(d.Shards, name)
		id, unknown := wal.Whose(d.FS, dir)
		if slices.ContainsFunc(view.Shards, func(s directory.ShardInfo) bool {
			return (unknown != nil || id.Group == directory.ShardGroup(s.ID).String()) && ja.needsCopy(&s, name)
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
func (ja *janitor) needsCopy(s *directory.ShardInfo, replica string) bool {
	g := ja.group(directory.ShardGroup(s.ID))
	m := g.member.Load()
	status, _ := ja.monitor.groupStatus(g, nil)
	return s.Seed != nil || !status.Majority || m != nil && m.self.ID == replica
}

// tidies reports whether a node is there and has yet to remove the files of a replica that left.
func (ja *janitor) tidies(node string) bool {
	m := ja.dir.member.Load()
	if m == nil || !ja.pulse.Alive(node) {
		return false
	}
	for id, h := range m.ledger.Holdings() {
		if _, _, listed := m.ledger.Load().Replica(id); !listed && h.Node == node && !h.Orphan {
			return true
		}
	}
	return false
}

// Keepers returns how many nodes have yet to report that none of their files holds an
// erased subject.
func (ja *janitor) Keepers(shard cloakroom.ShardID, subject cloakroom.Token) (int, error) {
	m := ja.dir.member.Load()
	if m == nil {
		return 0, cloakroom.ErrStarting
	}
	e, there := m.ledger.Erased(shard, subject)
	if !there {
		return 0, cloakroom.Because(cloakroom.ErrUnavailable, "the ledger does not hold this erasure yet: if that lasts, repeat the DELETE")
	}
	return len(m.ledger.Keepers(&e)), nil
}

// ErasedWithLinks reports whether the ledger has a subject's erasure from level 1 or later,
// whose marks name all pseudonyms of the person.
func (ja *janitor) ErasedWithLinks(shard cloakroom.ShardID, subject cloakroom.Token) bool {
	m := ja.dir.member.Load()
	if m == nil {
		return false
	}
	e, _ := m.ledger.Erased(shard, subject)
	return e.Version != cloakroom.Version{}
}

// Unwiped returns the removed nodes whose disks may still hold files of shards, in order.
func (ja *janitor) Unwiped() (nodes []string) {
	m := ja.dir.member.Load()
	if m == nil {
		return nil
	}
	for _, h := range m.ledger.Holdings() {
		if h.OnDisk && h.Orphan {
			nodes = append(nodes, h.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Wiped takes an operator's word that the disk of a removed node holds nothing any more.
func (ja *janitor) Wiped(ctx context.Context, node string) error {
	if _, there := ja.Directory().Node(node); !there && !slices.Contains(ja.Unwiped(), node) {
		return cloakroom.ErrNoNode
	}
	return ja.registrar.propose(ctx, "note that "+node+" is wiped", &directory.Command{NoteWiped: &directory.NoteWiped{Node: node}})
}

package bootstrap

import (
	"errors"
	"fmt"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/wire"
)

// Restore makes the directory of a cluster from backup files, with this node as its only member. The shards
// then load their states from the file, as after a recovery. Unlike a recovery, it calls no former node and
// waits for no lease: it does not stop the original cluster, so there is nothing to wait for.
func (rc *Recoverer) Restore(r *local.Restore) error {
	state, last, err := rc.replicas.ReadBackupDirectory(r.Files[0])
	if err != nil {
		return err
	}
	p := &Plan{dirState: state, index: last.Index}
	self, err := local.NewIdentity(rc.local.Config.Rand)
	if err != nil {
		return err
	}
	s, err := rc.survivor(self)
	if err != nil {
		return err
	}
	s.Shares = r.Shares
	newest := state.Load()
	if r.Read != nil {
		r.Read(newest)
	}
	if err := rc.planRestore(p, r.Shards, directory.RestoredGeneration(s.At)); err != nil {
		return err
	}
	if err := state.RestoreAlone(s, r.Known); err != nil {
		return err
	}
	if err := rc.reviveAll(p, state.Load(), p.apply); err != nil {
		return err
	}
	for _, file := range r.Files[1:] {
		if err := rc.mergeLedger(state, &newest.Lineage, file); err != nil {
			return err
		}
	}
	for _, cmd := range r.Commands(state.Load()) {
		if err := p.apply(&cmd); err != nil {
			return err
		}
	}
	if r.Amend != nil {
		r.Amend(state)
	}
	return rc.install(p, self)
}

// planRestore adds every shard in a backup file to the plan. Each will restart in a higher generation than the given one.
func (rc *Recoverer) planRestore(p *Plan, file string, generation uint32) error {
	view := p.dirState.Load()
	for i := range view.Shards {
		s := &view.Shards[i]
		part, err := rc.local.Config.OpenBackup(file, directory.ShardGroup(s.ID))
		if err != nil {
			return fmt.Errorf("shard %d in %s: %w", s.ID, file, err)
		}
		part.Close()
		saved := wire.CopyReply{
			Replica:    replicas.BackupFile,
			Generation: max(part.Generation, generation),
			Term:       part.Term,
			Index:      part.Index,
			Subjects:   int64(part.Subjects),
		}
		had := subjectsBeforeLoss(p.dirState, s)
		p.Shards = append(p.Shards, Finding{Shard: s.ID, Node: rc.local.Name, Backup: file, Had: had, Copy: saved})
	}
	return nil
}

// mergeLedger adds an older backup's erasures to state. Only a backup from an earlier lineage can have any that state lacks.
func (rc *Recoverer) mergeLedger(state *directory.Machine, newest *directory.Lineage, file string) error {
	other, _, err := rc.replicas.ReadBackupDirectory(file)
	if err != nil {
		return err
	}
	if !newest.Follows(&other.Load().Lineage) {
		return errors.New("the backups are of clusters that went on from different recoveries or restores: run 'cloakroom backup restore' again, with those of one")
	}
	return state.MergeLedger(other)
}

package subjects

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/api"
)

// backupRequestInterval is the least time between a node's requests for a backup. Each takes two commands of the directory.
const backupRequestInterval = time.Second

// BackupState tells a caller who may write how far the backups of a memory-only cluster reach. With request, it first asks
// the backup job for a backup, which is audited.
func (s *Service) BackupState(ctx context.Context, req *api.Request, request bool) ([]byte, error) {
	c := req.Caller
	entry := req.NewEntry("backup-state")
	if request {
		entry.Action = "backup-request"
	}
	if !c.Grant.Actions.Has(actions.Deposit) && !c.Grant.Actions.Has(actions.Update) {
		return nil, s.access.Refuse(entry, cloakroom.Because(cloakroom.ErrDenied, "this call needs the action deposit or update"))
	}
	if err := s.access.CheckView(c.Rules, 0); err != nil {
		return nil, s.access.Refuse(entry, err)
	}
	state := backupStateOf(s.cluster.Directory())
	if !request || !state.HasBackups {
		return mustJSON(state), nil
	}
	var err error
	if state.Requested, err = s.requestBackup(ctx); err != nil {
		return nil, s.access.Refuse(entry, err)
	}
	entry.Outcome = problem.Outcome(nil)
	return mustJSON(state), s.gate.Log.Write(ctx, &entry.Entry)
}

func (s *Service) requestBackup(ctx context.Context) (epoch uint64, err error) {
	now := s.uptime()
	next := s.nextBackupRequest.Load()
	if int64(now) < next || !s.nextBackupRequest.CompareAndSwap(next, int64(now+backupRequestInterval)) {
		return 0, cloakroom.Because(cloakroom.ErrOverloaded, "this node has just asked for a backup")
	}
	return s.cluster.RequestBackup(ctx)
}

func backupStateOf(view *directory.View) sysapi.BackupState {
	isDemonstration := view.Recovery == nil // it has no shares, and so can have no backups
	if isDemonstration || !view.KeepsShardsInMemory() {
		return sysapi.BackupState{}
	}
	hasJob := slices.ContainsFunc(view.BackupStores, func(s directory.BackupStore) bool { return s.EverySec > 0 })
	state := sysapi.BackupState{MemoryOnly: true, HasBackups: view.LoadsBackups() || hasJob, Restarts: view.Restarts()}
	last := view.Backup
	if view.LoadsBackups() {
		last = view.Loader.Backup // one in another place would not be loaded
	}
	if last != nil {
		state.Saved = last.Began
	}
	return state
}

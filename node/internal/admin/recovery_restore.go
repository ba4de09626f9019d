package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/backups"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/stage"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

var errRestoring = cloakroom.Because(cloakroom.ErrState, "this node restores a backup: give the shares to 'cloakroom unseal', or to 'cloakroom recover --accept-unknown-erasures'")

var errNotRestored = cloakroom.Because(cloakroom.ErrState, "this cluster was not restored from a backup, so there is nothing to accept")

// nothingToAccept answers a share if no restore awaits acceptance. If a restore was accepted already, a valid share succeeds.
func (r *Recoverer) nothingToAccept(view *directory.View, share []byte) (sysapi.RecoveryShares, error) {
	if view.Restore == nil {
		return sysapi.RecoveryShares{}, errNotRestored
	}
	_, err := recovery.CheckShare(r.cfg.Memory, seal.PublicRecovery(view.Recovery), share)
	return sysapi.RecoveryShares{Accepted: err == nil}, err
}

// runAcceptance is the job for a recovery order that accepts a restore. It waits until the node has restored the cluster. shown
// is the [sysapi.Restore.UnknownSince] that the custodians agreed to, and the job fails if the true time is earlier. That can
// happen because a sealed node takes shown from the backup's header, where release 0.3.0 omits earlier restores.
func (r *Recoverer) runAcceptance(ctx context.Context, j *recoveryJob, shown time.Time) error {
	if !wait.Until(ctx, seedTimeout, func() bool { return r.cfg.Stage.Get() == stage.Ready || r.spreadsRestore() }) {
		return errors.New("this node does not get ready: its log says why")
	}
	if since := r.cfg.Unaccepted(); !since.IsZero() && since.Before(shown) {
		return fmt.Errorf("the cluster is restored, but nothing is accepted: its backup was taken after another restore, so erasures are unknown from %s on. "+
			"Repeat those, and give the shares again", since.Format(time.RFC3339))
	}
	if err := r.AcceptRestore(ctx); err != nil {
		return err
	}
	known := time.UnixMilli(r.cfg.Cluster.Directory().Restore.Known).UTC()
	plan := &sysapi.RecoveryPlan{Alone: true, Newest: known, Shards: []sysapi.ShardPlan{}, Unloaded: r.cfg.Cluster.Directory().Unloaded()}
	plan.Shares = r.cfg.Cluster.Directory().Recovery.Fingerprint()
	plan.EarlierRestore = r.cfg.EarlierRestore()
	j.setProgress(sysapi.RecoveryProgress{State: sysapi.Recovering, Plan: plan})
	return nil
}

// spreadsRestore reports whether this node is a member of a cluster that loads a backup into several nodes. No start undoes that.
func (r *Recoverer) spreadsRestore() bool {
	view := r.cfg.Cluster.Directory()
	own, _ := view.Node(r.cfg.Name)
	return view.Restoring() && own.Incarnation == r.cfg.Cluster.Incarnation() && !r.cfg.Folder.Node().Restoring
}

// AcceptRestore lets a restored cluster show and store values. The caller has checked the custodians' shares.
func (r *Recoverer) AcceptRestore(ctx context.Context) error {
	restore := r.cfg.Cluster.Directory().Restore
	if restore == nil {
		return errNotRestored
	}
	target := "unknown since " + time.UnixMilli(restore.Known).UTC().Format(time.RFC3339)
	if err := r.cfg.RecordOwn("accept-restore", target, "intent"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := r.cfg.Cluster.Order(ctx, &directory.Command{AcceptRestore: &directory.AcceptRestore{At: restore.At}})
	auditErr := r.cfg.RecordOwn("accept-restore", target, problem.Outcome(err))
	if err != nil {
		return err
	}
	return auditErr
}

// checkFile returns an error unless the keys open the backup file of an order.
func (r *Recoverer) checkFile(order sysapi.RecoveryOrder, ring *keyring.Keyring) error {
	a, err := backups.ReadFile(r.cfg.Folder.FS(), order.From)
	if err != nil {
		return err
	}
	if restoresAnother(r.cfg.Cluster.Directory(), a) {
		return fmt.Errorf("%s is not the backup from which the other shards were restored: name the file that had the people", order.From)
	}
	return CheckBackupKeys(a, r.cfg.ClusterID, ring)
}

// CheckBackupKeys returns an error unless a cluster has signed a backup, and still has the keys to its shards.
func CheckBackupKeys(a *backup.Archive, id directory.ID, ring *keyring.Keyring) error {
	switch oldest, newest := ring.Epochs(); {
	case a.Cluster != id:
		return fmt.Errorf("%s is of the cluster %s, and this is %s", a.Name, a.Cluster, id)
	case !a.SignedBy(ring):
		return fmt.Errorf("%s is signed by other keys than the cluster has now: use a backup from after 'recover --new-keys'", a.Name)
	case a.Lowest < oldest:
		return fmt.Errorf("%s needs a key that this cluster has retired: use a newer backup, or make a new cluster from it with 'cloakroom backup restore'", a.Name)
	case a.Highest > newest:
		return fmt.Errorf("%s has newer keys than this node: make a new cluster from it with 'cloakroom backup restore'", a.Name)
	}
	return nil
}

// restoresAnother reports whether a restore takes its shards from another backup than a. People from different times could have
// the same unique value or login.
func restoresAnother(view *directory.View, a *backup.Archive) bool {
	return view.Restoring() && slices.ContainsFunc(view.Shards, func(s directory.ShardInfo) bool {
		return s.InBackup() && backups.IsCopyOfAnother(s.Seed.Backup, a)
	})
}

// backupStatus returns the last backups and the last restore.
func backupStatus(view *directory.View) (s sysapi.BackupStatus) {
	last := func(b *directory.Backup) *sysapi.LastBackup {
		if b == nil {
			return nil
		}
		return &sysapi.LastBackup{Time: time.UnixMilli(b.At).UTC(), Hash: hex.EncodeToString(b.Hash[:])}
	}
	s.Backup, s.DirectoryBackup = last(view.Backup), last(view.DirectoryBackup)
	if r := view.Restore; r != nil {
		s.Restore = &sysapi.Restore{Time: time.UnixMilli(r.At).UTC(), UnknownSince: time.UnixMilli(r.Known).UTC(), Accepted: r.Accepted}
	}
	return s
}

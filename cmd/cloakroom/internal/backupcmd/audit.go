package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
)

// auditSlice is how long a loop saves audit logs before it looks for more urgent work.
const auditSlice = 4 * time.Second

var errUnlisted = errors.New("their folder cannot be listed")

// auditState is the result of the last attempt to save the audit logs.
type auditState struct {
	unfinished bool
	failure    error
	warnings   []string
	onlyHere   []string // nodes with a log that only the folder has
	gap        string   // see [client.BackupStore]
	nearlyFull bool
}

// saveAudit stores the new entries of the audit logs beside the last backup. After a backup, all must be set,
// because its directory knows the newest entries, and a restore would miss them.
func (r *series) saveAudit(ctx context.Context, server *client.Client, all bool) {
	if !r.incrementalAudit {
		return
	}
	err := r.saveAuditOnce(ctx, server, all)
	for attempt := 1; attempt < saveAttempts && isAuditRace(err); attempt++ {
		err = r.saveAuditOnce(ctx, server, all)
	}
	switch {
	case errors.Is(err, backupstore.ErrUnfinished):
		r.audit.unfinished = true
	case errors.Is(err, errUnlisted) && !r.deletes(): // a plain save does not need the right to list
		r.audit.warnings = append(r.audit.warnings, "the audit logs are not saved: "+cli.ErrorText(err))
	case err != nil:
		r.audit.failure = errors.New("the people are saved, but not all audit logs: " + cli.ErrorText(err))
	}
}

// isAuditRace reports whether a file or the key has changed meanwhile, or another command has changed the pieces.
func isAuditRace(err error) bool {
	return errors.Is(err, cloakroom.ErrConflict) || errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist)
}

func (r *series) saveAuditOnce(ctx context.Context, server *client.Client, all bool) error {
	r.audit = auditState{}
	round := backupstore.AuditRound{
		Take:    server.BackupAuditPiece,
		Intact:  r.last.Intact,
		MaxAge:  max(r.folder.MaxAge, r.jobMaxAge()),
		All:     all,
		Reserve: 2*r.last.Size + 1<<20,
		Until:   r.sliceEnd(ctx),
	}
	logs, err := r.returnAudit(ctx, server, r.last, &round)
	if err != nil {
		return err
	}
	if !r.last.HasKey(round.Epoch) { // a piece has no keyring, so a backup with the new key comes first
		return nil
	}
	for _, gap := range round.Gaps {
		r.audit.warnings = append(r.audit.warnings, "the backups lack new audit entries of "+gap)
		if !strings.HasSuffix(gap, sysapi.GapDown) { // health reports that by itself
			r.audit.gap = gap
		}
	}
	round.Until = r.sliceEnd(ctx)
	r.audit.onlyHere, err = logs.Save(ctx, round)
	r.audit.nearlyFull = logs.NearlyFull(ctx, round.Reserve)
	if logs.Locked {
		r.audit.warnings = append(r.audit.warnings,
			"the bucket refuses to delete old pieces of the audit logs, so later rounds try again")
	}
	return err
}

// sliceEnd returns when a loop must interrupt its work on the audit logs, to look for more urgent work. It returns the
// zero time, for no limit, if no round follows: in a single run, or at a loop's stop, when ctx has a deadline.
func (r *series) sliceEnd(ctx context.Context) time.Time {
	if _, stopping := ctx.Deadline(); r.every == 0 || stopping {
		return time.Time{}
	}
	return time.Now().Add(auditSlice)
}

// returnAudit lists the saved audit logs beside the backup a, and sends the node what only the backups have of lost
// nodes' logs. It then leaves the current list of the nodes' files in round. A failure to send is only a warning.
func (r *series) returnAudit(
	ctx context.Context, server *client.Client, a *backup.Archive, round *backupstore.AuditRound,
) (*backupstore.AuditLogs, error) {
	logs, err := r.folder.AuditLogs(ctx, a.Header) // first, so that no other command's piece is newer than the list
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnlisted, err)
	}
	if round.AuditFileList, err = server.BackupAuditFiles(ctx); err != nil {
		return nil, err
	}
	round.Return = server.ReturnAuditPiece
	sent, failure := logs.Return(ctx, *round)
	if errors.Is(failure, backupstore.ErrUnfinished) {
		r.audit.unfinished = true
	} else if failure != nil {
		r.audit.warnings = append(r.audit.warnings,
			"only the backups have a part of a lost node's audit log: "+cli.ErrorText(failure))
	}
	if sent {
		round.AuditFileList, err = server.BackupAuditFiles(ctx)
	}
	return logs, err
}

// prepareForRetirement returns lost logs and encrypts the pieces again, without a time limit,
// because a rotation retires their key once it learns of the backup a.
func (r *series) prepareForRetirement(ctx context.Context, server *client.Client, a *backup.Archive) {
	rotating := a.Shards > 0 && a.Oldest < a.Highest
	if !r.incrementalAudit || !rotating {
		return
	}
	round := backupstore.AuditRound{Rewrap: server.RewrapAuditPiece}
	logs, err := r.returnAudit(ctx, server, a, &round)
	if err == nil && a.HasKey(round.Epoch) {
		err = logs.Rewrap(ctx, round)
	}
	if err != nil {
		Warner(r.env)("saved audit entries that no node has may now open only with an older backup: " +
			cli.ErrorText(err))
	}
}

// dropAudit deletes pieces of the audit logs to make room for a backup of the people,
// and reports whether it deleted any.
func (r *series) dropAudit(ctx context.Context, server *client.Client) bool {
	logs, err := r.folder.AuditLogs(ctx, r.begun)
	node, statusErr := r.nodes.status(ctx)
	if err != nil || statusErr != nil || node.DiskFailed {
		return false
	}
	list, err := server.BackupAuditFiles(ctx)
	if err != nil {
		return false
	}
	return logs.MakeRoom(ctx, list)
}

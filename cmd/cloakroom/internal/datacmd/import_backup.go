package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"cloakroom/client"
	"cloakroom/internal/wait"
)

const (
	// backupTimeout bounds the wait for a backup after an import. A job may hold a request back for 30 seconds.
	backupTimeout = 2 * time.Minute
	// backupPollInterval is how often an import asks whether that backup is there.
	backupPollInterval = 500 * time.Millisecond
)

var errShardLost = errors.New("a shard was lost during the import, so people may be missing: keep the file, " +
	"and see \"Restore people after a loss\" in docs/use/import-export.md")

var errNoBackup = errors.New("the people are stored, but no backup has them yet, so a crash would lose them: " +
	"keep the file, and run `cloakroom backup save` into the folder of the backups; " +
	"`cloakroom health --backups` says what fails")

// backupServer is the part of [client.Client] that [backupWait] needs.
type backupServer interface {
	BackupState(context.Context) (client.BackupState, error)
	RequestBackup(context.Context) (client.BackupState, error)
}

// backupWait keeps an import into a memory-only cluster from ending before a backup has its people.
type backupWait struct {
	server backupServer
	before client.BackupState // from before the first write
}

// newBackupWait must be called before the first write. A node of 0.12.0 cannot tell, and counts as one with a disk.
// A token that may not write gets a better error from its first row.
func newBackupWait(ctx context.Context, server backupServer) (*backupWait, error) {
	state, err := server.BackupState(ctx)
	p, refused := errors.AsType[*client.Problem](err)
	if refused && (p.Status == http.StatusNotFound || p.Status == http.StatusForbidden) {
		return &backupWait{}, nil
	}
	if err != nil {
		return nil, err
	}
	return &backupWait{server: server, before: state}, nil
}

// await returns nil once a backup has every write, or if the cluster needs or has no backups.
func (b *backupWait) await(ctx context.Context, notes io.Writer) error {
	if !b.before.MemoryOnly {
		return nil
	}
	if !b.before.HasBackups {
		fmt.Fprintln(notes, "No backup has these people. The cluster keeps them only in memory, and loses them when it stops.")
		return nil
	}
	fmt.Fprintf(notes, "The cluster keeps people only in memory. Waiting up to %v for a backup.\n", backupTimeout)
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	err := b.poll(ctx)
	if err == nil {
		fmt.Fprintln(notes, "A backup has these people.")
	}
	return err
}

// poll asks for a backup, and waits for it until ctx ends. It outlasts a node that does not answer for a while.
func (b *backupWait) poll(ctx context.Context) error {
	var requested uint64
	for {
		ask := b.server.BackupState
		if requested == 0 {
			ask = b.server.RequestBackup
		}
		state, err := ask(ctx)
		if err == nil {
			requested = max(requested, state.Requested)
			if state.Restarts != b.before.Restarts {
				return errShardLost
			}
			if requested > 0 && state.Saved >= requested {
				return nil
			}
		}
		if wait.For(ctx, backupPollInterval) != nil {
			return errors.Join(errNoBackup, err)
		}
	}
}

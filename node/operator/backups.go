package operator

import (
	"context"
	"io"
	"net/http"
	"time"

	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Backups takes backups of the cluster.
type Backups interface {
	// CheckBackup returns the reason why the cluster cannot give a backup, or nil.
	CheckBackup() error
	WriteBackup(ctx context.Context, w io.Writer, order sysapi.BackupOrder) error
	NoteBackup(ctx context.Context, saved sysapi.SavedBackup) error
}

var backupRoutes = [...]route{
	{method: "POST", path: "/v1/sys/backups", name: "take-backup", any: []Action{actions.Backup, Operate}, change: true, body: true, serve: (*exchange).takeBackup},
	{method: "PUT", path: "/v1/sys/backups/last", name: "note-backup", any: []Action{actions.Backup, Operate}, change: true, body: true, serve: (*exchange).noteBackup},
}

// takeBackup streams a backup, for as long as the caller keeps reading. The status is sent before the
// outcome is known, so a trailer gives the reason for a failure.
func (x *exchange) takeBackup() (any, error) {
	var order sysapi.BackupOrder
	if err := x.decode(&order); err != nil {
		return nil, err
	}
	backups := x.server.cfg.Backups
	if err := backups.CheckBackup(); err != nil {
		return nil, err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Type", "application/x-tar")
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Trailer", sysapi.BackupErrorTrailer)
		stream := &backupStream{x: x, control: http.NewResponseController(w)}
		if err := backups.WriteBackup(r.Context(), stream, order); err != nil {
			x.server.log.Warn("a backup has failed", "principal", x.call.Caller, "error", err)
			kind := problem.Operator.Of(err)
			h.Set(sysapi.BackupErrorTrailer, kind.Name+": "+kind.Detail(err))
			stream.extend()
		}
	}), nil
}

// backupStallTimeout is how long the caller may take to accept the next bytes of a backup.
const backupStallTimeout = 2 * time.Minute

// backupStream writes an answer that may take longer than Limits.Request.
type backupStream struct {
	x       *exchange
	control *http.ResponseController
}

func (s *backupStream) extend() {
	s.control.SetWriteDeadline(time.Now().Add(backupStallTimeout)) // then the write fails too
}

func (s *backupStream) Write(p []byte) (int, error) {
	s.extend()
	return s.x.w.Write(p)
}

func (x *exchange) noteBackup() (any, error) {
	var saved sysapi.SavedBackup
	if err := x.decode(&saved); err != nil {
		return nil, err
	}
	return nil, x.server.cfg.Backups.NoteBackup(x.ctx, saved)
}

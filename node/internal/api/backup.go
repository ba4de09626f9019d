package api

import "context"

// BackupStateFunc returns, as JSON, how far the backups of a memory-only cluster reach. With request, it asks for
// a new one.
type BackupStateFunc func(ctx context.Context, req *Request, request bool) ([]byte, error)

var backupResource = resource{
	get:  &call{name: "backup-state", people: neither, serve: handleBackupState},
	post: &call{name: "backup-request", people: neither, serve: handleRequestBackup},
}

// handleBackupState serves GET /v1/backup.
func handleBackupState(x *exchange) error { return x.sendBackupState(false) }

// handleRequestBackup serves POST /v1/backup.
func handleRequestBackup(x *exchange) error { return x.sendBackupState(true) }

func (x *exchange) sendBackupState(request bool) error {
	content, err := x.server.routes.BackupState(x.ctx, &x.req, request)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

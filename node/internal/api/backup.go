package api

var backupResource = resource{
	get:  &call{name: "backup-state", people: neither, serve: handleBackupState},
	post: &call{name: "backup-request", people: neither, serve: handleRequestBackup},
}

// handleBackupState serves GET /v1/backup.
func handleBackupState(x *exchange) error { return x.sendBackupState(false) }

// handleRequestBackup serves POST /v1/backup.
func handleRequestBackup(x *exchange) error { return x.sendBackupState(true) }

func (x *exchange) sendBackupState(request bool) error {
	content, err := x.server.service.BackupState(x.ctx, &x.req, request)
	if err != nil {
		return err
	}
	return x.sendJSON(content)
}

package client

import (
	"context"
	"net/http"

	"cloakroom/internal/sysapi"
)

// BackupState tells a writer whether its writes would survive a stop of all nodes.
type BackupState = sysapi.BackupState

// BackupState says how far the backups of a memory-only cluster reach. It needs the action deposit or update.
func (c *Client) BackupState(ctx context.Context) (state BackupState, err error) {
	err = c.doInto(ctx, &call{verb: "read backup state", method: http.MethodGet, path: "/v1/backup", repeat: true}, &state)
	return state, err
}

// RequestBackup asks the backup job of a memory-only cluster for a backup, and does not wait for it. That backup is there once
// [Client.BackupState] has a Saved of at least the answer's Requested.
func (c *Client) RequestBackup(ctx context.Context) (state BackupState, err error) {
	err = c.doInto(ctx, &call{verb: "request backup", method: http.MethodPost, path: "/v1/backup", repeat: true}, &state)
	return state, err
}

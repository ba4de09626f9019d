package sysapi

import "time"

// BackupOrder is the body of POST /v1/sys/backups.
type BackupOrder struct {
	DirectoryOnly bool `json:"directory_only,omitempty"` // leave out the shards
	Audit         bool `json:"audit,omitempty"`          // add the audit logs
}

// BackupErrorTrailer is the HTTP trailer that says why a backup ended early.
const BackupErrorTrailer = "Cloakroom-Error"

// SavedBackup is the body of PUT /v1/sys/backups/last: the end of a backup that was read back.
type SavedBackup struct {
	Manifest  []byte `json:"manifest"`
	Signature []byte `json:"signature"`
}

// BackupStatus is the last backups of a cluster, and its last restore. A member is nil if there was none.
type BackupStatus struct {
	Backup          *LastBackup `json:"backup,omitempty"`
	DirectoryBackup *LastBackup `json:"directory_backup,omitempty"`
	Restore         *Restore    `json:"restore,omitempty"`
}

// LastBackup identifies a backup.
type LastBackup struct {
	Time time.Time `json:"time"`
	Hash string    `json:"hash"` // SHA-256 of its manifest, in hex
}

// Restore describes the restore of a cluster from backups.
type Restore struct {
	Time time.Time `json:"time"`
	// UnknownSince is the time from which on erasures, revocations, restrictions, holds and blocks are unknown.
	UnknownSince time.Time `json:"unknown_since"`
	Accepted     bool      `json:"accepted"` // until custodians accept that, no value is shown or stored
}

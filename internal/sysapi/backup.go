package sysapi

import (
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/actions"
)

// The calls about backups.
var (
	BackupsTake = Endpoint[BackupOrder, Archive]{Method: "POST", Path: "/v1/sys/backups", Name: "take-backup",
		Needs: needs(actions.Backup, actions.Operate), Audited: true, Doc: "streams a backup"}
	BackupsNote = Endpoint[SavedBackup, None]{Method: "PUT", Path: "/v1/sys/backups/last", Name: "note-backup", Verb: "record backup",
		Needs: needs(actions.Backup, actions.Operate), Audited: true, Repeat: true, Doc: "records that a backup was stored and verified"}
	BackupsCompare = Endpoint[SavedBackup, BackupComparison]{Method: "POST", Path: "/v1/sys/backups/compare", Name: "compare-backup",
		Needs: needs(actions.Backup, actions.Operate), Repeat: true, Doc: "says whether anything has changed since a backup"}
	BackupsReport = Endpoint[BackupStore, None]{Method: "PUT", Path: "/v1/sys/backups/store", Name: "report-backups",
		Needs: needs(actions.Backup, actions.Operate), Audited: true, Repeat: true, Doc: "records what a folder of backups holds"}
	BackupsStores = Endpoint[None, BackupStores]{Method: "GET", Path: "/v1/sys/backups/store", Name: "list-backup-stores", Verb: "list folders of backups",
		Needs: needs(actions.Backup, actions.Operate), Doc: "lists the reported folders of backups"}
	BackupsListAudit = Endpoint[None, AuditFileList]{Method: "GET", Path: "/v1/sys/backups/audit", Name: "list-audit-files",
		Needs: needs(actions.Backup, actions.Operate), Doc: "lists the files of all audit logs, with their sizes"}
	BackupsTakeAudit = Endpoint[AuditPieceOrder, EncryptedAuditPiece]{Method: "POST", Path: "/v1/sys/backups/audit", Name: "take-audit-backup",
		Needs: needs(actions.Backup, actions.Operate), Audited: true, Repeat: true, Doc: "returns an encrypted piece of an audit log"}
	BackupsReturnAudit = Endpoint[Upload, None]{Method: "PUT", Path: "/v1/sys/backups/audit", Name: "return-audit-backup", Query: true,
		Needs: needs(actions.Backup, actions.Operate), Audited: true, Doc: "stores a saved piece of a lost node's audit log"}
	BackupsRewrapAudit = Endpoint[Upload, EncryptedAuditPiece]{Method: "POST", Path: "/v1/sys/backups/audit/rewrap",
		Name: "rewrap-audit-backup", Query: true, Needs: needs(actions.Backup, actions.Operate), Audited: true,
		Doc: "encrypts a saved piece of an audit log with the current key"}
)

// AuditFileList answers [BackupsListAudit].
type AuditFileList struct {
	Epoch cloakroom.Epoch `json:"epoch"`           // of the key that encrypts pieces now
	Files []AuditFile     `json:"files,omitempty"` // those of each log oldest first
	Gaps  []string        `json:"gaps,omitempty"`  // the nodes that did not list all their files, each with the reason

	Node       string              `json:"node,omitempty"`       // the node that answers
	Members    []string            `json:"members,omitempty"`    // the nodes that may have begun a log
	Lowest     cloakroom.Epoch     `json:"lowest,omitempty"`     // the oldest epoch that is not retired
	Unreadable int                 `json:"unreadable,omitempty"` // how many of Gaps are only about one file
	Retired    map[string][]string `json:"retired,omitempty"`    // by node: the ids of the last files that audit.keep has deleted

	// Chains has the outline of each log that a member writes, and of each ended one that was trimmed.
	Chains []AuditChain `json:"chains,omitempty"`
}

// GapDown is the reason in [AuditFileList.Gaps] for a node that is down.
const GapDown = "it is down"

// AuditFile describes a file of an audit log.
type AuditFile struct {
	Node    string    `json:"node"`              // the node that has the file
	Removed string    `json:"removed,omitempty"` // the node that wrote it, if that was an earlier one
	Handle  string    `json:"handle"`
	First   uint64    `json:"first"` // number of the first entry
	Start   time.Time `json:"start"` // time of the first entry
	Size    int64     `json:"size"`
	Needed  int64     `json:"needed"` // Size without the backups' own entries at the end
}

// ID returns the part of the handle that stays the same when the file is renamed.
func (f *AuditFile) ID() string {
	id, _, _ := strings.Cut(f.Handle, ":")
	return id
}

// AuditPieceOrder is the body of [BackupsTakeAudit].
type AuditPieceOrder struct {
	File  AuditFile       `json:"file"`
	Epoch cloakroom.Epoch `json:"epoch"`
	From  int64           `json:"from"`
	Saved int64           `json:"saved"`         // where the caller's last piece ends
	Tag   string          `json:"tag,omitempty"` // of that piece
}

// EncryptedAuditPiece answers [BackupsTakeAudit]. In the answer to [BackupsRewrapAudit], only Data is set.
type EncryptedAuditPiece struct {
	Data    []byte `json:"data,omitempty"`
	To      int64  `json:"to,omitempty"`
	Tag     string `json:"tag,omitempty"`
	Differs bool   `json:"differs,omitempty"` // there is no piece, because the file no longer has the bytes of the last one
}

// BackupOrder is the body of [BackupsTake].
type BackupOrder struct {
	DirectoryOnly bool `json:"directory_only,omitempty"` // leave out the shards
	Audit         bool `json:"audit,omitempty"`          // add the audit logs
}

// BackupErrorTrailer is the HTTP trailer that says why a backup ended early.
const BackupErrorTrailer = "Cloakroom-Error"

// SavedBackup is the body of [BackupsNote]: the signed manifest of a backup that was stored and verified.
type SavedBackup struct {
	Manifest  []byte `json:"manifest"`
	Signature []byte `json:"signature"`
}

// BackupComparison answers [BackupsCompare].
type BackupComparison struct {
	Changed bool `json:"changed"`          // the backup may lack a change; also true if the node cannot tell
	Undone  bool `json:"undone,omitempty"` // the next backup is urgent, after an undo or for a key rotation
	// UrgentIndex is the directory's log index of the last erasure, restriction, objection, hold, block, revocation, grant update
	// or confirmation of a new share.
	UrgentIndex uint64 `json:"urgent_index,omitempty"`
}

// BackupStore describes a folder of backups for [BackupsReport]. Without an ID, it removes the reports with that name.
type BackupStore struct {
	ID        string      `json:"id,omitempty"`
	Name      string      `json:"name"`
	MaxAgeSec uint32      `json:"max_age_s,omitempty"`
	EverySec  uint32      `json:"every_s,omitempty"`
	Oldest    [][2]uint64 `json:"oldest,omitempty"`    // by shard: generation and log index of the oldest snapshot
	Unbounded bool        `json:"unbounded,omitempty"` // some backups will not be deleted when they reach MaxAgeSec
	// UsableFrom is the time of the oldest backup that a revert can use, until UsableEpoch is retired.
	UsableFrom  time.Time `json:"usable_from,omitzero"`
	UsableEpoch int       `json:"usable_epoch,omitempty"`

	Saved    time.Time `json:"saved,omitzero"`     // when the last backup in the folder began
	By       string    `json:"by,omitempty"`       // the principal that saves there; by default the caller
	Failure  string    `json:"failure,omitempty"`  // why the last attempt has failed
	Earlier  int       `json:"earlier,omitempty"`  // backups from before a restore or a loss, which nothing deletes
	Diverged int       `json:"diverged,omitempty"` // backups of this cluster that are not in its history
	// Predecessor is the fingerprint of another cluster that saved people there until this one began to.
	Predecessor string `json:"predecessor,omitempty"`

	// Only the called node remembers the members below, until it stops.

	Stuck    string   `json:"stuck,omitempty"`     // names a file that the command cannot read or delete, and says why
	OnlyLogs []string `json:"only_logs,omitempty"` // the nodes with audit files that only the folder has

	// The same holds for the members below.

	AuditGap        string `json:"audit_gap,omitempty"`         // a running node whose log is not all saved, with the reason
	AuditNearlyFull bool   `json:"audit_nearly_full,omitempty"` // the audit logs take over 80 % of the room that the disk has for them
	// OtherHistory has the names of the one or two files that restore the latest of the Diverged backups. It needs level 11.
	OtherHistory []string `json:"other_history,omitempty"`
}

// The codes with which a [BackupStore.Failure] may begin, before a colon and its text.
const (
	FailureAbandoned  = "abandoned"   // `up` no longer saves to the folder
	FailureNotMounted = "not-mounted" // a command has found an empty folder in its place
	FailureHidden     = "hidden"      // 0.12.0 or older has used the folder while a disk was missing, and that disk now covers it
)

// HasFailureCode reports whether a [BackupStore.Failure] has that code.
func HasFailureCode(failure, code string) bool { return strings.HasPrefix(failure, code+": ") }

// BackupStores answers [BackupsStores].
type BackupStores struct {
	Level  uint32        `json:"level"` // of the cluster
	Stores []BackupStore `json:"stores,omitempty"`
}

// BackupStatus is the last backups of a cluster, and its last restore. A member is nil if there was none.
type BackupStatus struct {
	Backup          *LastBackup `json:"backup,omitempty"`
	DirectoryBackup *LastBackup `json:"directory_backup,omitempty"`
	Restore         *Restore    `json:"restore,omitempty"`
	Loader          *Loader     `json:"loader,omitempty"`
	// OldestBackup is the time of the oldest backup that was reported to this node since its start, and whose key is not retired.
	OldestBackup time.Time `json:"oldest_backup,omitzero"`
	// AuditFrom is the time from which this node's audit log is complete, after a deletion of old files or a recovery.
	AuditFrom time.Time `json:"audit_from,omitzero"`
}

// Loader is the node that loads lost shards from backups, in a cluster that keeps them only in memory.
type Loader struct {
	Node    string    `json:"node"`
	Folder  string    `json:"folder"`            // path or URL, as that node names it
	Removed bool      `json:"removed,omitempty"` // the node is no member any more, so lost shards wait for another one
	Backup  time.Time `json:"backup,omitzero"`   // when the backup began that it would load
	Failure string    `json:"failure,omitempty"` // why it cannot load a backup now
	Waiting []int     `json:"waiting,omitempty"` // the stopped shards of which no running node has a copy
	// Absent names the nodes that are down, and may still have one of those shards in memory. That shard is loaded only once
	// they have restarted, or were removed.
	Absent []string `json:"absent,omitempty"`
}

// LastBackup identifies the latest backup of one kind.
type LastBackup struct {
	Time time.Time `json:"time"`
	Hash string    `json:"hash"` // SHA-256 of its manifest, in hex
}

// Restore describes the restore of a cluster from backups.
type Restore struct {
	Time time.Time `json:"time"`
	// UnknownSince is the time after which the backups lack all erasures, revocations, restrictions, holds and blocks.
	UnknownSince time.Time `json:"unknown_since"`
	Accepted     bool      `json:"accepted"` // until custodians accept that gap, no value is shown or stored
	// EarlierRestore is set until then, if the backup is of a restored cluster.
	EarlierRestore *EarlierRestore `json:"earlier_restore,omitempty"`
}

// EarlierRestore says that a backup is of a cluster that was itself restored. Nothing in the backup shows whether that
// cluster had replaced the original, or was a rehearsal that lacks the original's later erasures.
type EarlierRestore struct {
	// UnknownSince is the earliest [Restore.UnknownSince] of those restores. It is zero if the node does not know it.
	UnknownSince time.Time `json:"unknown_since,omitzero"`
	// Incomplete says that there may have been a restore whose time the node does not know.
	Incomplete bool `json:"incomplete,omitempty"`
}

// String returns the warning for custodians and operators.
func (e *EarlierRestore) String() string {
	const consequence = "If that was a rehearsal, or the original went on serving, " +
		"erasures, revocations, restrictions, holds and blocks are unknown from "
	if e.UnknownSince.IsZero() {
		return "the backup is of a cluster that was itself restored or recovered. " + consequence +
			"an earlier time on. The node that restores the backup logs that time once it has its keys."
	}
	text := "the backup is of a cluster that was itself restored. " + consequence + e.UnknownSince.UTC().Format(time.RFC3339) + " on."
	if e.Incomplete {
		text += " It may have been restored before that too, at a time that it has not kept."
	}
	return text
}

// BackupBusyTrailer is "true" if the node was answering reads when a backup ended.
const BackupBusyTrailer = "Cloakroom-Busy"

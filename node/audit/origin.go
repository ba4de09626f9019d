package audit

import (
	"slices"
	"time"

	"cloakroom/internal/sysapi"
)

// Origin says to which of the logs with one name a saved file belongs.
type Origin int

const (
	// OriginUnknown says that the member with that name has listed no file.
	OriginUnknown Origin = iota
	// OriginLost is a log that no member writes. Only such a file may be returned to a node.
	OriginLost
	// OriginFormer is like OriginLost, but only a time or a marker says so. That is enough to keep a file, but not to
	// return it, because neither is signed.
	OriginFormer
	// OriginRunning is the log that a member writes.
	OriginRunning
	// OriginTrimmed is the part of a running or an ended log that audit.keep has deleted, as the directory confirms.
	OriginTrimmed
)

// BackupFile describes a file of which the backups have pieces.
type BackupFile struct {
	Node   string
	Start  time.Time // of its first entry, rounded down to a second; the zero time is before every log
	Own    bool      // the member with that name has it in its own log
	Copied bool      // a node has it in the copy of a log
	Marked bool      // the backups have a marker that an earlier node with that name wrote it
}

// OriginOf compares a saved file with the outlines and the files that the nodes have listed. It changes no argument.
// The pieces of a running or a trimmed log can expire, so a marker never assigns a file to either.
func OriginOf(f BackupFile, list *sysapi.AuditFileList) Origin {
	unconfirmed, listed := outlineFromFiles(f.Node, list.Files)
	confirmed := openOutline(f.Node, list.Chains)
	member := listed || f.Own || slices.Contains(list.Members, f.Node)
	onNoNode := !f.Own && !f.Copied

	// The member still has its first file, so another file of the same second counts as older.
	beforeFirstFile := unconfirmed.FromStart && !f.Own && f.Start.Unix() <= unconfirmed.Began.Unix()
	beforeOutline := confirmed.FromStart && f.Start.Unix() < confirmed.Began.Unix()
	switch {
	case slices.ContainsFunc(list.Chains, f.isTrimmedFrom):
		return OriginTrimmed
	case !member, beforeFirstFile:
		return OriginLost
	case !listed:
		return OriginUnknown
	case onNoNode && (beforeOutline || f.Marked):
		return OriginFormer
	}
	return OriginRunning
}

// isTrimmedFrom reports whether the file began between the start of a hash chain and its first kept entry.
func (f BackupFile) isTrimmedFrom(chain sysapi.AuditChain) bool {
	start := f.Start.Unix()
	return chain.Node == f.Node && chain.Began.Unix() <= start && start < chain.KeptSince.Unix()
}

// openOutline returns the directory's record of the hash chain that a member is writing, or the zero value. Below
// cluster level 7, there are no such records.
func openOutline(node string, chains []sysapi.AuditChain) sysapi.AuditChain {
	for _, chain := range chains {
		if chain.Node == node && chain.IsOpen() {
			return chain
		}
	}
	return sysapi.AuditChain{}
}

// outlineFromFiles infers when a member's hash chain began from the oldest file of its own log, without the directory.
// files has each log's oldest file first.
func outlineFromFiles(node string, files []sysapi.AuditFile) (_ sysapi.AuditChain, found bool) {
	for _, f := range files {
		if f.Node == node && f.Removed == "" {
			return sysapi.AuditChain{Began: f.Start, FromStart: f.First == 1}, f.First > 0
		}
	}
	return sysapi.AuditChain{}, false
}

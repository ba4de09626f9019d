package sysapi

// The kinds of a [Warning].
const (
	WarnClock       = "clock"
	WarnCertificate = "certificate"
	WarnAudit       = "audit"
	WarnPermissions = "permissions"
	WarnShareFiles  = "share-files"
	// WarnMemoryProtection says that the build or the kernel lets a memory dump contain secrets.
	WarnMemoryProtection = "memory-protection"
	// WarnBudget says that a principal, or one of its actors, has used up a budget.
	WarnBudget = "budget"
	// WarnUnusualWrites says that a principal has changed or erased unusually many people, or has reached a budget for that.
	WarnUnusualWrites = "unusual-writes"
	// WarnUnsafeTokens names the principals that can erase at once or change without a budget, although another has a delay.
	WarnUnsafeTokens = "unsafe-tokens"
	// WarnFlags says that a kind of flag is near its limit.
	WarnFlags = "flags-nearly-full"
	// WarnBackup says that changes have waited too long for a backup.
	WarnBackup = "backup-old"
	// WarnBackupFailed says that saving to a folder has failed or stopped.
	WarnBackupFailed = "backup-failed"
	// WarnBackupMixed says that a folder has backups of another history, or of the cluster that this one may have replaced by mistake.
	WarnBackupMixed = "backup-mixed"
	// WarnBackupLeft says that a folder has backups that nothing deletes any more.
	WarnBackupLeft = "backup-left"
	// WarnOldTokens names the principals whose tokens were in the folder that a restore has replaced.
	WarnOldTokens = "old-tokens"
	// WarnAuditLimit says that the audit log nears the limit of its disk, or that of audit.keep.
	WarnAuditLimit = "audit-limit"
	// WarnOldFolders is the kind of [Public.OldFolders].
	WarnOldFolders = "old-folders"
	// WarnRotation says that a phase of the key rotation has lasted too long.
	WarnRotation = "rotation-stuck"
	// WarnSearchIndex says that the search index waits for record memory.
	WarnSearchIndex = "search-index"
	// WarnBusyPrincipal names the principal whose large requests have waited or been refused most.
	WarnBusyPrincipal = "busy-principal"
	// WarnMemoryFull says that the node has just refused a write. `health` counts it as a problem.
	WarnMemoryFull = "memory-full"
	// WarnReplicaStopped says that a replica has failed and not caught up since. `health` counts it as a problem.
	WarnReplicaStopped = "replica-stopped"
	// WarnDiskFailed says that the node's folder was deleted, or its disk has failed or is frozen. `health` counts it as a problem.
	WarnDiskFailed = "disk-failed"
	// WarnFileDamaged names the damaged file of a replica that has not been replaced yet.
	WarnFileDamaged = "file-damaged"
	// WarnSetAside names the folder in which a node keeps logs that may hold writes which a shard lacks.
	WarnSetAside = "set-aside"
	// WarnDiskSlow and WarnStalling name a node that runs, and delays every commit that needs its vote.
	WarnDiskSlow = "disk-slow"
	WarnStalling = "node-stalling"
)

// AwaitCompaction replaces the advice to add memory while compaction is freeing some.
const AwaitCompaction = "wait, and add no memory yet, because compaction is freeing the room of erased values"

// GatewayTokens begins the text of a [WarnUnsafeTokens] about the principals that `gateway init` has made.
const GatewayTokens = "the gateway writes for everybody who signs in"

// Warning is something on one node that a person should fix.
type Warning struct {
	Kind   string `json:"kind"`
	Text   string `json:"text"` // names the node and the fault
	Action string `json:"action"`
}

// DiskFailed reports whether the node has a warning of the kind WarnDiskFailed. It then has no other.
func (c *Condition) DiskFailed() bool {
	return len(c.Warnings) > 0 && c.Warnings[0].Kind == WarnDiskFailed
}

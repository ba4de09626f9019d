package feature

// Every cluster that serves has the features in this file. They matter only to the code that replays an old log or
// opens an old snapshot, and the lint rule replay-gate keeps them out of all other code. They never change.

// The old levels that such code needs as numbers.
const (
	Recovered     = 1 // the lowest of a cluster after a recovery
	FirstOfShards = 2 // the lowest that a shard stores
)

func (l Level) Approvals() bool         { return l >= 1 }         // a second person approves an action, and access.strict demands that
func (l Level) ExpiringApprovers() bool { return l >= 1 }         // a principal whose grant has an expiry counts as an approver
func (l Level) LedgerTombstones() bool  { return l >= 1 }         // the ledger is larger, and keeps the version and domain of each tombstone
func (l Level) LevelChecks() bool       { return l >= 1 }         // a node is asked for its level before it joins, and marks its folder with the cluster's
func (l Level) PositionReports() bool   { return l >= 1 }         // nodes report the positions of their logs to the directory
func (l Level) RetentionDates() bool    { return l >= 1 }         // a record says when its value was collected and written
func (l Level) Rights() bool            { return l >= 1 }         // the action rights, and restrictions, objections, holds and blocked sources
func (l Level) ShardLogsOnDisk() bool   { return l >= 1 }         // shards can keep their logs on disk
func (l Level) ShardRecovery() bool     { return l >= Recovered } // a group recovers from one copy, and a shard records its loss
func (l Level) SignedLog() bool         { return l >= 1 }         // the directory's log is signed

func (l Level) DualControl() bool   { return l >= 2 }             // the setting access.dual_control
func (l Level) FieldRestore() bool  { return l >= 2 }             // a retired field keeps its retention, and can be restored
func (l Level) KeyRotation() bool   { return l >= 2 }             // keys and shares can be replaced
func (l Level) LargeBudgets() bool  { return l >= 2 }             // debits and snapshots hold people in binary, and a large budget only counts them
func (l Level) ShardLevels() bool   { return l >= FirstOfShards } // a shard stores the cluster's level
func (l Level) StopAtUnknown() bool { return l >= 2 }             // a replica stops at a command that it does not know

func (l Level) BlockOwners() bool        { return l >= 3 } // a blocked source names the person who was erased with it
func (l Level) BrowserGrantEpochs() bool { return l >= 3 } // a browser grant that has ended stays ended
func (l Level) KnownTokens() bool        { return l >= 3 } // the directory records which tokens one person may know
func (l Level) PackedActors() bool       { return l >= 3 } // the accounts of actors are packed, and one debit can charge many
func (l Level) RetiredFieldReview() bool { return l >= 3 } // the directory demands an approval for changes of retired fields

func (l Level) FlagLimitsByKind() bool { return l >= 4 } // each kind of flag has a limit of its own
func (l Level) SharedLedgerRows() bool { return l >= 4 } // cleared fields share a row of the ledger, whose limit leaves out whole subjects
func (l Level) SinglePersonEnd() bool  { return l >= 4 } // a single-person cluster can become one of several people

func (l Level) BackupWarnings() bool { return l >= 5 } // the directory knows every folder of backups, and why saving to it has stopped
func (l Level) RecordedStarts() bool { return l >= 5 } // the directory lists the starts of nodes, which tell a copy of the cluster from the original
func (l Level) TakeBack() bool       { return l >= 5 } // flags can link a pair of people, as releases up to 0.12.0 did

func (l Level) AuditChains() bool { return l >= 7 } // the directory says which audit entries must exist

func (l Level) ExpiredSlots() bool { return l >= 8 } // a new cluster records in which slots a subject has expired
func (l Level) LargeGroups() bool  { return l >= 8 } // a group can have a replica on each of 64 nodes
func (l Level) ReadReplicas() bool { return l >= 8 } // the setting cluster.read_replicas

func (l Level) StoredFounding() bool { return l >= 9 } // a new cluster stores the level at which it was founded

func (l Level) ApprovalTargets() bool { return l >= 10 } // an approval names what it is about, and ends when that changes
func (l Level) BackupLoader() bool    { return l >= 10 } // the directory knows which node loads lost shards from backups, and the period of a loss
func (l Level) RestoreHistory() bool  { return l >= 10 } // a restore keeps the time of the restores before it

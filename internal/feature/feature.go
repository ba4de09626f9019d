// Package feature names what each cluster level adds. Other code asks for a name, and never compares a level with a
// number. The first release has level 0, and a released level never changes. See cluster/directory/DESIGN.md.
package feature

// The levels that code needs as numbers.
const (
	Newest        = 11 // the newest that this program supports; to open the next level, add one
	Floor         = 10 // the lowest at which a node serves; a start raises an older cluster to it
	Recovered     = 1  // the lowest of a cluster after a recovery
	FirstOfShards = 2  // the lowest that a shard stores
	FirstOfExpiry = 8  // the lowest with [Level.ExpiredSlots]
)

// FloorRelease is the first release that supports [Floor].
const FloorRelease = "0.12.0"

// Level is the level of a cluster, or the newest that a program supports. Each method reports whether it has one feature.
type Level uint32

// Supported reports whether a node can serve at this level. Below it, only the directory runs.
func (l Level) Supported() bool { return l >= Floor }

func (l Level) Approvals() bool         { return l >= 1 }         // a second person approves an action, and access.strict demands that
func (l Level) AuditQueries() bool      { return l >= 1 }         // nodes answer queries of their audit logs
func (l Level) Budgets() bool           { return l >= 1 }         // a grant limits how many people it reads
func (l Level) Canaries() bool          { return l >= 1 }         // reading a marked person raises an alarm
func (l Level) ClockRewind() bool       { return l >= 1 }         // a shard's clock can be set back
func (l Level) ExpiringApprovers() bool { return l >= 1 }         // a principal whose grant has an expiry counts as an approver
func (l Level) ExpiryEvents() bool      { return l >= 1 }         // an expiry notifies watchers, and gives the subject a new version
func (l Level) FullDiskReports() bool   { return l >= 1 }         // nodes tell each other that their disk is nearly full
func (l Level) LedgerTombstones() bool  { return l >= 1 }         // the ledger is larger, and keeps the version and domain of each tombstone
func (l Level) LevelChecks() bool       { return l >= 1 }         // a node is asked for its level before it joins, and marks its folder with the cluster's
func (l Level) MultilineText() bool     { return l >= 1 }         // a text field may hold line breaks
func (l Level) PositionReports() bool   { return l >= 1 }         // nodes report the positions of their logs to the directory
func (l Level) RetentionDates() bool    { return l >= 1 }         // a record says when its value was collected and written
func (l Level) Rights() bool            { return l >= 1 }         // the action rights, and restrictions, objections, holds and blocked sources
func (l Level) ShardLogsOnDisk() bool   { return l >= 1 }         // shards can keep their logs on disk
func (l Level) ShardRecovery() bool     { return l >= Recovered } // a group recovers from one copy, and a shard records its loss
func (l Level) SignedLog() bool         { return l >= 1 }         // the directory's log is signed
func (l Level) SourceTies() bool        { return l >= 1 }         // a source records its issuer, and can be tied to a stored person
func (l Level) TokenRotation() bool     { return l >= 1 }         // a token can be replaced, and handed over as a single-use code

func (l Level) Actors() bool          { return l >= 2 }             // a grant can require an actor
func (l Level) Backups() bool         { return l >= 2 }             // a running cluster can be backed up
func (l Level) DualControl() bool     { return l >= 2 }             // the setting access.dual_control
func (l Level) ExpiryAudit() bool     { return l >= 2 }             // the audit log records expiries
func (l Level) FieldRestore() bool    { return l >= 2 }             // a retired field keeps its retention, and can be restored
func (l Level) FiveVoters() bool      { return l >= 2 }             // the directory can have five voters
func (l Level) FlagLinks() bool       { return l >= 2 }             // a secondary pseudonym has the flags of the person's first pseudonym
func (l Level) GrantUpdates() bool    { return l >= 2 }             // a principal's grant can be changed
func (l Level) HashedVersions() bool  { return l >= 2 }             // versions differ from domain to domain
func (l Level) KeyRotation() bool     { return l >= 2 }             // keys and shares can be replaced
func (l Level) LargeBudgets() bool    { return l >= 2 }             // debits and snapshots hold people in binary, and a large budget only counts them
func (l Level) ProtectedFields() bool { return l >= 2 }             // a field can be slow or sealed
func (l Level) Search() bool          { return l >= 2 }             // a field can be searched, or be unique
func (l Level) ShardLevels() bool     { return l >= FirstOfShards } // a shard stores the cluster's level
func (l Level) StopAtUnknown() bool   { return l >= 2 }             // a replica stops at a command that it does not know
func (l Level) UsageReports() bool    { return l >= 2 }             // a program answers the call wire.Usage

func (l Level) BlockOwners() bool        { return l >= 3 } // a blocked source names the person who was erased with it
func (l Level) BrowserGrantEpochs() bool { return l >= 3 } // a browser grant that has ended stays ended
func (l Level) FieldComparison() bool    { return l >= 3 } // a field can have compare and region
func (l Level) KnownTokens() bool        { return l >= 3 } // the directory records which tokens one person may know
func (l Level) PackedActors() bool       { return l >= 3 } // the accounts of actors are packed, and one debit can charge many
func (l Level) ProvisionalPeople() bool  { return l >= 3 } // a person can be stored before anybody has claimed them
func (l Level) RetiredFieldReview() bool { return l >= 3 } // the directory demands an approval for changes of retired fields
func (l Level) SortedSearch() bool       { return l >= 3 } // a search can have an order
func (l Level) WordSearch() bool         { return l >= 3 } // a search ignores punctuation, and can cover several fields

func (l Level) BackupReports() bool      { return l >= 4 } // the directory knows folders of backups, and the log indexes of the last backup
func (l Level) DeferredSecondVote() bool { return l >= 4 } // a second voter waits for a third
func (l Level) FlagLimitsByKind() bool   { return l >= 4 } // each kind of flag has a limit of its own
func (l Level) RemoveDead() bool         { return l >= 4 } // the setting cluster.remove_dead
func (l Level) Revert() bool             { return l >= 4 } // changes can be reverted from a backup
func (l Level) ScheduledErasure() bool   { return l >= 4 } // a person is hidden now, and erased after a delay
func (l Level) SharedLedgerRows() bool   { return l >= 4 } // cleared fields share a row of the ledger, whose limit leaves out whole subjects
func (l Level) SinglePersonEnd() bool    { return l >= 4 } // a single-person cluster can become one of several people
func (l Level) SourceReplacement() bool  { return l >= 4 } // a person's source can be replaced
func (l Level) WriteLimits() bool        { return l >= 4 } // a grant has budgets for erasures and changes, and a delay for erasures

func (l Level) BackupWarnings() bool  { return l >= 5 } // the directory knows every folder of backups, and why saving to it has stopped
func (l Level) RecordedStarts() bool  { return l >= 5 } // the directory lists the starts of nodes, which tell a copy of the cluster from the original
func (l Level) ScheduledBlocks() bool { return l >= 5 } // a scheduled erasure can block the person's sources until it is cancelled
func (l Level) TakeBack() bool        { return l >= 5 } // a takeover of a source is recorded, and can be undone

func (l Level) HashedErasurePages() bool { return l >= 6 } // the pages of the list of scheduled erasures differ from domain to domain

func (l Level) AuditChains() bool { return l >= 7 } // the directory says which audit entries must exist

func (l Level) ExpiredSlots() bool { return l >= 8 } // a new cluster records in which slots a subject has expired
func (l Level) LargeGroups() bool  { return l >= 8 } // a group can have a replica on each of 64 nodes
func (l Level) LargeLogs() bool    { return l >= 8 } // a shard's log on disk grows with its state
func (l Level) JoinLevels() bool   { return l >= 8 } // a program must state its level before it is registered, and before it gets the keys
func (l Level) ReadReplicas() bool { return l >= 8 } // the setting cluster.read_replicas

func (l Level) StoredFounding() bool { return l >= 9 } // a new cluster stores the level at which it was founded
func (l Level) Workloads() bool      { return l >= 9 } // a principal can be bound to the JWTs of a trusted platform

func (l Level) ApprovalTargets() bool     { return l >= 10 } // an approval names what it is about, and ends when that changes
func (l Level) BackupLoader() bool        { return l >= 10 } // the directory knows which node loads lost shards from backups, and the period of a loss
func (l Level) KeysWithoutKid() bool      { return l >= 10 } // every node accepts a JWT without kid among several keys
func (l Level) MemoryOnlyMark() bool      { return l >= 10 } // the directory knows that a node runs with `up --memory-only`
func (l Level) PlatformClaims() bool      { return l >= 10 } // a platform names its audience, and the claim that identifies a workload
func (l Level) RestoreHistory() bool      { return l >= 10 } // a restore keeps the time of the restores before it
func (l Level) UndrainedRetirement() bool { return l >= 10 } // a program that knows this level can end its audit log without a drain
func (l Level) UniqueChecks() bool        { return l >= 10 } // a search can also read the reservations of unique values

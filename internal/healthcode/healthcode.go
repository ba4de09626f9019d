// Package healthcode defines the codes of the findings of `cloakroom health`, and one table that names and explains them.
// Nodes use the same codes as the kinds of their warnings. CONTRIBUTING.md says how to add a finding.
package healthcode

// Code says what a finding is about. Its number may change, so store and send only its [Code.String], which scripts rely on.
type Code int

// The codes, in the order of docs/reference/health.md. Each has a row in table.go.
const (
	Unreachable Code = iota
	NodeDown
	LinkDown
	DiskSlow
	NodeStalling
	NodeSlow
	CutOff
	NoMajority

	Starting
	Stopping
	Removed
	Empty
	KeptOut
	NotReady

	NodesMissing
	NoLeader
	CatchingUp
	ReplicasMissing
	ReplicaStopped
	WritesRefused
	NoRedundancy
	ZoneMajority
	ZoneUnknown
	MemoryOnly
	Draining
	Unwiped

	Sealed
	NodeWaits
	Permissions
	ShareFiles
	MemoryProtection
	RotationStuck

	DiskFailed
	ShardStopped
	AwaitsBackup
	FileDamaged
	Loss
	SetAside
	DirectoryLost
	OldFolders
	Duplicates
	Uncounted

	Restored
	BackupOld
	BackupFailed
	BackupMixed
	BackupLeft
	LoaderFailed
	NoLoader
	OldTokens

	DiskFull
	DiskLow
	MemoryFull
	MemoryLow
	MemoryFilling
	BusyPrincipal
	SearchIndex
	Unclaimed
	Retention
	NodeTooSmall
	Capacity
	Ledger
	FlagsNearlyFull

	AuditUnavailable
	Audit
	AuditLimit

	Budget
	UnusualWrites
	UnsafeTokens
	PlatformKeys

	Clock
	Certificate

	MixedVersions
	OldProgram
	OldLevel

	count // the number of codes
)

// String returns the name of c, such as "node-down".
func (c Code) String() string { return table[c].name }

// IsProblem reports whether a finding with this code means that the cluster is not well.
func (c Code) IsProblem() bool { return table[c].severity == problem }

// IsNote reports whether a finding with this code never needs an action.
func (c Code) IsNote() bool { return table[c].severity == note }

// Matches reports whether name is the name of one of the codes.
func Matches(name string, codes ...Code) bool {
	for _, c := range codes {
		if c.String() == name {
			return true
		}
	}
	return false
}

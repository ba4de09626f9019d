// Package feature names what each cluster level adds. Other code asks for a name, and never compares a level with a
// number. The first release has level 0, and a released level never changes. See cluster/directory/DESIGN.md.
//
// This file has the levels at which a node serves, and replay.go the older ones.
package feature

const (
	// Newest is the newest level that this program supports. To open the next level, add one.
	Newest = 11
	// Floor is the lowest level at which a node serves. A start raises an older cluster to it.
	Floor = 10
	// FloorRelease is the first release that supports Floor.
	FloorRelease = "0.12.0"
)

// Level is the level of a cluster, or the newest that a program supports. Each method reports whether it has one feature.
type Level uint32

// Supported reports whether a node can serve at this level. Below it, only the directory runs.
func (l Level) Supported() bool { return l >= Floor }

// JoinTokenEnd reports whether a join token ends with its maker's access, and readmits no node that was removed after it was made.
func (l Level) JoinTokenEnd() bool { return l >= 11 }

// RewrapAfterRestart reports whether a key rotation repeats its rewrap when a shard begins a new generation.
func (l Level) RewrapAfterRestart() bool { return l >= 11 }

// LoginLinks reports whether the directory of a memory-only cluster records the pseudonym of each login.
func (l Level) LoginLinks() bool { return l >= 11 }

// AllWritesListed reports whether every node includes new people in the list of all principals' writes.
func (l Level) AllWritesListed() bool { return l >= 11 }

// PlannedStops reports whether the directory records the nodes that were reported as safe to stop.
func (l Level) PlannedStops() bool { return l >= 11 }

// RevertibleRows reports whether the ledger can record cleared fields whose values a revert may bring back.
func (l Level) RevertibleRows() bool { return l >= 11 }

// OtherHistoryFiles reports whether every node accepts a report on a folder that names the backups of another history.
func (l Level) OtherHistoryFiles() bool { return l >= 11 }

// SignInByName reports whether naming the gateway's field widens a grant for all fields.
func (l Level) SignInByName() bool { return l >= 11 }

// OwnErasures reports whether a scheduled erasure records who has asked for it, and that its person has lost a value.
func (l Level) OwnErasures() bool { return l >= 11 }

package sysapi

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"cloakroom/internal/actions"
)

// BackupsRevert takes a [RevertOrder] as one line of JSON, followed by its backups.
var BackupsRevert = Endpoint[Upload, Reverted]{Method: "POST", Path: "/v1/sys/backups/revert", Name: "revert-from-backup",
	Needs: needs(actions.Operate), Audited: true, Doc: "restores the values of listed people from a backup"}

// MaxReverted is the most rows in one [RevertOrder].
const MaxReverted = 20_000

// RevertOrder says whose changes to undo.
type RevertOrder struct {
	People []Damage `json:"people"`
	// Parts has the [DamageHash] of each part of a list that is split over several calls, so that one approval covers them all.
	Parts []string `json:"parts,omitempty"`
	// Backups replaces Parts if the list needs several backups. It has each pair of a part and a backup, the oldest backup of a
	// part first. Those of this part follow the order, back to back. Without Backups, one backup follows.
	Backups []RevertBackup `json:"backups,omitempty"`

	DryRun     bool `json:"dry_run,omitempty"`
	Overwrite  bool `json:"overwrite,omitempty"`   // also revert fields that others have written since the backup
	AcceptGaps bool `json:"accept_gaps,omitempty"` // go on although the audit logs may lack such writes
}

// RevertBackup names a backup that one part of a list needs.
type RevertBackup struct {
	Part      string    `json:"part"` // the [DamageHash] of the part
	Hash      string    `json:"hash"` // the SHA-256 of the backup's manifest, in hex
	Size      int64     `json:"size"`
	Completed time.Time `json:"completed"` // when the last snapshot of a shard was taken
}

// LastBefore returns the number of the last of the sorted backups that has no write from t on, or -1.
func LastBefore(backups []RevertBackup, t time.Time) int {
	// Completed has only milliseconds.
	i, _ := slices.BinarySearchFunc(backups, t.Truncate(time.Millisecond), func(b RevertBackup, t time.Time) int { return b.Completed.Compare(t) })
	return i - 1
}

// Damage describes the changes of one person that a revert undoes: those that Principal began from First to Last.
type Damage struct {
	ID        string    `json:"id"`
	Actions   []string  `json:"actions,omitempty"` // if Actions and Fields are both empty, every change is undone
	Fields    []string  `json:"fields,omitempty"`
	Principal string    `json:"principal,omitempty"` // empty: any
	First     time.Time `json:"first"`
	Last      time.Time `json:"last"`
}

// DamageHash returns the SHA-256 of a list, in hex.
func DamageHash(list []Damage) string {
	sum := sha256.New()
	for _, d := range list {
		fmt.Fprintf(sum, "%q %q %q %q %d %d\n", d.ID, d.Actions, d.Fields, d.Principal, d.First.UnixMicro(), d.Last.UnixMicro())
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// Reverted answers a [RevertOrder]. After a dry run it says what would happen.
type Reverted struct {
	People []RevertedPerson `json:"people"` // in the order of the request
	List   string           `json:"list"`   // the hash of the whole list, as an approver sees it
	Gaps   []AuditGap       `json:"gaps,omitempty"`
	// PeriodEnd is set if the list reaches beyond the request for approval. No later change is undone.
	PeriodEnd time.Time `json:"period_end,omitzero"`
}

// RevertedPerson is the result for one [Damage].
type RevertedPerson struct {
	ID        string   `json:"id"`
	Fields    []string `json:"fields,omitempty"`    // the fields that were reverted
	Cancelled bool     `json:"cancelled,omitempty"` // a scheduled erasure was cancelled
	// Skipped has each reason for which something was not undone, with its fields if it concerns only some.
	Skipped map[string][]string `json:"skipped,omitempty"`
}

// The reasons in [RevertedPerson.Skipped]. docs/operate/undo.md explains them.
const (
	SkipCannotUndo    = "cannot-undo"
	SkipChangedBefore = "changed-before"
	SkipChangedSince  = "changed-since"
	SkipErased        = "erased"
	SkipErasureLost   = "erasure-lost"
	SkipErasureStands = "erasure-stands"
	SkipExpired       = "expired"
	SkipFailed        = "failed"
	SkipHeld          = "held"
	SkipLinksLost     = "links-lost"
	SkipMarked        = "marked"
	SkipNotInBackup   = "not-in-backup"
	SkipProvisional   = "provisional"
	SkipValueTaken    = "value-taken"
)

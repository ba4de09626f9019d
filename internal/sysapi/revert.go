package sysapi

import (
	"crypto/sha256"
	"fmt"
	"time"

	"cloakroom/internal/actions"
)

// BackupsRevert takes a [RevertOrder] as one line of JSON, followed by a backup.
var BackupsRevert = Endpoint[Upload, Reverted]{Method: "POST", Path: "/v1/sys/backups/revert", Name: "revert-from-backup",
	Needs: needs(actions.Operate), Audited: true, Doc: "restores the values of listed people from a backup"}

// MaxReverted is the most rows in one [RevertOrder].
const MaxReverted = 20_000

// RevertOrder says whose changes to undo.
type RevertOrder struct {
	People []Damage `json:"people"`
	// Parts has the [DamageHash] of each part of a list that is split over several calls, so that one approval covers them all.
	Parts []string `json:"parts,omitempty"`

	DryRun     bool `json:"dry_run,omitempty"`
	Overwrite  bool `json:"overwrite,omitempty"`   // also revert fields that others have written since the backup
	AcceptGaps bool `json:"accept_gaps,omitempty"` // go on although the audit logs may lack such writes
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
	SkipChangedBefore = "changed-before"
	SkipChangedSince  = "changed-since"
	SkipErased        = "erased"
	SkipErasureStands = "erasure-stands"
	SkipExpired       = "expired"
	SkipFailed        = "failed"
	SkipHeld          = "held"
	SkipLinksLost     = "links-lost"
	SkipNotInBackup   = "not-in-backup"
	SkipProvisional   = "provisional"
	SkipValueTaken    = "value-taken"
)

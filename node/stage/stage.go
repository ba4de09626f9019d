// Package stage says how far a node has come since it started.
package stage

import (
	"log/slog"
	"sync/atomic"

	"cloakroom"
)

// Stage is how far the life of a node has come.
type Stage uint32

// The stages, in the order in which they come; a node skips what it need not
// go through.
const (
	Opening  Stage = iota // nothing answers yet
	Joining               // it asks to be taken in
	Sealed                // its port is open; it has no keys
	Pending               // the same, and a custodian must admit it first
	Starting              // it has its keys, and brings up the directory and the shards
	Ready                 // it answers
	Removed               // the cluster has removed it
)

// String returns the stage's name, as status and logs have it.
func (s Stage) String() string {
	switch s {
	case Joining:
		return "joining"
	case Sealed:
		return "sealed"
	case Pending:
		return "pending"
	case Ready:
		return "ready"
	case Removed:
		return "removed"
	default:
		return "starting"
	}
}

// Err returns why a node of this stage answers no request, nil if it does.
func (s Stage) Err() error {
	switch s {
	case Ready:
		return nil
	case Sealed:
		return cloakroom.ErrSealed
	case Pending:
		return errPending
	case Removed:
		return errGone
	default:
		return cloakroom.ErrStarting
	}
}

// errPending is what a node answers that a custodian has to admit.
var errPending = cloakroom.Because(cloakroom.ErrSealed, "this node waits until a custodian admits it: ask another one")

// errGone is what a removed node answers.
var errGone = cloakroom.Because(cloakroom.ErrStarting, "this node was removed from the cluster: ask another one")

// Tracker holds the stage of one node. It is safe for concurrent use.
//
// A node builds what a stage needs before it sets that stage. So code that reads
// Starting or Ready may use the cluster and the keys.
type Tracker struct {
	Logger *slog.Logger
	now    atomic.Uint32
}

// Get returns the current stage.
func (t *Tracker) Get() Stage { return Stage(t.now.Load()) }

// Set changes the stage, and logs the change.
func (t *Tracker) Set(s Stage) {
	if Stage(t.now.Swap(uint32(s))) != s {
		t.Logger.Info("stage of the node", "stage", s.String())
	}
}

// Unsealed returns nil if the node has its keys and belongs to the cluster. Its
// shards may still be starting.
func (t *Tracker) Unsealed() error {
	if s := t.Get(); s != Starting {
		return s.Err()
	}
	return nil
}

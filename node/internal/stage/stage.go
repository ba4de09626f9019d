// Package stage tracks how far a node has come since it started.
//
// The node sets a [Tracker] as it starts. Request handlers read the tracker to learn whether they may use the
// cluster and the keys, and [Stage.Err] gives them the error to return if not.
package stage

import (
	"log/slog"
	"sync/atomic"

	"cloakroom"
)

// Stage is a step in a node's start-up, or its removal.
type Stage uint32

// The stages, in order. A node skips the stages that it does not need.
const (
	Opening  Stage = iota // nothing answers yet
	Joining               // the node asks to join a cluster
	Sealed                // the node's cluster port is open, but it has no keys
	Pending               // like Sealed, and a custodian must admit it first
	Starting              // the node has its keys, and brings up the directory and the shards
	Ready                 // the node answers requests
	Removed               // the cluster has removed it
)

// String returns the name of the stage, as the status and the log show it.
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

// Err returns the error with which a node in this stage refuses requests, or nil if it is ready.
func (s Stage) Err() error {
	switch s {
	case Ready:
		return nil
	case Sealed:
		return cloakroom.ErrSealed
	case Pending:
		return errPending
	case Removed:
		return errRemoved
	default:
		return cloakroom.ErrStarting
	}
}

// errPending is the answer of a node that waits for admission.
var errPending = cloakroom.Because(cloakroom.ErrSealed, "this node waits until a custodian admits it: ask another one")

// errRemoved is the answer of a removed node.
var errRemoved = cloakroom.Because(cloakroom.ErrStarting, "this node was removed from the cluster: ask another one")

// Tracker holds the stage of one node. It is safe for concurrent use.
//
// A node builds the parts that a stage needs before it sets that stage. So code that reads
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

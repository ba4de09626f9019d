// Package upgrade raises the level of a cluster without an operator: to [feature.Floor] when a node starts, and to the
// newest level once every member has run this program for a day. DESIGN.md has the reasons.
//
// It sees no key and no value. An [Upgrader] is safe for concurrent use.
package upgrade

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"cloakroom/internal/problem"
	"cloakroom/node/internal/self"
)

// Upgrader raises the level of one node's cluster.
type Upgrader struct {
	node    *self.Node
	changed chan struct{} // wakes Run when the countdown must be saved

	mu        sync.Mutex
	countdown countdown
	jobCalled bool // a backup job has called this run of the node, with any program
	awaited   Awaited
}

// New returns the Upgrader of a node. Call it before the node opens its log of the directory.
func New(node *self.Node) *Upgrader {
	return &Upgrader{node: node, changed: make(chan struct{}, 1), countdown: loadCountdown(node.Folder)}
}

const raiseFailed = "the cluster's level was not raised, so the node tries again"

// raise raises the level, between two entries of the audit log.
func (u *Upgrader) raise(ctx context.Context, level uint32) error {
	target := fmt.Sprintf("from %d to %d", u.node.Cluster.Directory().Settings.Level, level)
	if err := u.node.RecordOwn("raise-level", target, "intent"); err != nil {
		return fmt.Errorf("write the audit log: %w", err)
	}
	err := u.node.Cluster.RaiseLevel(ctx, level)
	return errors.Join(err, u.node.RecordOwn("raise-level", target, problem.Outcome(err)))
}

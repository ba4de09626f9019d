package cluster

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/internal/topology"
)

// LeasedView is an immutable view of the directory, together with its lease.
type LeasedView = local.LeasedView

// Incarnation returns the ID of this incarnation, which is new at every start of the node.
func (c *Cluster) Incarnation() string { return c.local.Incarnation }

// Directory returns the newest view of the directory. It is immutable.
func (c *Cluster) Directory() *directory.View { return c.local.Directory() }

// LeasedView returns the newest view of the directory with its lease. The pointer stays the same until
// a newer view is published.
func (c *Cluster) LeasedView() *LeasedView { return c.local.Views.Current() }

// ViewLease returns for how long a node may use a view without hearing from the directory.
func (c *Cluster) ViewLease() time.Duration { return c.local.ViewLength() }

// ViewChanged returns a channel that is closed when a newer view is published.
func (c *Cluster) ViewChanged() <-chan struct{} { return c.local.Views.Changed() }

// ProposeDirectory applies one command to the directory, whichever node leads it, and returns
// once this node's view includes the change. The error concerns only the delivery, as with
// [Cluster.Propose]. [directory.Result.Err] says whether the directory accepted the command.
func (c *Cluster) ProposeDirectory(ctx context.Context, cmd *directory.Command) (directory.Result, error) {
	return c.dirClient.ProposeDirectory(ctx, cmd)
}

// Order is like ProposeDirectory, but returns the directory's refusal as the error.
func (c *Cluster) Order(ctx context.Context, cmd *directory.Command) error {
	return c.dirClient.Order(ctx, cmd)
}

// RecordErasure adds e to the directory's ledger and returns once it is committed. It is
// idempotent. Erasures that arrive while a command is in flight share the next command.
//
// [cloakroom.ErrMalformed] means that e does not match the directory. If ctx ends first, the
// error is [cloakroom.ErrOutcomeUnknown] if e was sent, and [cloakroom.ErrUnavailable] if not.
// [cloakroom.ErrMemoryFull] means that the ledger is full, and [cloakroom.ErrOverloaded] that
// too many erasures are queued.
func (c *Cluster) RecordErasure(ctx context.Context, e directory.Erasure) error {
	return c.dirClient.RecordErasure(ctx, e)
}

// OfferErasure adds e to the directory's ledger in the background, as soon as the directory has a leader. It drops e
// if the ledger is half full, if too many offers are queued, or if the node stops first.
func (c *Cluster) OfferErasure(e directory.Erasure) { c.dirClient.OfferErasure(e) }

// Known returns this node's view or, if that is newer, the directory as replayed from the log on
// disk. The result may include uncommitted changes.
func (c *Cluster) Known() *directory.View { return c.local.LatestView() }

// NextSealingNumber allocates a subkey number that was never used before. An unknown outcome
// may waste a number, which is harmless. It does not wait for this node's view, because the local
// disk may be stalled, and the number is in the result.
func (c *Cluster) NextSealingNumber(ctx context.Context) (cloakroom.SealingNumber, error) {
	result, err := c.dirClient.Change(ctx, &directory.Command{NextSealing: &directory.NextSealing{}})
	if err == nil {
		err = result.Err()
	}
	if err != nil {
		return 0, fmt.Errorf("take subkey number: %w", err)
	}
	return result.SealingNumber, nil
}

// KeepAuditHead stores the head of this node's audit log in the directory: the sequence number
// of the latest entry, and the hash over all entries.
func (c *Cluster) KeepAuditHead(ctx context.Context, seq uint64, hash [32]byte) error {
	return c.ReportAuditLog(ctx, directory.PutAuditHead{Head: directory.AuditHead{Seq: seq, Hash: hash}})
}

// ReportAuditLog is like KeepAuditHead for a whole report. It fills in the head's node, incarnation and time.
func (c *Cluster) ReportAuditLog(ctx context.Context, report directory.PutAuditHead) error {
	report.Head.Node = c.local.Name
	report.Head.Incarnation = c.local.Incarnation
	report.Head.At = c.local.Config.Clock.Now().UnixMilli()
	if err := c.Order(ctx, &directory.Command{PutAuditHead: &report}); err != nil {
		return fmt.Errorf("keep audit head: %w", err)
	}
	return nil
}

// AuditHeads returns the audit heads in the local directory replica; see
// [directory.Machine.AuditHeads].
func (c *Cluster) AuditHeads() []directory.AuditHead {
	if m := c.groups.Dir.Member(); m != nil {
		return m.DirState.AuditHeads()
	}
	return nil
}

// AuditState returns which audit entries must exist, according to the local directory replica.
func (c *Cluster) AuditState() directory.AuditState {
	if m := c.groups.Dir.Member(); m != nil {
		return m.DirState.AuditState()
	}
	return directory.AuditState{}
}

// orderIfMajority applies an operator's command, but fails at once if the directory has no majority. what prefixes the error.
func (c *Cluster) orderIfMajority(ctx context.Context, what string, cmd *directory.Command) error {
	err := c.checkMajority()
	if err == nil {
		err = c.Order(ctx, cmd)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// HasMajority reports whether the directory has a majority, as far as this node can tell.
func (c *Cluster) HasMajority() bool { return c.checkMajority() == nil }

// MemoryShardsHaveMajority reports whether most voters of each shard in memory run, and still have their logs.
func (c *Cluster) MemoryShardsHaveMajority() bool {
	view := c.Directory()
	for _, s := range view.Shards {
		var votes topology.Quorum
		for _, r := range s.Replicas {
			node, _ := view.Node(r.Node)
			runs := r.Node == c.local.Name || c.net.Tracker.IsAlive(&node)
			votes.Add(r.State, runs && view.LogSurvives(&r))
		}
		if s.OnlyInMemory() && !votes.Majority() {
			return false
		}
	}
	return true
}

// checkMajority returns an error while the directory has no majority. A command would then wait in
// the queue, and be applied when it is no longer wanted.
func (c *Cluster) checkMajority() error {
	if status, _ := c.net.Monitor.GroupStatus(c.groups.Dir, nil); !c.local.Alone() && !status.Majority {
		return cloakroom.Because(cloakroom.ErrUnavailable,
			"the directory has no majority, so nothing can be decided: start the other nodes first; if they are gone for good, 'cloakroom recover' goes on without them")
	}
	return nil
}

// Budgets gives access to the budgets in the directory.
type Budgets struct{ c *Cluster }

// Budgets returns this node's handle on the budgets.
func (c *Cluster) Budgets() Budgets { return Budgets{c} }

// Debit submits this node's debit to the directory and returns the allowance granted.
// It fails at once with [cloakroom.ErrBudgetUnavailable] if the directory has long been without a majority.
func (b Budgets) Debit(ctx context.Context, debit directory.Debit) (directory.Allowance, error) {
	debit.Holder = b.c.local.Incarnation
	debit.Binary = debit.Actor == ""
	result, err := b.c.dirClient.Debit(ctx, &debit)
	if err != nil {
		return directory.Allowance{}, err
	}
	return result.Allowance()
}

// Spending returns the budgets' usage according to the local directory replica.
func (b Budgets) Spending() *directory.Spending {
	if m := b.c.groups.Dir.Member(); m != nil {
		return m.DirState.Spending()
	}
	return new(directory.Spending)
}

// Leads reports whether this node leads the directory.
func (b Budgets) Leads() bool {
	m, _ := b.c.groups.Dir.Lead()
	return m != nil
}

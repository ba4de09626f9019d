package dirclient

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
)

// debitCheckInterval is how often a debit in flight checks whether its answer can still come.
const debitCheckInterval = local.TickInterval / 4

var (
	errNoMajority = fmt.Errorf("the directory has no majority: %w", cloakroom.ErrBudgetUnavailable)
	errAbandoned  = errors.New("the directory has lost the leader that was asked")
)

// Debit applies a debit to a budget. It waits for a slow commit and for an election, but returns
// [cloakroom.ErrBudgetUnavailable] once the directory has been without a majority for longer than an election takes.
// After an election it sends the debit again, which is harmless, because the old leader may never answer.
func (dc *Client) Debit(ctx context.Context, debit *directory.Debit) (directory.Result, error) {
	for !dc.net.Monitor.LostMajority(dc.groups.Dir) {
		if result, err := dc.debitInTerm(ctx, debit); !errors.Is(err, errAbandoned) {
			return result, err
		}
	}
	return directory.Result{}, errNoMajority
}

// debitInTerm sends a debit. It returns errAbandoned if the Raft term ends or the majority is lost before the answer.
func (dc *Client) debitInTerm(ctx context.Context, debit *directory.Debit) (directory.Result, error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	term := dc.term()
	watching.Go(func() { // ends with ctx
		for dc.local.Sleep(ctx, nil, debitCheckInterval) == nil {
			if dc.term() != term || dc.net.Monitor.LostMajority(dc.groups.Dir) {
				cancel(errAbandoned)
				return
			}
		}
	})
	result, err := dc.Change(ctx, &directory.Command{Debit: debit})
	if err != nil && errors.Is(context.Cause(ctx), errAbandoned) {
		return result, errAbandoned
	}
	return result, err
}

// term returns the Raft term of this node's replica of the directory, or 0 if it has none.
func (dc *Client) term() uint64 {
	if m := dc.groups.Dir.Member(); m != nil {
		return m.Replica.Term()
	}
	return 0
}

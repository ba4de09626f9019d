package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

// An erasure is acknowledged when three things are so: its shard has carried it
// out, the directory's ledger holds it (or a restore would bring the value
// back), and no replica answers from before it any more. The last two run
// side by side. What did not come about in time is
// cloakroom.ErrOutcomeUnknown: the value is gone from the shard, and asking
// again does the rest.

// eraseForGood carries the erasure of a subject to its end, and that of one
// which was erased before as well: what came of the first try's end nobody
// knows.
func (n *Node) eraseForGood(ctx context.Context, req *api.Request, c *caller, id cloakroom.Pseudonym) (command.Result, error) {
	done, err := n.proposeErase(ctx, req, c, id)
	if err != nil {
		return done.Result, err
	}
	rows, err := n.ledgerRows(ctx, &done)
	if err != nil {
		return done.Result, n.unconfirmed(done.at, err)
	}
	err = n.confirmErasure(ctx, done.at, rows...)
	if err == nil {
		n.answerIndex(req, []cloakroom.Index{done.at})
	}
	return done.Result, err
}

// ledgerRows returns a row for each pseudonym of an erased subject. Their marks name each
// other, from level 1 on.
func (n *Node) ledgerRows(ctx context.Context, done *erased) ([]directory.Erasure, error) {
	rows := []directory.Erasure{{Subject: done.subject, At: int64(done.Expiry) * 1000}}
	if n.cluster.Directory().Settings.Level == 0 {
		return rows, nil
	}
	for i := 0; i < len(rows); i++ {
		var records command.Records
		if err := n.cluster.Read(ctx, done.at.Shard, cloakroom.Lease, done.at, []cloakroom.Token{rows[i].Subject}, &records); err != nil {
			return nil, err
		}
		mark, err := command.DecodeSubject(records.At(0))
		if err != nil || !mark.Erased {
			return nil, errors.New("the shard has lost the mark since")
		}
		rows[i].Version, rows[i].Domain = mark.Version, mark.Domain
		for k := range mark.Links.Len() {
			if _, kin := mark.Links.At(k); !slices.ContainsFunc(rows, func(e directory.Erasure) bool { return e.Subject == kin }) {
				rows = append(rows, directory.Erasure{Subject: kin, At: rows[0].At})
			}
		}
	}
	return rows, nil
}

// confirmRemovals confirms the erasure of the fields that a patch set to null, if
// any. It counts a retry of the patch too.
func (n *Node) confirmRemovals(ctx context.Context, w *write) error {
	var removed policy.Fields
	for i := range w.items[0].Fields {
		if v := &w.items[0].Fields[i]; v.Kind == api.Null {
			removed.Add(w.rules.field(v.Name).Number)
		}
	}
	if removed == noFields || len(w.at) == 0 {
		return nil
	}
	erasure := directory.Erasure{Subject: w.drafts[0].command.Subject, At: int64(w.baseTime)}
	for _, number := range w.rules.declared {
		if removed.Has(number) {
			erasure.Fields = append(erasure.Fields, number)
		}
	}
	return n.confirmErasure(ctx, w.at[0], erasure)
}

// confirmErasure enters an erasure that its shard carried out at that index in
// the ledger, and waits until nothing answers from before.
func (n *Node) confirmErasure(ctx context.Context, at cloakroom.Index, rows ...directory.Erasure) error {
	entered := make([]error, len(rows))
	var ledger sync.WaitGroup
	for i, e := range rows {
		e.Shard, e.Generation, e.Index = at.Shard, at.Generation, at.Index
		ledger.Go(func() { entered[i] = n.cluster.RecordErasure(ctx, e) }) // ends with the directory's answer or ctx
	}
	settled := n.cluster.Settle(ctx, at)
	ledger.Wait()
	if err := errors.Join(append(entered, settled)...); err != nil {
		return n.unconfirmed(at, err)
	}
	return nil
}

// unconfirmed is the answer then. It does not wrap err: whatever that is, the shard has erased.
func (n *Node) unconfirmed(at cloakroom.Index, err error) error {
	n.cfg.Logger.Warn("erasure not confirmed", "shard", at.Shard, "error", err)
	return fmt.Errorf("%w: erased, not confirmed: %v", cloakroom.ErrOutcomeUnknown, err)
}

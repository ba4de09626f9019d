package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/access"
)

// ConfirmErasure adds to the ledger an erasure that a shard applied at the given index. It also waits until
// no replica serves an earlier state.
func (s *Store) ConfirmErasure(ctx context.Context, at cloakroom.Index, rows ...directory.Erasure) error {
	entered := make([]error, len(rows))
	var ledger sync.WaitGroup
	for i, e := range rows {
		e.Shard, e.Generation, e.Index = at.Shard, at.Generation, at.Index
		ledger.Go(func() { entered[i] = s.Cluster.RecordErasure(ctx, e) }) // ends with the directory's answer or ctx
	}
	settled := s.Cluster.Settle(ctx, at)
	ledger.Wait()
	if err := errors.Join(append(entered, settled)...); err != nil {
		return s.Unconfirmed(at, err)
	}
	return nil
}

// Unconfirmed logs err and returns the error for an erasure that was applied but not confirmed. It does not
// wrap err, which could suggest that nothing was erased.
func (s *Store) Unconfirmed(at cloakroom.Index, err error) error {
	s.Logger.Warn("erasure not confirmed", "shard", at.Shard, "error", err)
	return fmt.Errorf("%w: erased, not confirmed: %v", cloakroom.ErrOutcomeUnknown, err)
}

// CleanupTimeout limits each cleanup after an erasure, so that another shard cannot delay the receipt.
const CleanupTimeout = time.Second

// RemoveForwards removes the forwards that led to an erased person. The sweeper removes any that remain.
func (s *Store) RemoveForwards(ctx context.Context, refs []SourceReference) {
	ctx, cancel := context.WithTimeout(ctx, CleanupTimeout)
	defer cancel()
	for _, ref := range refs {
		if ref.Tied() {
			_ = s.RemoveDeadForward(ctx, ref.From)
		}
	}
}

// RemoveAll returns a command of the given kind that removes every field ever declared from a subject.
func (s *Store) RemoveAll(r *access.Rules, id cloakroom.Pseudonym, kind command.Kind) (c command.Command, err error) {
	c.Kind, c.SchemaEpoch, c.Fields = kind, r.View.Schema.Epoch, make([]command.Field, len(r.Declared))
	c.Subject, err = s.Records.Token(cloakroom.SubjectField, id)
	for i := 0; i < len(r.Declared) && err == nil; i++ {
		c.Fields[i].Token, err = s.Records.Token(r.Declared[i], id)
	}
	c.SortFields()
	return c, err
}

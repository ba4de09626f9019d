package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/write"
)

// Deposit stores a new subject under a new pseudonym.
func (s *Service) Deposit(ctx context.Context, req *api.WriteRequest, d *api.Deposit) (api.Deposited, error) {
	return s.writeOne(ctx, req, &write.Operation{Action: actions.Deposit, Creates: true}, *d)
}

// DepositBatch stores many subjects, each atomically. An item with an id is a Put, one without is a Deposit.
func (s *Service) DepositBatch(ctx context.Context, req *api.WriteRequest, batch api.Batch, results []api.Deposited) error {
	op := write.Operation{Action: actions.Deposit, Creates: true, Batch: true, IfAbsent: batch.IfAbsent, KeepOmitted: batch.KeepOmitted}
	return s.writer.Write(ctx, req, &op, batch.Items, results)
}

// Put creates or replaces the subject with a pseudonym the caller chose.
func (s *Service) Put(ctx context.Context, req *api.WriteRequest, id cloakroom.Pseudonym, d *api.Deposit) (api.Deposited, error) {
	return s.writeOne(ctx, req, &write.Operation{Action: actions.Deposit, IfAbsent: req.IfAbsent}, withID(*d, id))
}

// Patch changes some fields of an existing subject.
func (s *Service) Patch(ctx context.Context, req *api.WriteRequest, id cloakroom.Pseudonym, d *api.Deposit) (api.Deposited, error) {
	return s.writeOne(ctx, req, &write.Operation{Action: actions.Update}, withID(*d, id))
}

// Upsert creates, or finds and replaces, the subject of a source.
func (s *Service) Upsert(ctx context.Context, req *api.WriteRequest, source *api.Source, d *api.Deposit) (api.Deposited, error) {
	op := write.Operation{Action: actions.Deposit, Source: source, IfAbsent: req.IfAbsent, KeepValues: req.IfAbsent}
	return s.writeOne(ctx, req, &op, *d)
}

// FindOrCreate creates the subject of a source if it is new. It replaces no value.
func (s *Service) FindOrCreate(ctx context.Context, req *api.WriteRequest, source *api.Source, d *api.Deposit,
	fill bool) (api.Deposited, error) {
	return s.writeOne(ctx, req, &write.Operation{Action: actions.Deposit, Source: source, KeepValues: true, Fill: fill}, *d)
}

// writeOne writes one subject, and wipes its copies of the pseudonym.
func (s *Service) writeOne(ctx context.Context, req *api.WriteRequest, op *write.Operation, item api.Deposit) (api.Deposited, error) {
	items, results := []api.Deposit{item}, make([]api.Deposited, 1)
	defer clear(items)
	defer clear(results)
	if err := s.writer.Write(ctx, req, op, items, results); err != nil {
		return api.Deposited{}, err
	}
	return results[0], nil
}

func withID(item api.Deposit, id cloakroom.Pseudonym) api.Deposit {
	item.ID, item.HasID = id, true
	return item
}

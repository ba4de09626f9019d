package subjects

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

// A replaced person shares the erasure of the person who has taken their source back. See [store.Store.Replacers].

var errReplacerAwaitsErasure = cloakroom.Because(cloakroom.ErrConflict,
	"the person who has taken this person's login back awaits erasure: cancel that erasure first")

// sharedErasure returns the reason why p's erasure cannot be cancelled, or nil.
func (s *Service) sharedErasure(ctx context.Context, view *directory.View, p *flags.Person) (refusal, _ error) {
	for _, r := range s.store.Replacers(view, p.Slot, p.Token) {
		replacer, err := s.flags.ByToken(ctx, r.Token)
		switch {
		case err != nil:
			return nil, err
		case replacer.Record.Erased:
			return errTooLate, nil
		case s.flags.HasLeft(&replacer.Subject):
			return errReplacerAwaitsErasure, nil
		}
	}
	return nil, nil
}

// withErasedReplacer returns the scheduled erasures of those people whose replacer is erased. It leaves out those whose
// replacer's shard does not answer, and a later sweep asks again.
func (s *Service) withErasedReplacer(ctx context.Context, view *directory.View, replaced []directory.Flag) (found []directory.Flag) {
	byShard := map[cloakroom.ShardID][]directory.Flag{}
	for _, f := range replaced {
		if chain := s.store.Replacers(view, f.Slot, cloakroom.RecordToken(f.Token)); len(chain) > 0 {
			shard := view.ShardOf(chain[0].Slot)
			byShard[shard] = append(byShard[shard], f)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	for shard, list := range byShard {
		for some := range slices.Chunk(list, store.BatchSize) {
			found = append(found, s.filterErasedReplacers(ctx, shard, some)...)
		}
	}
	return found
}

// filterErasedReplacers is [Service.withErasedReplacer] for replacers of one shard.
func (s *Service) filterErasedReplacers(ctx context.Context, shard cloakroom.ShardID, replaced []directory.Flag) (found []directory.Flag) {
	tokens := make([]cloakroom.RecordToken, len(replaced))
	for i, f := range replaced {
		tokens[i] = cloakroom.RecordToken(f.First)
	}
	var records command.Records
	if s.cluster.Read(ctx, shard, cloakroom.Lease, cloakroom.Index{}, tokens, &records) != nil {
		return nil
	}
	for i, f := range replaced {
		if head, _ := command.DecodeSubject(records.At(i)); head.Erased {
			found = append(found, f)
		}
	}
	return found
}

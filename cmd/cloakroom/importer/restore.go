package importer

import (
	"context"
	"fmt"
	"maps"
	"sync"

	"cloakroom"
	"cloakroom/client"
)

// absent returns the items of a batch that the cluster does not have. The others
// are skipped, so that a restore does not undo later changes.
func (s *sender) absent(ctx context.Context, b *batch) ([]item, error) {
	var ids []cloakroom.Pseudonym
	for _, it := range b.items {
		if it.inMap {
			ids = append(ids, it.id)
		}
	}
	got, err := s.imp.ask(ctx, ids)
	if err == nil {
		err = s.imp.confirmLost(ctx, got)
	}
	if err != nil {
		return nil, fmt.Errorf("find out who is missing: %w", err)
	}
	var items []item
	for _, it := range b.items {
		if _, there := got.Subjects[it.id]; there {
			s.imp.skipped.Add(1)
			b.tieLater(&it)
		} else {
			items = append(items, it)
		}
	}
	return items, nil
}

// confirmLost leaves only those ids unavailable that their shard may have lost.
// In a long answer, they look like the ids of a shard that is down. Asked for
// alone, such an id gives an error.
func (imp *Importer) confirmLost(ctx context.Context, got *client.Resolved) error {
	var mu sync.Mutex
	ids := got.Unavailable
	got.Unavailable = nil
	return inParallel(len(ids), func(i int) error {
		one, err := imp.ask(ctx, ids[i:i+1])
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		maps.Copy(got.Subjects, one.Subjects)
		got.Missing, got.Unavailable = append(got.Missing, one.Missing...), append(got.Unavailable, one.Unavailable...)
		return nil
	})
}

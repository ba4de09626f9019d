package subjects

import (
	"cmp"
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/api"
	"cloakroom/securemem"
)

var errShardUnavailable = cloakroom.Because(cloakroom.ErrUnavailable, "a shard does not answer")

// handlesOf returns the handle of each person's source.
func (s *finder) handlesOf(issuer []byte, people []api.Checked) []cloakroom.Token {
	handles := make([]cloakroom.Token, len(people))
	securemem.Do(func() {
		for i := range people {
			handles[i] = s.records.Handle(issuer, people[i].Subject)
		}
	})
	return handles
}

// followAll is [finder.follow] for many handles. It reads each shard at most twice, apart
// from dead ends.
func (s *finder) followAll(ctx context.Context, how consistency, handles []cloakroom.Token) ([]sourcePath, error) {
	view, paths, at := s.cluster.Directory(), make([]sourcePath, len(handles)), make([]position, len(handles))
	for i, handle := range handles {
		paths[i] = sourcePath{handle: handle, slot: s.records.HandleSlot(handle)}
		at[i] = position{view.ShardOf(paths[i].slot), handle}
	}
	records, err := s.readScattered(ctx, how, at)
	var forwarded []*sourcePath
	at = at[:0]
	for i := 0; i < len(paths) && err == nil; i++ {
		t, stored := &paths[i], records.At(i)
		if stored == nil {
			continue
		}
		if t.Lead, err = s.openLead(t.handle, stored); !command.IsForward(stored) {
			t.known, t.Root = true, t.handle
			continue
		}
		t.forward, _ = command.DecodeHandle(stored) // openLead has checked it
		t.slot = s.records.HandleSlot(cloakroom.Token(t.ID))
		forwarded, at = append(forwarded, t), append(at, position{view.ShardOf(t.slot), cloakroom.Token(t.ID)})
	}
	if err != nil || len(at) == 0 {
		return paths, err
	}
	records, err = s.readScattered(ctx, how, at)
	for k := 0; k < len(at) && err == nil; k++ {
		if t := forwarded[k]; records.At(k) == nil {
			*t, err = s.follow(ctx, how, t.handle)
		} else {
			t.Lead, err = s.openLead(at[k].token, records.At(k))
			t.known = true
		}
	}
	return paths, err
}

// readScattered is [finder.readPositions] for positions in any order. It fails if any shard fails.
func (s *finder) readScattered(ctx context.Context, how consistency, at []position) (command.Records, error) {
	order, sorted := make([]int, len(at)), make([]position, len(at))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(at[a].shard, at[b].shard) })
	for k, i := range order {
		sorted[k] = at[i]
	}
	records, failed := s.readPositions(ctx, how, sorted)
	if len(failed) > 0 {
		return records, errShardUnavailable
	}
	for k, span := range slices.Clone(records.Spans) {
		records.Spans[order[k]] = span
	}
	return records, nil
}

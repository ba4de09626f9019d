package store

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/api"
	"cloakroom/securemem"
)

// HandlesOf returns the handle of each person's source.
func (s *Store) HandlesOf(issuer []byte, people []api.Checked) []cloakroom.RecordToken {
	handles := make([]cloakroom.RecordToken, len(people))
	securemem.Do(func() {
		for i := range people {
			handles[i] = s.Records.Handle(issuer, people[i].Subject)
		}
	})
	return handles
}

// FollowAll is [Store.Follow] for many handles. It reads each shard at most twice, apart
// from dead ends. The paths hold pseudonyms, so the caller wipes them, also after an error.
func (s *Store) FollowAll(ctx context.Context, how ReadOptions, handles []cloakroom.RecordToken) ([]SourcePath, error) {
	view, paths, at := s.Cluster.Directory(), make([]SourcePath, len(handles)), make([]Position, len(handles))
	for i, handle := range handles {
		paths[i] = SourcePath{Handle: handle, Slot: s.Records.HandleSlot(handle)}
		at[i] = Position{view.ShardOf(paths[i].Slot), handle}
	}
	records, err := s.ReadScattered(ctx, how, at)
	var forwarded []*SourcePath
	at = at[:0]
	for i := 0; i < len(paths) && err == nil; i++ {
		t, stored := &paths[i], records.At(i)
		if stored == nil {
			continue
		}
		if t.Reference, err = s.openReference(t.Handle, stored); !command.IsForward(stored) {
			t.Known, t.Root = true, t.Handle
			s.hideScheduled(t)
			continue
		}
		t.Forward, _ = command.DecodeHandle(stored) // openReference has checked it
		t.Slot = s.Records.HandleSlot(cloakroom.RecordToken(t.ID))
		forwarded = append(forwarded, t)
		at = append(at, Position{view.ShardOf(t.Slot), cloakroom.RecordToken(t.ID)})
	}
	if err != nil || len(at) == 0 {
		return paths, err
	}
	records, err = s.ReadScattered(ctx, how, at)
	for k := 0; k < len(at) && err == nil; k++ {
		if t := forwarded[k]; records.At(k) == nil {
			*t, err = s.Follow(ctx, how, t.Handle)
		} else {
			t.Reference, err = s.openReference(at[k].Token, records.At(k))
			t.Known = true
			s.hideScheduled(t)
		}
	}
	return paths, err
}

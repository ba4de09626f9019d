package stream

import (
	"slices"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/state"
	"cloakroom/node/internal/events"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/expiry"
)

func testFeed(t testing.TB) *events.Feed {
	t.Helper()
	f, err := events.New(events.Config{Fresh: func(cloakroom.ShardID) bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// The watcher passes changes, erasures and expiries to the ring. It drops creations, and kinds that only a later version knows.
func TestTheWatcherFeedsOnlyChangesErasuresAndExpiries(t *testing.T) {
	feed := testFeed(t)
	w := &watcher{schedule: new(expiry.Schedule), queue: new(search.Queue), feed: feed, shard: 3}
	token := func(n byte) cloakroom.RecordToken { return cloakroom.RecordToken{n} }
	w.Applied(7, []cluster.Change{
		{Subject: token(1), Domain: 5, Kind: state.Changed}, {Subject: token(2), Kind: state.Created}, {Subject: token(3), Kind: state.Erased},
		{Subject: token(4), Kind: state.Expired}, {Subject: token(5), Kind: 99}, {Subject: token(6)},
	})
	w.Applied(8, []cluster.Change{{Subject: token(7), Kind: state.Created}})
	got, reach, ok := feed.Since(3, 0, 100, nil)
	want := []events.Change{
		{Index: 7, Token: token(1), Domain: 5, Kind: events.Changed}, {Index: 7, Token: token(3), Kind: events.Erased},
		{Index: 7, Token: token(4), Kind: events.Expired},
	}
	if !ok || reach != 7 || !slices.Equal(got, want) {
		t.Errorf("the ring holds %v up to %d, %v; want %v", got, reach, ok, want)
	}
	w.Restored(20)
	if _, reach, ok := feed.Since(3, 7, 100, nil); ok || reach != 20 {
		t.Errorf("after a snapshot: up to %d, %v", reach, ok)
	}
}

// Another node's answer is accepted completely or not at all.
func TestAPeersChangesAreCompleteOnlyIfFreshAndRefusedIfOfAWrongKind(t *testing.T) {
	part := cluster.ChangesPart{Reach: 9, Complete: true, Changes: []cluster.LoggedChange{{Index: 9, Kind: uint8(events.Erased)}}}
	if m, ok := mirrorOf(&part, 5*time.Second); !ok || m.Asked != 5*time.Second || len(m.Changes) != 1 || m.Changes[0].Kind != events.Erased {
		t.Errorf("got %+v, %v", m, ok)
	}
	more := part
	more.More = true
	if m, ok := mirrorOf(&more, 5*time.Second); !ok || m.Asked != 0 {
		t.Errorf("complete although there is more: %+v, %v", m, ok)
	}
	stale := part
	stale.Complete = false
	if m, ok := mirrorOf(&stale, 5*time.Second); !ok || m.Asked != 0 {
		t.Errorf("complete although its replica is not fresh: %+v, %v", m, ok)
	}
	part.Changes[0].Kind = uint8(state.Created)
	if _, ok := mirrorOf(&part, 0); ok {
		t.Error("a kind that is not told was taken")
	}
}

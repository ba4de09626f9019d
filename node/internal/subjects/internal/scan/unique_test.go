package scan

import (
	"testing"
	"testing/synctest"

	"cloakroom"
	"cloakroom/node/internal/search"
)

// A check that has begun may have read a shard before the writer's reservation was granted.
func TestAWriterJoinsOnlyACheckThatHasNotBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var field search.Field
		running := &Check{begun: true, done: make(chan struct{})}
		s := &Searcher{checks: openChecks{newest: map[search.Field]*Check{field: running}}}
		s.serving.Lock() // so a check fails before it needs a cluster
		start := func() *Check {
			c, err := s.StartCheck(field, make([]cloakroom.RecordToken, 1), nil)
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		next := start()
		if next == running {
			t.Fatal("a writer has joined a check that had begun")
		}
		if start() != next {
			t.Error("two writers that wait do not share a check")
		}
		if next.Wait(t.Context()) != nil || !next.begun {
			t.Error("a check that failed has a result, or was open to writers while it ran")
		}
	})
}

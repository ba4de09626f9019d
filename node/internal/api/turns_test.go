package api

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/internal/wait"
)

// turnTest runs requests that hold their turns for a given time.
type turnTest struct {
	*Turns
	t        *testing.T
	requests sync.WaitGroup
	started  chan string
}

func withTurns(t *testing.T, test func(*testing.T, *turnTest)) {
	pool := testPool(t)
	synctest.Test(t, func(t *testing.T) {
		q := &turnTest{Turns: NewTurns(pool, new(wait.Reads), time.Now), t: t, started: make(chan string, 100)}
		test(t, q)
		q.requests.Wait()
		if q.reserved != 0 || len(q.waiting) != 0 {
			t.Errorf("%d bytes stay reserved, and %d requests wait", q.reserved, len(q.waiting))
		}
	})
}

func (q *turnTest) request(name string, own *turn, hold time.Duration) {
	own.owner = q.principal(name)
	q.requests.Go(func() {
		if q.await(q.t.Context(), own, 100, time.Now().Add(time.Minute)) == nil {
			q.started <- name
			<-time.After(hold)
			q.finish(own)
		}
	})
	synctest.Wait()
}

func TestQueuedRequestsOfDifferentPrincipalsTakeTurnsRoundRobin(t *testing.T) {
	withTurns(t, func(t *testing.T, q *turnTest) {
		for _, name := range strings.Split("aaaabbc", "") {
			q.request(name, &turn{bytes: q.capacity}, time.Millisecond)
		}
		got := ""
		for range 7 {
			got += <-q.started
		}
		if want := "abcabaa"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if name, _ := q.Busiest(); name != "" {
			t.Errorf("short waits of %s are reported", name)
		}
	})
}

func TestAStalledJobLeavesRoomForTheSearchOfAnother(t *testing.T) {
	withTurns(t, func(t *testing.T, q *turnTest) {
		q.request("job", &turn{bytes: q.capacity}, time.Hour)
		q.request("job", &turn{bytes: q.capacity}, time.Hour)
		q.request("shop", &turn{bytes: bodyReservation(100)}, 0)
		if got := len(q.started); got != 2 {
			t.Errorf("%d have started, want 2", got)
		}
		<-time.After(time.Minute + time.Second)
		if name, delays := q.Busiest(); name != "job" || delays.Refused != 1 {
			t.Errorf("got %s with %+v", name, delays)
		}
	})
}

func TestBatchesLeaveCoresToReadsUnlessTheyStall(t *testing.T) {
	withTurns(t, func(t *testing.T, q *turnTest) {
		q.reads.Note(time.Now())
		for range q.batches + 1 {
			q.request("job", &turn{bytes: 1, batch: true}, time.Hour)
		}
		if got := q.Stats().Waiting; got != 1 {
			t.Errorf("%d wait, want 1", got)
		}
		<-time.After(2 * maxBatchTime)
		if got := q.Stats(); got.Waiting != 0 || got.Waited != maxBatchTime {
			t.Errorf("got %+v", got)
		}
	})
}

func TestAJobGetsAllOfTheRequestLimitButAReserve(t *testing.T) {
	withTurns(t, func(t *testing.T, q *turnTest) {
		const limit = 1024
		inFlight := 0
		// fill starts requests until one is refused, and returns their number.
		fill := func(name string) int {
			for started := range limit {
				own := &turn{owner: q.principal(name)}
				err := q.await(t.Context(), own, limit-inFlight-1, time.Now().Add(time.Hour))
				if errors.Is(err, cloakroom.ErrOverloaded) {
					return started
				}
				inFlight++
			}
			return limit
		}
		if got := fill("job"); got != 896 {
			t.Errorf("a lone job has %d requests, want 896", got)
		}
		if got := fill("export"); got != 112 {
			t.Errorf("a second job has %d requests, want 112", got)
		}
	})
}

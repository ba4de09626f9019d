package slow

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
)

func principal(name string) *access.Caller { return &access.Caller{Principal: name} }

type goneClient struct{}

func (goneClient) Gone() bool { return true }

// testQueue runs requests whose derivations take a tenth of a second each, in a synctest bubble.
type testQueue struct {
	*Queue
	requests sync.WaitGroup
	mu       sync.Mutex
	order    strings.Builder // the principal of each derivation
}

// start starts a request, and returns when it waits or has ended. Its result is in the channel then or later.
func (q *testQueue) start(ctx context.Context, req *api.Request, n int) <-chan error {
	result := make(chan error, 1)
	q.requests.Go(func() {
		result <- q.Run(ctx, req, n, func(int) {
			q.mu.Lock()
			q.order.WriteString(req.Caller.Principal)
			q.mu.Unlock()
			<-time.After(100 * time.Millisecond)
		})
	})
	synctest.Wait()
	return result
}

func refused(result <-chan error) bool {
	select {
	case err := <-result:
		return errors.Is(err, cloakroom.ErrOverloaded)
	default:
		return false
	}
}

func from(name string) *api.Request { return &api.Request{Caller: principal(name)} }

func inBubble(t *testing.T, workers int, test func(t *testing.T, q *testQueue)) {
	synctest.Test(t, func(t *testing.T) {
		q := &testQueue{Queue: NewQueue(workers, 1<<20)}
		test(t, q)
		q.requests.Wait()
		if q.running != 0 || q.bytes != 0 || len(q.served) != 0 || q.Stats().Waiting != 0 {
			t.Errorf("left over: %d running, %d bytes, %d principals, %+v", q.running, q.bytes, len(q.served), q.Stats())
		}
	})
}

func TestQueueServesPrincipalsRoundRobin(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, q *testQueue) {
		for _, name := range []string{"a", "a", "a", "b", "c"} {
			q.start(t.Context(), from(name), 2)
		}
		q.requests.Wait()
		if got, want := q.order.String(), "abcabcaaaa"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestPrincipalsThatComeBackDoNotStarveAnother(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, q *testQueue) {
		long := q.start(t.Context(), from("a"), 4)
		for _, name := range []string{"b", "c"} {
			q.requests.Go(func() {
				for range 20 {
					_ = q.Run(t.Context(), from(name), 1, func(int) { <-time.After(100 * time.Millisecond) })
				}
			})
		}
		begun := time.Now()
		if err := <-long; err != nil || time.Since(begun) > 1200*time.Millisecond {
			t.Errorf("four turns of three principals took %v: %v", time.Since(begun), err)
		}
	})
}

func TestConcurrentDerivationsAreLimitedToTheNumberOfWorkers(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, q *testQueue) {
		for range 5 {
			q.start(t.Context(), from("a"), 1)
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		if got := q.order.String(); got != "aa" {
			t.Errorf("running: %q", got)
		}
	})
}

func TestAFullQueueStillTakesANewPrincipal(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, q *testQueue) {
		for i, name := range []string{"a", "a", "a", "b", "b", "c", "c"} {
			if got, want := refused(q.start(t.Context(), from(name), 16)), i == 2 || i == 6; got != want {
				t.Errorf("request %d, of %s: refused is %v", i, name, got)
			}
		}
		admitted := 5
		for i := range 1000 {
			if !refused(q.start(t.Context(), from(fmt.Sprint(i)), 1)) {
				admitted++
			}
		}
		if admitted != maxRequests {
			t.Errorf("%d requests wait, want %d", admitted, maxRequests)
		}
	})
}

func TestWaitingRequestsHoldBoundedMemory(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, q *testQueue) {
		for i, name := range []string{"a", "a", "a", "b", "c", "d"} {
			req := &api.Request{Caller: principal(name), Body: make([]byte, 128<<10)}
			if got, want := refused(q.start(t.Context(), req, 1)), i == 2 || i == 5; got != want {
				t.Errorf("request %d, of %s: refused is %v", i, name, got)
			}
		}
	})
}

func TestATimedOutOrAbandonedRequestRunsNoDerivation(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, q *testQueue) {
		q.start(t.Context(), from("a"), 16)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		late := q.start(ctx, from("a"), 1)
		gone := q.start(t.Context(), &api.Request{Caller: principal("b"), Client: goneClient{}}, 16)
		if err := <-gone; !errors.Is(err, problem.ErrGone) {
			t.Errorf("a client that has gone: %v", err)
		}
		if err := <-late; !errors.Is(err, cloakroom.ErrOverloaded) || ctx.Err() != nil {
			t.Errorf("a request without time: %v, and its context: %v", err, ctx.Err())
		}
		q.requests.Wait()
		if got, want := q.Stats(), (Stats{Derived: 16, Refused: 1}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

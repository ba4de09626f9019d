package securemem

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
)

// Requests take all the large first buffers, and then each wants a second one. Without a reserve for
// second buffers, they would deadlock.
func TestFirstBuffersTakeOnlyHalfThePoolSoThatSecondOnesFit(t *testing.T) {
	p := newPool(make([]byte, 2<<20))
	now, cancel := context.WithCancel(t.Context())
	cancel() // so that nobody waits
	size := p.MaxBuffer()
	var firstBytes []*Buffer
	for {
		b, err := p.Get(now, size)
		if err != nil {
			break
		}
		firstBytes = append(firstBytes, b)
	}
	if got, want := len(firstBytes)*size, 1<<20; got != want {
		t.Errorf("first buffers take %d bytes of a pool of 2 MiB, want %d", got, want)
	}
	for _, first := range firstBytes {
		second, err := p.More(now, size)
		if err != nil {
			t.Fatalf("second buffer: %v", err)
		}
		second.Release()
		first.Release()
	}
	if s := p.Stats(); s.InUse != 0 || s.Waiting != 0 {
		t.Errorf("afterwards: %+v", s)
	}
}

// A freed block goes to the request that can finish with it.
func TestBufferHoldersAreServedFirst(t *testing.T) {
	p := newPool(make([]byte, 64<<10))
	size := p.MaxBuffer()
	var all []*Buffer
	for range (64 << 10) / size {
		all = append(all, mustGet(t, p, size))
	}
	first := &waiter{demand: demand{order: p.order, first: true}, leaf: none, ready: make(chan struct{})}
	further := &waiter{demand: demand{order: p.order}, leaf: none, ready: make(chan struct{})}
	p.waiting, p.waitingMore = append(p.waiting, first), append(p.waitingMore, further)
	all[0].Release()
	if further.leaf == none || first.leaf != none {
		t.Errorf("the block went to leaf %d of the further and %d of the first buffer", further.leaf, first.leaf)
	}
}

// No request has a deadline, so synctest fails the test if some wait for each other.
func TestRequestsThatHoldAndWaitNeverDeadlock(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			p := newPool(make([]byte, minPoolBytes))
			var requests sync.WaitGroup
			for i := range uint64(100) {
				requests.Go(func() {
					random := rand.New(rand.NewPCG(seed, i))
					ctx := context.WithValue(t.Context(), AccountKey{}, &Account{Large: random.IntN(2) == 0})
					for range 1 + random.IntN(4) {
						b, err := p.Get(ctx, p.MaxBuffer()>>random.IntN(5))
						if err != nil {
							if !errors.Is(err, cloakroom.ErrOverloaded) {
								t.Errorf("seed %d: %v", seed, err)
							}
							return
						}
						defer b.Release()
						<-time.After(time.Duration(random.IntN(1000)))
					}
				})
			}
			requests.Wait()
			if s := p.Stats(); s.InUse != 0 || p.stalled != 0 || s.Refused > 50 {
				t.Errorf("seed %d: %+v, %d bytes stalled", seed, s, p.stalled)
			}
		})
	}
}

func TestALoneRequestGetsTheWholePool(t *testing.T) {
	p := testPool()
	ctx := WithAccount(t.Context())
	for range 4 {
		if _, err := p.More(ctx, p.MaxBuffer()); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := p.More(ctx, 1); !errors.Is(err, cloakroom.ErrOverloaded) {
		t.Errorf("beyond the pool: %v", err)
	}
}

// Such a batch has escapes, phone numbers and a long unique field.
func TestALoneRequestGetsThreeMaximumSizeBuffersBesideSmallOnes(t *testing.T) {
	p := testPool()
	mustGet(t, p, 1) // a node keeps one buffer for good
	ctx := WithAccount(t.Context())
	for _, n := range []int{p.MaxBuffer(), p.MaxBuffer(), 1, p.MaxBuffer()} {
		if _, err := p.More(ctx, n); err != nil {
			t.Fatal(err)
		}
	}
}

func TestASmallRequestGetsABufferWhileLargeOnesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testPool()
		for range 5 {
			go p.More(WithAccount(t.Context()), p.MaxBuffer()) // ends with the test
		}
		synctest.Wait()
		if _, err := p.Get(t.Context(), 1); err != nil || p.Stats().Waiting != 2 {
			t.Errorf("got %v with %+v", err, p.Stats())
		}
	})
}

package budget

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
)

// slowDirectory needs some time for each commit, and loses the answer if the debit's context ends first.
type slowDirectory struct {
	Directory
	commit time.Duration
}

func (d slowDirectory) Debit(ctx context.Context, debit directory.Debit) (directory.Allowance, error) {
	if err := wait.For(ctx, d.commit); err != nil {
		return directory.Allowance{}, err
	}
	return d.Directory.Debit(ctx, debit)
}

// downDirectory is known to have no majority.
type downDirectory struct{ Directory }

func (downDirectory) Debit(context.Context, directory.Debit) (directory.Allowance, error) {
	return directory.Allowance{}, cloakroom.ErrBudgetUnavailable
}

// connect gives the first node a new limiter, which sends its debits to d.
func (w *testCluster) connect(d Directory) *Limiter {
	limiter := New(d, w.nodes[0].limiter.uptime)
	w.locked(func() { w.nodes[0].limiter = limiter })
	go limiter.Run(w.t.Context()) // ends with the test
	return limiter
}

func TestRandomPagesDoNotWaitLongForSlowCommits(t *testing.T) {
	for _, c := range []struct{ commit, longest time.Duration }{
		{commit: 200 * time.Millisecond, longest: 0},
		{commit: 1500 * time.Millisecond, longest: 3 * time.Second},
	} {
		withCluster(t, "20000/1h", func(t *testing.T, w *testCluster) {
			limiter := w.connect(slowDirectory{w.nodes[0], c.commit})
			w.want(nil, 0, 0, 50)
			everybody := hashes(0, 12_000)
			var pages sync.WaitGroup
			var late atomic.Int64
			for range 1500 {
				var page directory.Persons
				for range 50 {
					page = append(page, everybody[w.draw(len(everybody))])
				}
				pages.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), c.longest+time.Millisecond)
					defer cancel()
					if limiter.Charge(ctx, "desk", w.budgets, page) != nil {
						late.Add(1)
					}
				})
				w.advance(time.Second / 15)
			}
			pages.Wait()
			if late.Load() > 0 {
				t.Errorf("with commits of %v, %d pages waited over %v", c.commit, late.Load(), c.longest)
			}
		})
	}
}

func TestRereadingTheSamePeopleNeverWaitsForAnotherDebit(t *testing.T) {
	withCluster(t, "20000/1h", func(t *testing.T, w *testCluster) {
		w.connect(slowDirectory{w.nodes[0], time.Second})
		w.want(nil, 0, 0, 50)
		for page := range 60 {
			w.advance(3 * time.Second)
			begun := time.Now()
			w.want(nil, 0, 0, 50)
			if took := time.Since(begun); took > 0 {
				t.Fatalf("page %d waited %v", page, took)
			}
		}
	})
}

func TestASlowDebitOutlivesItsRequestAndServesTheNextOne(t *testing.T) {
	for _, budget := range []string{"20000/1h", "5000000/1h"} {
		withCluster(t, budget, func(t *testing.T, w *testCluster) {
			w.connect(slowDirectory{w.nodes[0], 7 * time.Second})
			w.want(cloakroom.ErrBudgetUnavailable, 0, 0, 50)
			w.want(nil, 0, 50, 50)
		})
	}
}

func TestOfRequestsThatShareADebitOnlyThoseOverBudgetAreRefused(t *testing.T) {
	withCluster(t, "100/1h", func(t *testing.T, w *testCluster) {
		w.connect(slowDirectory{w.nodes[0], 100 * time.Millisecond})
		var pages sync.WaitGroup
		for i, size := range []int{40, 40, 30, 20} {
			var want error
			if size == 30 {
				want = cloakroom.ErrBudgetExceeded
			}
			pages.Go(func() {
				if err := w.read(0, 100*i, size); !errors.Is(err, want) {
					t.Errorf("page %d: got %v, want %v", i, err, want)
				}
			})
			w.advance(time.Millisecond)
		}
		pages.Wait()
		if used, _ := w.Spending().Used("desk", w.budgets[0]); used != 100 {
			t.Errorf("got %d people used, want 100", used)
		}
	})
}

func TestNoRequestWaitsForADirectoryThatIsDown(t *testing.T) {
	for _, budget := range []string{"20000/1h", "5000000/1h"} {
		withCluster(t, budget, func(t *testing.T, w *testCluster) {
			limiter := w.connect(downDirectory{w.nodes[0]})
			begun := time.Now()
			w.want(cloakroom.ErrBudgetUnavailable, 0, 0, 50)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			err := limiter.ChargeActor(ctx, "desk", 1, w.budgets, hashes(0, 50))
			if took := time.Since(begun); took > 0 || !errors.Is(err, cloakroom.ErrBudgetUnavailable) {
				t.Errorf("%s: got %v after %v, want a refusal at once", budget, err, took)
			}
		})
	}
}

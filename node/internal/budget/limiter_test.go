package budget

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

func withCluster(t *testing.T, budget string, test func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, newTestCluster(t, 1, budget)) })
}

func (w *testCluster) want(want error, node, first, count int) *Exceeded {
	w.t.Helper()
	err := w.read(node, first, count)
	if !errors.Is(err, want) {
		w.t.Fatalf("%d people from %d: got %v, want %v", count, first, err, want)
	}
	over, _ := errors.AsType[*Exceeded](err)
	return over
}

// RUNS=100 tries more seeds.
func TestCallersNeverReadMorePeopleInAPeriodThanTheBudget(t *testing.T) {
	runs, _ := strconv.Atoi(os.Getenv("RUNS"))
	for seed := range uint64(cmp.Or(runs, 4)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runRacingCallers(t, newTestCluster(t, seed, [][]string{{"100/1m", "250/3m"}, {"1000/2m", "1500/4m"}}[seed%2]...))
			})
		})
	}
}

// updatePeak raises most to the number of people shown in the periods that end now. Each key of shown
// stands for a fixed number of people.
func updatePeak(most []int, budgets []directory.Budget, shown map[int]time.Time, each int) {
	for i, b := range budgets {
		people, from := 0, time.Now().Add(-b.Window())
		for _, at := range shown {
			if !at.Before(from) {
				people += each
			}
		}
		most[i] = max(most[i], people)
	}
}

// runRacingCallers has six callers read old and new people at random nodes, while nodes die. After
// each answer it counts the people of the period that ends there.
func runRacingCallers(t *testing.T, w *testCluster) {
	w.locked(func() { w.lossy = true })
	shown, most := map[int]time.Time{}, make([]int, len(w.budgets))
	note := func(first, count int) {
		now := time.Now()
		for i := range count {
			shown[first+i] = now
		}
		updatePeak(most, w.budgets, shown, 1)
	}
	var callers sync.WaitGroup
	end, size := time.Now().Add(5*time.Minute), w.budgets[0].People
	for range 6 {
		callers.Go(func() {
			for first, count := 0, 1; time.Now().Before(end); {
				if w.draw(3) > 0 {
					first, count = w.draw(6*size), 1+w.draw(size/50)
				}
				// One node gets most requests, so the others still hold slices when it is refused.
				if w.read(max(w.draw(60)-57, 0), first, count) == nil || w.read(w.draw(3), first, count) == nil {
					w.locked(func() { note(first, count) })
				} else {
					w.advance(time.Duration(w.draw(4000)) * time.Millisecond)
				}
			}
		})
	}
	for time.Now().Before(end) {
		w.advance(time.Duration(w.draw(60_000)) * time.Millisecond)
		w.restart(w.draw(3))
	}
	callers.Wait()
	for i, b := range w.budgets {
		if t.Logf("%v: at most %d", b, most[i]); most[i] > b.People || most[i] < b.People/2 {
			t.Errorf("want at most the budget, and at least half of it")
		}
	}
}

func TestPeopleReadOnEveryNodeCountOnceAgainstTheBudget(t *testing.T) {
	for _, budget := range []string{"100/1m", "2000/24h", "20000/1h"} {
		withCluster(t, budget, func(t *testing.T, w *testCluster) {
			all, got := w.budgets[0].People, 0
			// Every node shows each page.
			for w.read(0, got, 10) == nil && w.read(1, got, 10) == nil && w.read(2, got, 10) == nil {
				got += 10
			}
			if t.Logf("%s: %d people, %d debits of one node", budget, got, w.nodes[0].limiter.debits.Load()); got != all {
				t.Errorf("want all")
			}
		})
	}
}

func TestRereadingTheSamePeopleNeverExceedsTheBudget(t *testing.T) {
	withCluster(t, "100/1m", func(t *testing.T, w *testCluster) {
		for i := range 300 {
			w.want(nil, i, 0, 100)
			if w.advance(time.Second); i%100 == 0 {
				w.restart(i % 3)
			}
		}
		w.want(cloakroom.ErrBudgetExceeded, 0, 100, 1)
	})
}

func TestACallerThatObeysRetryAfterKeepsNearItsRate(t *testing.T) {
	withCluster(t, "100/1m", func(t *testing.T, w *testCluster) {
		got := 0
		for end := time.Now().Add(time.Hour); time.Now().Before(end); got += 10 {
			if over, refused := errors.AsType[*Exceeded](w.read(got, got, 10)); refused {
				w.advance(over.RetryAfter())
				w.want(nil, got+1, got, 10)
			}
		}
		if t.Logf("%d of 6000 people in an hour", got); got < 5700 {
			t.Error("want 95 %")
		}
	})
}

func TestIdleNodesReturnTheirSlicesAndForgetPeopleAfterTheWindow(t *testing.T) {
	withCluster(t, "1000/1h", func(t *testing.T, w *testCluster) {
		for node := range 3 {
			w.want(nil, node, 0, 1)
		}
		over := w.want(cloakroom.ErrBudgetExceeded, 0, 0, 1000)
		if over.Wait > 65*time.Second {
			t.Errorf("got a wait of %v for slices that end in a minute", over.Wait)
		}
		w.advance(over.Wait)
		w.want(nil, 0, 0, 1000)
		if w.advance(63 * time.Minute); !w.Spending().Idle() || w.nodes[0].limiter.accountOf("desk").names.paid.Load() != nil {
			t.Error("people are remembered after the window")
		}
	})
}

func TestWithoutAQuorumANodeSpendsOnlyItsSliceUntilThatExpires(t *testing.T) {
	withCluster(t, "3300/1h", func(t *testing.T, w *testCluster) {
		w.want(nil, 0, 0, 100) // and a slice of 3200 / 32
		w.locked(func() { w.noQuorum = true })
		w.want(cloakroom.ErrBudgetUnavailable, 0, 100, 101)
		w.want(nil, 0, 100, 100)
		w.want(cloakroom.ErrBudgetUnavailable, 0, 200, 1)
		w.want(nil, 0, 0, 200)
		w.advance(time.Minute)
		w.want(cloakroom.ErrBudgetUnavailable, 0, 0, 1)
		w.locked(func() { w.noQuorum = false })
		w.want(nil, 0, 0, 1)
		if used, _ := w.Spending().Used("desk", w.budgets[0]); used != 200 {
			t.Errorf("got %d people used, want 200", used)
		}
	})
}

func TestTheSliceOfADeadNodeStaysSpent(t *testing.T) {
	withCluster(t, "3300/1h", func(t *testing.T, w *testCluster) {
		w.want(nil, 0, 0, 100)
		w.locked(func() { w.noQuorum = true })
		w.want(nil, 0, 100, 100) // never reported
		w.restart(0)
		synctest.Wait()
		w.locked(func() { w.noQuorum = false })
		w.advance(59 * time.Minute)
		w.want(cloakroom.ErrBudgetExceeded, 0, 200, 3101)
		w.want(nil, 0, 200, 3100)
	})
}

func TestRefusedReadsUseNoBudgetAndRarelyReachTheDirectory(t *testing.T) {
	withCluster(t, "100/1m", func(t *testing.T, w *testCluster) {
		if !w.want(cloakroom.ErrBudgetExceeded, 0, 0, 101).Oversized {
			t.Error("a request that can never fit is not told so")
		}
		w.want(nil, 0, 0, 99)
		for i := range 100 {
			w.want(cloakroom.ErrBudgetExceeded, 0, 100+i, 2)
		}
		w.want(nil, 0, 999, 1)
		if got := w.nodes[0].limiter.Stats(w.walk.View().Principals); got.Debits != 3 || got.Refused["desk"] != 101 {
			t.Errorf("got %+v, want 3 debits and 101 refusals", got)
		}
	})
}

func TestAChangedBudgetKeepsWhatWasUsed(t *testing.T) {
	withCluster(t, "10000/1h", func(t *testing.T, w *testCluster) {
		w.want(nil, 0, 0, 90)
		w.grant("100/1m", "150/24h")
		w.want(cloakroom.ErrBudgetExceeded, 0, 90, 11) // the old slice would have covered them
		w.advance(2 * time.Hour)
		w.want(cloakroom.ErrBudgetExceeded, 1, 90, 61)
		w.want(nil, 1, 90, 60)
	})
}

func TestALargeSliceIsRefilledBeforeARequestHasToWait(t *testing.T) {
	withCluster(t, "20000/1h", func(t *testing.T, w *testCluster) {
		w.want(nil, 0, 0, 100)
		for first := 100; first < 5000; first += 100 {
			w.want(nil, 0, first, 100)
			synctest.Wait()
			p := &w.nodes[0].limiter.accountOf("desk").names
			p.mu.Lock()
			left := p.left
			p.mu.Unlock()
			if left < 200 {
				t.Fatalf("got a slice of %d after %d people, want room for two pages", left, first+100)
			}
		}
		w.advance(2 * time.Minute)
		if used, reserved := w.Spending().Used("desk", w.budgets[0]); used != 5000 || reserved != 0 {
			t.Errorf("got %d used and %d reserved, want 5000 and 0", used, reserved)
		}
	})
}

func TestSliceRefillsNeverLetACallerReadMorePeopleThanTheBudget(t *testing.T) {
	withCluster(t, "50000/24h", func(t *testing.T, w *testCluster) {
		w.locked(func() { w.lossy = true })
		shown := 0
		for page := range 800 {
			if w.read(page, 100*page, 100) == nil {
				shown += 100
			}
			if w.advance(time.Millisecond); page%200 == 100 {
				w.restart(w.draw(3))
			}
		}
		if shown > 50_000 || shown < 25_000 {
			t.Errorf("got %d people, want at most the budget, and at least half of it", shown)
		}
	})
}

// A new slice includes what was spent while its debit was under way. A node that forgot this would show too many people
// only if another node takes the rest of the budget before the next debit.
func TestPeopleReadDuringARefillCountAgainstTheNewSlice(t *testing.T) {
	withCluster(t, "20000/1h", func(t *testing.T, w *testCluster) {
		const budget, page = 20_000, 20
		shown := 0
		readUpTo := func(node, total int) {
			for shown < total && w.read(node, shown, page) == nil {
				shown += page
			}
		}
		w.locked(func() { w.delay = 5 * time.Millisecond })
		readUpTo(0, 400) // over half of the first slice
		synctest.Wait()  // the refill is under way
		readUpTo(0, 600)
		w.advance(20 * time.Millisecond) // it has arrived
		readUpTo(1, 2*budget)
		readUpTo(0, 2*budget)
		if shown > budget || shown < budget-2*page {
			t.Errorf("got %d people, want the budget", shown)
		}
	})
}

func TestPeopleChargedTogetherExpireFromTheNodeAtDifferentTimes(t *testing.T) {
	withCluster(t, "500000/1h", func(t *testing.T, w *testCluster) {
		const people = 20_000
		names, most := &w.nodes[0].limiter.accountOf("desk").names, 0
		for second := range 75 {
			expired := 0
			for first := 0; first < people; first += 1000 {
				if p := names.paid.Load(); p != nil {
					step := p.stepAt(w.nodes[0].limiter.uptime())
					for _, person := range hashes(first, 1000) {
						if second > 0 && p.left(person, step) == 0 {
							expired++
						}
					}
				}
				w.want(nil, 0, first, 1000)
				synctest.Wait()
			}
			most = max(most, expired)
			w.advance(time.Second)
		}
		if most == 0 || most > people/5 {
			t.Errorf("up to %d of %d people expired in one second", most, people)
		}
	})
}

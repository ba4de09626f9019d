package budget

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// readAll reads people in requests of 5,000, and returns how many it got before the first refusal.
func (w *testCluster) readAll(node, first, count int) (got int) {
	for got < count && w.read(node, first+got, min(5000, count-got)) == nil {
		got += min(5000, count-got)
	}
	return got
}

func (w *testCluster) wantUsed(people, reserved int) {
	w.t.Helper()
	if p, r := w.Spending().Used("desk", w.budgets[0]); p != people || r != reserved {
		w.t.Fatalf("got %d people and %d reserved places, want %d and %d", p, r, people, reserved)
	}
}

func TestDirectoryKeepsOnlyCountsForALargeBudget(t *testing.T) {
	withCluster(t, "1000000000/1h", func(t *testing.T, w *testCluster) {
		const people = 600_000 // more than a level-1 node or directory remembers
		for range 3 {
			w.readAll(0, 0, people)
			w.advance(70 * time.Second)
			w.wantUsed(people, 0)
		}
		var size int64
		if w.locked(func() { size, _ = w.walk.Machine.Snapshot().WriteTo(io.Discard) }); size > 20_000 {
			t.Errorf("the directory has %d bytes", size)
		}
		w.advance(58 * time.Minute)
		w.wantUsed(people, 0)
		if w.advance(4 * time.Minute); !w.Spending().Idle() || len(*w.nodes[0].limiter.accountOf("desk").counters.Load()) > 0 {
			t.Error("people are remembered after the window")
		}
	})
}

func TestABusyCallerNeverWaitsForTheDirectory(t *testing.T) {
	for _, budget := range []string{"5000000/1h", "2000000/1m", "500000/1h"} {
		withCluster(t, budget, func(t *testing.T, w *testCluster) {
			w.want(nil, 0, 0, 100)
			w.locked(func() { w.delay = 20 * time.Millisecond })
			for page := range 3000 {
				start := time.Now()
				if w.want(nil, 0, page%1000*100, 100); time.Since(start) > 0 {
					t.Fatalf("%s: page %d waited", budget, page)
				}
				w.advance(50 * time.Millisecond)
			}
		})
	}
}

// Each node counts a person separately, so the last part of the budget is tracked per person.
func TestReadingTheSamePeopleAtEveryNodeDoesNotExhaustALargeBudget(t *testing.T) {
	if testing.Short() {
		t.Skip("long: counts about a million people")
	}
	withCluster(t, "1048576/1h", func(t *testing.T, w *testCluster) {
		const people = 400_000
		for node := range 4 {
			if got := w.readAll(node, 0, people); got != people {
				t.Fatalf("node %d showed %d people", node%3, got)
			}
		}
		w.advance(70 * time.Second)
		w.readAll(0, people, people)
		over := w.want(cloakroom.ErrBudgetExceeded, 0, 2*people, 5000)
		w.want(nil, 0, 0, 5000) // people who were counted already can still be read
		if over.Wait < 55*time.Minute || over.Wait > 63*time.Minute {
			t.Errorf("got a wait of %v, want the rest of the window", over.Wait)
		}
		w.advance(over.Wait)
		w.want(nil, 0, 2*people, 5000)
	})
}

func TestADeadNodesCountAndReservationStayChargedForTheWindow(t *testing.T) {
	withCluster(t, "1000000000/1h", func(t *testing.T, w *testCluster) {
		w.want(nil, 0, 0, 100)
		w.advance(6 * time.Second)
		w.want(nil, 0, 100, 100) // never reported
		w.restart(0)
		w.advance(60 * time.Minute)
		w.wantUsed(100, directory.MaxSpare)
		w.advance(2 * time.Minute)
		w.wantUsed(0, 0)
	})
}

func TestStoppedNodeReturnsItsReservation(t *testing.T) {
	for _, budget := range []string{"20000/1h", "1100000/1h"} {
		withCluster(t, budget, func(t *testing.T, w *testCluster) {
			w.want(nil, 0, 0, 100)
			w.want(nil, 0, 100, 100)
			w.nodes[0].limiter.Release(t.Context())
			w.restart(0)
			w.wantUsed(200, 0)
			w.grant("300/1h")
			w.want(cloakroom.ErrBudgetExceeded, 0, 200, 101)
			w.want(nil, 0, 200, 100)
		})
	}
}

func TestWithoutAQuorumANodeCountsUntilItsLeaseEnds(t *testing.T) {
	withCluster(t, "1000000000/1h", func(t *testing.T, w *testCluster) {
		w.want(nil, 0, 0, 100)
		w.locked(func() { w.noQuorum = true })
		w.want(nil, 0, 100, 100)
		w.advance(time.Minute)
		w.want(cloakroom.ErrBudgetUnavailable, 0, 0, 1)
		w.locked(func() { w.noQuorum = false })
		w.want(nil, 0, 0, 1)
		w.wantUsed(200, directory.MaxSpare)
	})
}

func TestChangesOfALargeBudgetKeepWhatWasUsed(t *testing.T) {
	withCluster(t, "1000000000/1h", func(t *testing.T, w *testCluster) {
		w.want(nil, 0, 0, 60)
		w.want(nil, 1, 60, 10)
		w.grant("500000000/1h") // the same window goes on with the same people
		w.want(nil, 0, 0, 60)
		w.grant("500000000/1h", "600000000/24h")
		w.want(nil, 0, 70, 20)
		w.grant("100/1h")
		w.advance(6 * time.Second) // the other node returns its lease
		w.wantUsed(90, 0)
		w.want(cloakroom.ErrBudgetExceeded, 0, 90, 11)
		w.want(nil, 0, 90, 10)
	})
	withCluster(t, "1000000000/1h", func(t *testing.T, w *testCluster) {
		w.want(nil, 0, 0, 90)
		w.grant("100/1h")
		w.want(cloakroom.ErrBudgetExceeded, 0, 90, 11)
		w.want(nil, 0, 90, 10) // the node's own lease does not block it
	})
}

func TestANodeWithoutMemoryToRememberPeopleChargesThemAgain(t *testing.T) {
	withCluster(t, "1000000000/1h", func(t *testing.T, w *testCluster) {
		w.nodes[0].limiter.MaxBytes = 64 << 10
		w.readAll(0, 0, 20_000)
		w.readAll(0, 0, 20_000)
		w.advance(70 * time.Second)
		if people, _ := w.Spending().Used("desk", w.budgets[0]); people < 30_000 || people > 40_000 {
			t.Errorf("got %d people, want most of the 20,000 twice", people)
		}
	})
}

func TestPeopleExpireInTimeHoweverTheClockJumps(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	r, expires, now := newRecent(time.Second, 0), map[uint64]time.Duration{}, time.Duration(0)
	for range 1000 {
		now += time.Duration(random.IntN(1<<random.IntN(9))) * time.Second
		step := r.advance(now)
		for _, person := range hashes(0, 300) {
			if got, want := r.left(person, step), max(expires[person]-now, 0); time.Duration(got)*time.Second != want {
				t.Fatalf("got %d s, want %v", got, want)
			}
			if steps := 1 + random.IntN(maxSteps); random.IntN(30) == 0 {
				r.put(person, steps)
				expires[person] = now + time.Duration(steps)*time.Second
			}
		}
	}
}

// Callers read old and new blocks of people at random nodes, while nodes die and messages
// get lost. RUNS=100 tries more seeds.
func TestNoPeriodShowsMorePeopleThanALargeBudget(t *testing.T) {
	if testing.Short() {
		t.Skip("long: counts about a million people")
	}
	const block = 5000
	runs, _ := strconv.Atoi(os.Getenv("RUNS"))
	for seed := range uint64(cmp.Or(runs, 1)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestCluster(t, seed, [][]string{{"1100000/30s"}, {"1050000/20s", "1300000/30s"}}[seed%2]...)
				w.locked(func() { w.lossy = true })
				shown, most := map[int]time.Time{}, make([]int, len(w.budgets))
				var callers sync.WaitGroup
				length := w.budgets[0].Window() * 5 / 2
				end := time.Now().Add(length)
				for range 3 {
					callers.Go(func() {
						for time.Now().Before(end) {
							n := w.draw(5000) >> (8 * (w.draw(4) / 3)) // a quarter of the reads go to few people
							if w.read(max(w.draw(12)-9, 0), n*block, block) == nil {
								w.locked(func() { shown[n] = time.Now(); updatePeak(most, w.budgets, shown, block) })
							}
							w.advance(time.Duration(w.draw(300)) * time.Millisecond)
						}
					})
				}
				w.advance(length / 100 * time.Duration(w.draw(100)))
				w.restart(w.draw(3))
				callers.Wait()
				for i, b := range w.budgets {
					if t.Logf("%v: at most %d", b, most[i]); most[i] > b.People || most[i] < b.People/4 {
						t.Errorf("want at most the budget, and at least a quarter of it")
					}
				}
			})
		})
	}
}

package budget

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
)

// laggingDirectory grants every debit, and its replica has applied none of them yet.
type laggingDirectory struct{ Directory }

func (laggingDirectory) Debit(_ context.Context, debit directory.Debit) (directory.Allowance, error) {
	return directory.Allowance{Actors: make([]directory.Allowance, len(debit.Actors))}, nil
}

func (laggingDirectory) Spending() *directory.Spending { return new(directory.Spending) }

func TestPeopleChargedToAnActorCountEvenIfTheLocalDirectoryLags(t *testing.T) {
	budgets, err := directory.ParseBudgets([]string{"1/1h"})
	g := New(laggingDirectory{}, func() time.Duration { return time.Hour })
	if err := errors.Join(err, g.ChargeActor(t.Context(), "desk", 100, budgets, directory.Persons{1})); err != nil {
		t.Fatal(err)
	}
	over := &Exceeded{Budget: budgets[0], Actor: true}
	for actor, want := range map[uint64][]bool{100: {true, false}, 200: {false, false}} {
		if got := g.Counted("desk", actor, over, directory.Persons{1, 2}); !slices.Equal(got, want) {
			t.Errorf("actor %d: counted %v, want %v", actor, got, want)
		}
	}
}

func newActorsCluster(t *testing.T, seed uint64, budgets ...string) *testCluster {
	w := newTestCluster(t, seed, budgets...)
	w.locked(func() {
		result := w.walk.Apply(&directory.Command{PutPrincipal: &directory.Principal{Name: "ward", Credential: directory.Digest{78},
			Grant: directory.Grant{Actions: []actions.Action{actions.Resolve}, Form: directory.FormPlain, RequireActor: true, ActorBudgets: w.budgets}}})
		if err := result.Err(); err != nil {
			t.Fatal(err)
		}
	})
	return w
}

func (w *testCluster) readAs(actor, node, first, count int) error {
	var limiter *Limiter
	w.locked(func() { limiter = w.nodes[node].limiter })
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	return limiter.ChargeActor(ctx, "ward", hashes(-1-actor, 1)[0], w.budgets, hashes(first, count))
}

// Callers race at all nodes, while debits get lost or repeated, and leaders die and restart from snapshots.
func TestNoPeriodShowsAnActorMorePeopleThanTheirBudget(t *testing.T) {
	runs, _ := strconv.Atoi(os.Getenv("RUNS"))
	for seed := range uint64(cmp.Or(runs, 3)) {
		synctest.Test(t, func(t *testing.T) {
			w := newActorsCluster(t, seed, "20/1m", "40/3m")
			w.locked(func() { w.lossy, w.delay = true, 20*time.Millisecond })
			var callers sync.WaitGroup
			end := time.Now().Add(4 * time.Minute)
			for actor := range 5 {
				shown, most := map[int]time.Time{}, make([]int, len(w.budgets))
				for range 4 {
					callers.Go(func() {
						for time.Now().Before(end) {
							first, count := w.draw(100), 1+w.draw(4)
							if w.readAs(actor, w.draw(3), first, count) == nil {
								w.locked(func() {
									for i := range count {
										shown[first+i] = time.Now()
									}
									updatePeak(most, w.budgets, shown, 1)
								})
							}
							w.advance(time.Until(time.Now().Truncate(2 * time.Second).Add(2 * time.Second))) // align the callers, so that their debits overlap
						}
					})
				}
				defer func() {
					for i, b := range w.budgets {
						if most[i] > b.People || most[i] < b.People/4 {
							t.Errorf("seed %d: actor %d saw %d people under %v", seed, actor, most[i], b)
						}
					}
				}()
			}
			for time.Now().Before(end) {
				w.advance(time.Duration(w.draw(40_000)) * time.Millisecond)
				w.restart(w.draw(3))
			}
			callers.Wait()
		})
	}
}

func TestDebitsOfSeveralActorsAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newActorsCluster(t, 1, "1000/1h")
		w.locked(func() { w.delay = time.Millisecond })
		for actor := 0; actor < 200; actor += 2 {
			if err := w.readAs(actor, 1, 5000, 999); err != nil {
				t.Fatal(err)
			}
		}
		var callers sync.WaitGroup
		for actor := range 200 {
			callers.Go(func() {
				over, refused := errors.AsType[*Exceeded](w.readAs(actor, 0, 0, 2+actor/180*998))
				if refused != (actor%2 == 0) || refused && over.Room != 1 {
					t.Errorf("actor %d: got %+v", actor, over)
				}
			})
		}
		callers.Wait()
		if debits := w.nodes[0].limiter.debits.Load(); debits > 12 {
			t.Errorf("got %d debits, want at most 12", debits)
		}
	})
}

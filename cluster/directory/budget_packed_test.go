package directory

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"cloakroom/internal/actions"
	"cloakroom/internal/test/golden"
)

// budgetFixture is a directory with a principal whose actors have budgets.
type budgetFixture struct {
	*feeder
	uptime time.Duration
}

func newBudgetFixture(t *testing.T, level uint32, budgets ...Budget) *budgetFixture {
	w := &budgetFixture{feeder: withBudgets(t, DefaultBudgets()...)}
	w.raise(level)
	w.grant(budgets...)
	return w
}

func (w *budgetFixture) raise(level uint32) {
	w.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: level, Incarnations: w.Load().ActiveIncarnations()}})
}

func (w *budgetFixture) grant(budgets ...Budget) {
	cmd := budgeted("ward", actions.Resolve)
	cmd.PutPrincipal.Grant.RequireActor, cmd.PutPrincipal.Grant.ActorBudgets = true, budgets
	w.do(cmd)
}

func (w *budgetFixture) stamp(c Debit) *Command {
	c.Holder, c.Seq, c.For, c.Leader, c.Uptime = "h", 1, 1000, "l", w.uptime.Milliseconds()
	return &Command{Debit: &c}
}

// read charges an actor without the cost of encoding a command.
func (w *budgetFixture) read(actor string, people ...uint64) Allowance {
	w.spending.clock.advance("l", w.uptime.Milliseconds())
	return w.spending.chargeActor(w.Load(), w.Load().PrincipalNamed("ward"), ActorWant{actor, people}, 1000)
}

func (w *budgetFixture) restart(t *testing.T) {
	t.Helper()
	before := image(t, w.Machine)
	if err := w.Restore(bytes.NewReader(before)); err != nil || !bytes.Equal(before, image(t, w.Machine)) {
		t.Fatalf("the snapshot was not restored as it was: %v", err)
	}
}

func peopleFrom(first, count int) (people Persons) {
	for i := range count {
		people = append(people, uint64(first+i))
	}
	return people
}

// One directory stays at level 2. The other is raised midway, and then gets its debits in batches. Both must answer alike.
func TestPackedAccountsAnswerLikeThoseOfLevel2(t *testing.T) {
	for seed, size := range []int{5, 5, 40, 1500} {
		if testing.Short() && size > 40 {
			continue
		}
		random, budgets := rand.New(rand.NewPCG(uint64(seed), 0)), []Budget{{People: size, Seconds: 60}, {People: 2 * size, Seconds: 600}}
		old, packed, refused := newBudgetFixture(t, 2, budgets...), newBudgetFixture(t, 2, budgets...), 0
		for step := range 150 {
			old.uptime += time.Duration(random.IntN(20_000)) * time.Millisecond
			packed.uptime = old.uptime
			var together []ActorWant
			var want, got []Allowance
			for range 3 {
				one := ActorWant{fmt.Sprint(random.IntN(4)), peopleFrom(random.IntN(4*size), 1+random.IntN(size/2))}
				together, want = append(together, one), append(want, old.read(one.Actor, one.Want...))
				refused += int(min(want[len(want)-1].Wait, 1))
			}
			if cmd := packed.stamp(Debit{Principal: "ward", Actors: together}); step < 30 {
				packed.want(Invalid, cmd)
				for _, one := range together {
					got = append(got, packed.read(one.Actor, one.Want...))
				}
			} else {
				answer, _ := new(packed.do(cmd)).Allowance()
				got = answer.Actors
			}
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, step %d: got %+v, want %+v", seed, step, got, want)
			}
			old.do(old.stamp(Debit{}))
			packed.do(packed.stamp(Debit{}))
			everybody := peopleFrom(0, 5*size)
			if !slices.Equal(old.spending.Counted("ward/0", budgets[0], everybody), packed.spending.Counted("ward/0", budgets[0], everybody)) ||
				!reflect.DeepEqual(old.spending.PredictActor("ward", "0", budgets, everybody[:size]), packed.spending.PredictActor("ward", "0", budgets, everybody[:size])) {
				t.Fatalf("seed %d, step %d: the replicas predict differently", seed, step)
			}
			if step == 29 {
				packed.raise(3)
			} else if step%20 == 0 {
				packed.restart(t)
			}
		}
		packed.uptime += 11 * time.Minute
		packed.do(packed.stamp(Debit{}))
		if refused < 20 || !packed.spending.Idle() || packed.spending.storedHashes != 0 {
			t.Errorf("seed %d: %d refusals, or people are remembered after the window", seed, refused)
		}
	}
}

func TestAtTheLimitOnlyNewActorsAreRefused(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it makes as many accounts as a directory can hold")
	}
	w := newBudgetFixture(t, 3, Budget{People: 2, Seconds: 3600})
	w.read("first", 1)
	accounts := w.spending.packed["ward"].accounts
	for i := range MaxPackedActors - 2 {
		accounts[strconv.Itoa(i)] = accounts["first"]
	}
	if w.read("last", 1).Wait > 0 || w.read("first", 2).Wait > 0 || !w.read("late", 1).Full || !w.spending.PredictActor("ward", "late", DefaultBudgets(), nil).Full {
		t.Error("want a refusal for the new actor alone")
	}
	w.uptime = 2 * time.Hour
	w.do(w.stamp(Debit{}))
	if w.read("late", 1).Wait > 0 {
		t.Error("the accounts have not expired")
	}
}

func TestOneActorCannotUseUpTheMemoryOfTheOthers(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it counts as many people as a directory can")
	}
	w := newBudgetFixture(t, 3, Budget{People: 2 * maxHashes, Seconds: 3600})
	w.read("greedy", peopleFrom(0, maxHashes+1)...)
	w.read("modest", 1)
	if w.spending.storedHashes != maxHashes || !w.spending.Counted("ward/modest", Budget{}, Persons{1})[0] {
		t.Errorf("%d hashes, or the second actor's person was forgotten", w.spending.storedHashes)
	}
}

func TestPeopleCountWhenPackedAccountsHaveNoSpaceForHashes(t *testing.T) {
	w := newBudgetFixture(t, 3, Budget{People: 3, Seconds: 3600})
	w.read("a", 1)
	w.spending.packed["ward"].words += maxPackedWords
	if first, again := w.read("a", 1, 2), w.read("a", 1, 2); first.Wait > 0 || again.Wait > 0 || w.read("a", 3).Wait == 0 {
		t.Error("the first person must count once, and the second each time")
	}
}

func TestSnapshotFormat4MatchesGoldenFileAndDamageIsNotMisread(t *testing.T) {
	w := newBudgetFixture(t, 3, Budget{People: 5, Seconds: 60}, Budget{People: 9, Seconds: 3600})
	w.read("a", 1, 2)
	w.uptime = 2 * time.Minute
	w.read("a", 2, 1<<63)
	w.read("1f", 7)
	data := image(t, w.Machine)
	golden.Check(t, "testdata/snapshot-4.golden", data)
	for at := len(data) - 200; at < len(data); at++ {
		changed, m := slices.Clone(data), New()
		changed[at] ^= 129
		if m.Restore(bytes.NewReader(changed)) == nil && !bytes.Equal(image(t, m), changed) || m.Restore(bytes.NewReader(data[:at])) == nil {
			t.Fatalf("a snapshot that is changed or cut at byte %d was misread", at)
		}
		m.spending.Counted("ward/a", Budget{}, Persons{1}) // must not panic
	}
}

// TestPackedFigures measures what node/internal/budget/DESIGN.md says about packed accounts.
func TestPackedFigures(t *testing.T) {
	readers, _ := strconv.Atoi(os.Getenv("READERS"))
	if readers == 0 {
		t.Skip("set READERS=200000 to measure the accounts of actors")
	}
	for level := uint32(2); level <= 3; level++ {
		heap := func() int {
			var stats runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&stats)
			return int(stats.HeapAlloc)
		}
		w, served := newBudgetFixture(t, level, Budget{People: 500, Seconds: 86400}), 0
		before, start := heap(), time.Now()
		for i := range readers {
			served += 1 - int(min(w.read(fmt.Sprintf("%016x", i), peopleFrom(i, 50)...).Wait, 1))
		}
		t.Logf("level %d: %d readers served in %v, %d bytes each", level, served, time.Since(start), (heap()-before)/served)
		timed := func(what string, do func()) {
			start := time.Now()
			do()
			t.Log(what, time.Since(start))
		}
		var data []byte
		timed("expiry", func() { w.do(w.stamp(Debit{})) })
		timed("copy", func() { w.Snapshot() })
		timed("snapshot", func() { data = image(t, w.Machine) })
		timed(fmt.Sprint("restore of ", len(data), " bytes"), func() {
			if err := w.Restore(bytes.NewReader(data)); err != nil {
				t.Error(err)
			}
		})
	}
}

package budget

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/directory/directorytest"
	"cloakroom/internal/actions"
	"cloakroom/internal/wait"
)

// testCluster is three gates and the directory's real state machine, inside a synctest bubble.
// A lock stands in for Raft.
type testCluster struct {
	t       testing.TB
	budgets []directory.Budget

	mu       sync.Mutex
	walk     *directorytest.Walk
	nodes    [3]*incarnation
	leader   *incarnation
	random   *rand.Rand
	lossy    bool              // debits and answers are delayed, lost and repeated
	strays   []directory.Debit // delayed debits that may still arrive
	noQuorum bool
	delay    time.Duration // of each debit and each answer
}

// incarnation is one incarnation of a node.
type incarnation struct {
	*testCluster
	name    string
	booted  time.Time
	limiter *Limiter
	kill    context.CancelFunc
}

func newTestCluster(t testing.TB, seed uint64, budgets ...string) *testCluster {
	w := &testCluster{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	w.walk = directorytest.New(1, 1, w.random.IntN)
	w.walk.Apply(&directory.Command{RaiseLevel: &directory.RaiseLevel{Level: directory.Level, Incarnations: w.walk.View().ActiveIncarnations()}})
	w.grant(budgets...)
	for i := range w.nodes {
		w.restart(i)
	}
	return w
}

func (w *testCluster) grant(budgets ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var err error
	if w.budgets, err = directory.ParseBudgets(budgets); err != nil {
		w.t.Fatal(err)
	}
	result := w.walk.Apply(&directory.Command{PutPrincipal: &directory.Principal{Name: "desk", Credential: directory.Digest{77},
		Grant: directory.Grant{Actions: []actions.Action{actions.Resolve}, Form: directory.FormPlain, Budgets: w.budgets}}})
	if err := result.Err(); err != nil {
		w.t.Fatal(err)
	}
}

// restart kills a node. Its next incarnation has another uptime, and leads from a snapshot.
func (w *testCluster) restart(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if old := w.nodes[i]; old != nil {
		old.kill()
		var image bytes.Buffer
		if _, err := w.walk.Machine.Snapshot().WriteTo(&image); err != nil {
			w.t.Error(err)
		}
		if err := w.walk.Machine.Restore(&image); err != nil {
			w.t.Error(err)
		}
	}
	ctx, kill := context.WithCancel(w.t.Context())
	l := &incarnation{testCluster: w, name: fmt.Sprint(w.random.Uint64()), kill: kill, booted: time.Now().Add(-time.Duration(w.random.IntN(1000)) * time.Hour)}
	l.limiter = New(l, func() time.Duration { return time.Since(l.booted) })
	w.nodes[i], w.leader = l, l
	go l.limiter.Run(ctx) // ends with the incarnation or the test
}

func (w *testCluster) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *testCluster) draw(n int) (drawn int) {
	w.locked(func() { drawn = w.random.IntN(n) })
	return drawn
}

func (w *testCluster) advance(d time.Duration) { _ = wait.For(w.t.Context(), d) }

// hashes returns count people, numbered from first.
func hashes(first, count int) directory.Persons {
	people := make(directory.Persons, count)
	for i := range people {
		people[i] = rand.NewPCG(uint64(first+i), uint64(first+i)).Uint64()
	}
	return people
}

// read charges count people, numbered from first, at a node.
func (w *testCluster) read(node, first, count int) error {
	people := hashes(first, count)
	var limiter *Limiter
	w.locked(func() { limiter = w.nodes[node%len(w.nodes)].limiter })
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	return limiter.Charge(ctx, "desk", w.budgets, people)
}

func (w *testCluster) Spending() *directory.Spending { return w.walk.Machine.Spending() }

func (l *incarnation) Leads() (leads bool) {
	l.locked(func() { leads = l.leader == l })
	return leads
}

func (l *incarnation) Debit(_ context.Context, debit directory.Debit) (directory.Allowance, error) {
	l.networkDelay()
	defer l.networkDelay()
	l.mu.Lock()
	defer l.mu.Unlock()
	debit.Holder, debit.Binary = l.name, true
	switch fault := l.random.IntN(12); {
	case l.noQuorum:
	case !l.lossy || fault > 2:
		return l.commit(debit).Allowance()
	case fault == 0:
		l.commit(debit)
	case fault == 1:
		l.strays = append(l.strays, debit)
	case len(l.strays) > 0:
		l.commit(l.strays[l.random.IntN(len(l.strays))])
	}
	return directory.Allowance{}, cloakroom.ErrOutcomeUnknown
}

func (w *testCluster) networkDelay() {
	var delay time.Duration
	w.locked(func() {
		if delay = w.delay; w.lossy && w.random.IntN(10) == 0 {
			delay = time.Millisecond << w.random.IntN(12)
		}
	})
	w.advance(delay)
}

func (w *testCluster) commit(debit directory.Debit) *directory.Result {
	debit.Leader, debit.Uptime = w.leader.name, time.Since(w.leader.booted).Milliseconds()
	return new(w.walk.Apply(&directory.Command{Debit: &debit}))
}

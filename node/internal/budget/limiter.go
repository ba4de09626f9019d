// Package budget limits how many distinct people a principal reads, changes or erases within a window, over the
// whole cluster.
//
// The directory keeps the count. This package is one node's part: it charges requests against the allowance that the
// node holds, and asks the directory for more when that is not enough.
//
// A node creates one [Limiter] with [New] and runs [Limiter.Run] in the background. Requests call [Limiter.Charge],
// [Limiter.ChargeActor] and [Limiter.ChargeWrite], which are safe for concurrent use. After its last request the node
// calls [Limiter.Release].
//
// A place is the allowance for one person. A slice is a number of places that a node may use without asking, for
// a time that is called the term. DESIGN.md explains the protocol.
//
// The package sees keyed hashes of pseudonyms, and never a pseudonym or a value.
package budget

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
)

// Directory keeps the count for the cluster.
type Directory interface {
	// Debit sends a debit to the directory. The debit may have been applied even if Debit returns an error.
	// [cloakroom.ErrBudgetUnavailable] means that the directory is known to be down, so requests should not wait.
	Debit(context.Context, directory.Debit) (directory.Allowance, error)
	// Spending returns the budget counts in this node's replica of the directory, which may be out of date.
	Spending() *directory.Spending
	Leads() bool
}

// Limiter charges people to budgets. A node has one. It is safe for concurrent use.
type Limiter struct {
	// MaxBytes bounds the memory in which the node remembers the people of one budget. Beyond
	// it, a repeated read may count again. Set it before the first call. [Limiter.Fit] bounds all budgets together.
	MaxBytes int
	// Logger receives a warning when a principal reaches a budget. Set it before the first call.
	Logger *slog.Logger

	directory Directory
	uptime    clock
	accounts  sync.Map // [directory.BudgetKind.Account] → *account
	tasks     *tasks
	debitTime atomic.Int64 // see DebitTime

	debits, unavailable atomic.Uint64
}

// clock returns the uptime.
type clock = func() time.Duration

// New returns a limiter without any allowance. uptime must keep advancing while the machine sleeps.
func New(d Directory, uptime func() time.Duration) *Limiter {
	return &Limiter{
		MaxBytes:  16 << 20,
		Logger:    slog.New(slog.DiscardHandler),
		directory: d,
		uptime:    uptime,
		tasks:     newTasks(),
	}
}

// Charge counts all of the people against a principal's budgets, or none of them. budgets must not be empty. The
// error is an [*Exceeded] or [cloakroom.ErrBudgetUnavailable].
func (lim *Limiter) Charge(
	ctx context.Context, principal string, budgets []directory.Budget, people directory.Persons,
) error {
	a := lim.accountOf(principal)
	return a.note(a.charge(ctx, budgets, people))
}

// Counted reports for each person whether they already count against the budget in over, as far as this node
// knows. actor is used only if over came from [Limiter.ChargeActor].
func (lim *Limiter) Counted(principal string, actor uint64, over *Exceeded, people directory.Persons) []bool {
	a := lim.accountOf(principal)
	if over.Actor {
		name := directory.ActorAccount(principal, actorText(actor))
		counted := lim.directory.Spending().Counted(name, over.Budget, people)
		p := a.actors.paid.Load() // the replica may not have this node's last debits yet
		for i, person := range people {
			counted[i] = counted[i] || p.has(person+actor)
		}
		return counted
	}
	counted := lim.directory.Spending().Counted(principal, over.Budget, people)
	for i, person := range people {
		counted[i] = counted[i] || a.knows(person)
	}
	return counted
}

// knows reports whether this node has paid for a person, or has them in one of its counters.
func (a *account) knows(person uint64) bool {
	if a.names.paid.Load().has(person) {
		return true
	}
	return slices.ContainsFunc(*a.counters.Load(), func(c *counter) bool { return c.knows(person) })
}

// HasRoom reports whether the budgets of a principal and of one of its actors have room for a new person, by this
// node's replica. It charges nobody.
func (lim *Limiter) HasRoom(
	principal string, budgets []directory.Budget, actor uint64, actorBudgets []directory.Budget,
) bool {
	spending := lim.directory.Spending()
	somebody := directory.Persons{0}
	if spending.Predict(principal, budgets, somebody).Wait != 0 {
		return false
	}
	if len(actorBudgets) == 0 {
		return true
	}
	return spending.PredictActor(principal, actorText(actor), actorBudgets, somebody).Wait == 0
}

// accountOf returns the account of a principal's reads.
func (lim *Limiter) accountOf(principal string) *account {
	return lim.account(principal, directory.ReadBudget)
}

func (lim *Limiter) account(principal string, kind directory.BudgetKind) *account {
	a, known := lim.accounts.Load(kind.Account(principal))
	if !known {
		a, _ = lim.accounts.LoadOrStore(kind.Account(principal), newAccount(lim, principal, kind))
	}
	return a.(*account)
}

// debit sends a debit of an account.
func (lim *Limiter) debit(ctx context.Context, debit directory.Debit) (directory.Allowance, error) {
	if err := ctx.Err(); err != nil {
		return directory.Allowance{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, debitTimeout)
	defer cancel()
	lim.debits.Add(1)
	sent := lim.uptime()
	answer, err := lim.directory.Debit(ctx, debit)
	if err == nil {
		lim.debitTime.Store(int64(lim.uptime() - sent))
	}
	return answer, err
}

// DebitTime returns how long the latest debit that the directory answered took.
func (lim *Limiter) DebitTime() time.Duration { return time.Duration(lim.debitTime.Load()) }

// Run reports spending and releases expired slices, until ctx ends. On the directory's leader it
// also sends empty debits that advance the budgets' clock, while any person counts against a budget.
// Before it returns, it ends the debits in flight.
func (lim *Limiter) Run(ctx context.Context) {
	defer lim.tasks.stop()
	due := time.NewTimer(directory.ReportEvery)
	defer due.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-due.C:
			lim.report(ctx)
			due.Reset(directory.ReportEvery)
		}
	}
}

// report is one round of [Limiter.Run]. The directory's clock for budgets advances only with debits, so its leader sends
// an empty one. Otherwise people would go on counting while no request arrives.
func (lim *Limiter) report(ctx context.Context) {
	if lim.directory.Leads() && !lim.directory.Spending().Idle() {
		ctx, cancel := context.WithTimeout(ctx, debitTimeout)
		_, _ = lim.directory.Debit(ctx, directory.Debit{}) // after a failure, the next report advances the clock
		cancel()
	}
	for _, a := range lim.accounts.Range {
		a.(*account).report(ctx)
		a.(*account).actors.dropExpired(lim.uptime())
		a.(*account).writes.dropExpired(lim.uptime())
	}
}

// Release gives all slices and leases back to the directory, as far as ctx allows. A stopping node calls it after
// its last request. Otherwise its unused places would count for a whole window.
func (lim *Limiter) Release(ctx context.Context) {
	var accounts sync.WaitGroup
	for _, a := range lim.accounts.Range {
		accounts.Go(func() { a.(*account).release(ctx) }) // ends with ctx, at the latest
	}
	accounts.Wait()
}

// Stats counts what a limiter has done since the node started.
type Stats struct {
	Debits, Unavailable uint64
	Refused             map[string]uint64 // requests, by principal
}

// Stats returns the counters. Every principal that reads values or has budgets is listed from the start, so that
// an alert sees its first refusal.
func (lim *Limiter) Stats(principals []*directory.Principal) Stats {
	stats := Stats{Debits: lim.debits.Load(), Unavailable: lim.unavailable.Load(), Refused: map[string]uint64{}}
	for _, p := range principals {
		hasBudgets := len(p.Grant.Budgets) > 0 || len(p.Grant.ChangeBudgets) > 0 || len(p.Grant.EraseBudgets) > 0
		listed := hasBudgets || p.Grant.ReadsValues()
		if p.Revoked || !listed {
			continue
		}
		stats.Refused[p.Name] = 0
		for _, kind := range directory.BudgetKinds() {
			if a, known := lim.accounts.Load(kind.Account(p.Name)); known {
				stats.Refused[p.Name] += a.(*account).refusals.Load()
			}
		}
	}
	return stats
}

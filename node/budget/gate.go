// Package budget limits how many distinct people a principal reads, changes or erases within a window, over the
// whole cluster.
//
// The directory keeps the count. This package is one node's part: it charges requests against the allowance that the
// node holds, and claims more from the directory when that is not enough.
//
// A node creates one [Gate] with [New] and runs [Gate.Run] in the background. Requests call [Gate.Charge],
// [Gate.ChargeActor] and [Gate.ChargeWrite], which are safe for concurrent use. After its last request the node
// calls [Gate.Release].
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
	// Claim sends a claim to the directory. The claim may have been applied even if Claim returns an error.
	Claim(context.Context, directory.Claim) (directory.Allowance, error)
	// Spending returns the budget counts in this node's replica of the directory, which may be out of date.
	Spending() *directory.Spending
	Leads() bool
	Level() uint32
}

// Gate charges people to budgets. A node has one. It is safe for concurrent use.
type Gate struct {
	// MaxBytes bounds the memory in which the node remembers the people of one budget. Beyond
	// it, a repeated read may count again. Set it before the first call.
	MaxBytes int
	// Logger receives a warning when a principal reaches a budget. Set it before the first call.
	Logger *slog.Logger

	directory Directory
	uptime    clock
	accounts  sync.Map      // [directory.BudgetKind.Account] → *account
	low       chan *account // accounts that wait for a refill

	claims, unavailable atomic.Uint64
}

// clock returns the uptime.
type clock = func() time.Duration

// maxRefills bounds the accounts that wait for a refill.
const maxRefills = 64

// New returns a gate without any allowance. uptime must keep advancing while the machine sleeps.
func New(d Directory, uptime func() time.Duration) *Gate {
	return &Gate{MaxBytes: 16 << 20, Logger: slog.New(slog.DiscardHandler), directory: d, uptime: uptime, low: make(chan *account, maxRefills)}
}

// Charge counts all of the people against a principal's budgets, or none of them. budgets must not be empty. The
// error is an [*Exceeded] or [cloakroom.ErrBudgetUnavailable].
func (g *Gate) Charge(ctx context.Context, principal string, budgets []directory.Budget, people directory.Persons) error {
	a := g.accountOf(principal)
	return a.note(a.charge(ctx, budgets, people))
}

// Counted reports for each person whether they already count against the budget in over, as far as this node
// knows. actor is used only if over came from [Gate.ChargeActor].
func (g *Gate) Counted(principal string, actor uint64, over *Exceeded, people directory.Persons) []bool {
	a := g.accountOf(principal)
	if over.Actor {
		counted := g.directory.Spending().Counted(directory.ActorAccount(principal, actorText(actor)), over.Budget, people)
		p := a.actors.paid.Load() // the replica may not have this node's last claims yet
		for i, person := range people {
			counted[i] = counted[i] || p != nil && p.left(person+actor, p.step.Load()) > 0
		}
		return counted
	}
	counted := g.directory.Spending().Counted(principal, over.Budget, people)
	for i, person := range people {
		p := a.names.paid.Load()
		counted[i] = counted[i] || p != nil && p.left(person, p.step.Load()) > 0 ||
			slices.ContainsFunc(*a.counters.Load(), func(c *counter) bool { return c.knows(person) })
	}
	return counted
}

// HasRoom reports whether the budgets of a principal and of one of its actors have room for a new person, by this
// node's replica. It charges nobody.
func (g *Gate) HasRoom(principal string, budgets []directory.Budget, actor uint64, actorBudgets []directory.Budget) bool {
	spending, somebody := g.directory.Spending(), directory.Persons{0}
	return spending.Predict(principal, budgets, somebody).Wait == 0 &&
		(len(actorBudgets) == 0 || spending.PredictActor(principal, actorText(actor), actorBudgets, somebody).Wait == 0)
}

func (g *Gate) accountOf(principal string) *account {
	return g.account(principal, directory.ReadBudget)
}

func (g *Gate) account(principal string, kind directory.BudgetKind) *account {
	a, known := g.accounts.Load(kind.Account(principal))
	if !known {
		a, _ = g.accounts.LoadOrStore(kind.Account(principal), newAccount(g, principal, kind))
	}
	return a.(*account)
}

// Run refills slices, reports spending and releases expired slices, until ctx ends. On the directory's leader it
// also sends empty claims that advance the budgets' clock, while any person counts against a budget.
func (g *Gate) Run(ctx context.Context) {
	due := time.NewTimer(directory.ReportEvery)
	defer due.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case a := <-g.low:
			ctx, cancel := context.WithTimeout(ctx, directory.ReportEvery)
			a.maintain(ctx, false)
			cancel()
		case <-due.C:
			g.report(ctx)
			due.Reset(directory.ReportEvery)
		}
	}
}

func (g *Gate) report(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, directory.ReportEvery)
	defer cancel()
	if g.directory.Leads() && !g.directory.Spending().Idle() {
		_, _ = g.directory.Claim(ctx, directory.Claim{}) // after a failure, the next report advances the clock
	}
	for _, a := range g.accounts.Range {
		a.(*account).maintain(ctx, true)
		a.(*account).actors.dropExpired(g.uptime())
		a.(*account).writes.dropExpired(g.uptime())
	}
}

// Release gives all slices and leases back to the directory, as far as ctx allows. A stopping node calls it after
// its last request. Otherwise its unused places would count for a whole window.
func (g *Gate) Release(ctx context.Context) {
	var accounts sync.WaitGroup
	for _, a := range g.accounts.Range {
		accounts.Go(func() { a.(*account).release(ctx) }) // ends with ctx, at the latest
	}
	accounts.Wait()
}

// Stats counts what a gate has done since the node started.
type Stats struct {
	Claims, Unavailable uint64
	Refused             map[string]uint64 // requests, by principal
}

// Stats returns the counters. Every principal that reads values or has budgets is listed from the start, so that
// an alert sees its first refusal.
func (g *Gate) Stats(principals []*directory.Principal) Stats {
	stats := Stats{Claims: g.claims.Load(), Unavailable: g.unavailable.Load(), Refused: map[string]uint64{}}
	for _, p := range principals {
		if !p.Revoked && (p.Grant.ReadsValues() || len(p.Grant.Budgets) > 0 || len(p.Grant.ChangeBudgets) > 0 || len(p.Grant.EraseBudgets) > 0) {
			stats.Refused[p.Name] = 0
			for _, kind := range directory.BudgetKinds() {
				if a, known := g.accounts.Load(kind.Account(p.Name)); known {
					stats.Refused[p.Name] += a.(*account).refusals.Load()
				}
			}
		}
	}
	return stats
}

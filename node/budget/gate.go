// Package budget limits how many distinct people a principal reads, over the whole
// cluster. The directory keeps the count. This package is one node's side: it answers
// from what the node holds, and claims more when that is not enough.
//
// It sees keyed hashes of pseudonyms, and never a pseudonym or a value.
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
	// Claim may have been carried out even if it returns an error.
	Claim(context.Context, directory.Claim) (directory.Allowance, error)
	// Spending returns this node's replica, which may be behind.
	Spending() *directory.Spending
	Leads() bool
	Level() uint32
}

// Gate charges people to budgets. A node has one. It is safe for concurrent use.
type Gate struct {
	// MaxBytes bounds the memory in which the node remembers the people of one budget. Beyond
	// it, a repeated read may count again. Set it before the first call.
	MaxBytes int
	// Logger hears of principals at their budgets. Set it before the first call.
	Logger *slog.Logger

	directory Directory
	uptime    clock
	accounts  sync.Map      // principal → *account
	low       chan *account // those that wait for a refill

	claims, unavailable atomic.Uint64
}

// clock returns the uptime.
type clock = func() time.Duration

// maxRefills bounds the accounts that wait for a refill.
const maxRefills = 64

// New returns a gate that holds nothing. uptime must go on while the machine sleeps.
func New(d Directory, uptime func() time.Duration) *Gate {
	return &Gate{MaxBytes: 16 << 20, Logger: slog.New(slog.DiscardHandler), directory: d, uptime: uptime, low: make(chan *account, maxRefills)}
}

// Charge counts all of the people against a principal's budgets, or none of them. There
// must be a budget. The error is an [*Exceeded] or [cloakroom.ErrBudgetUnavailable].
func (g *Gate) Charge(ctx context.Context, principal string, budgets []directory.Budget, people directory.Persons) (err error) {
	a := g.accountOf(principal)
	if directory.AllLarge(budgets) && g.directory.Level() >= 2 {
		err = a.chargeLarge(ctx, budgets, people)
	} else {
		err = a.chargeByName(ctx, budgets, people)
	}
	return a.note(err)
}

// Counted reports for each person whether they count against the budget that refused them,
// as far as this node knows. actor is that of [Gate.ChargeActor], if it was refused.
func (g *Gate) Counted(principal string, actor uint64, over *Exceeded, people directory.Persons) []bool {
	if over.Actor {
		return g.directory.Spending().Counted(directory.ActorAccount(principal, actorText(actor)), over.Budget, people)
	}
	a, counted := g.accountOf(principal), g.directory.Spending().Counted(principal, over.Budget, people)
	for i, person := range people {
		p := a.names.paid.Load()
		counted[i] = counted[i] || p != nil && p.left(person, p.step.Load()) > 0 ||
			slices.ContainsFunc(*a.counters.Load(), func(c *counter) bool { return c.knows(person) })
	}
	return counted
}

func (g *Gate) accountOf(principal string) *account {
	a, known := g.accounts.Load(principal)
	if !known {
		a, _ = g.accounts.LoadOrStore(principal, newAccount(g, principal))
	}
	return a.(*account)
}

// Run refills slices, reports what was spent and returns old slices, until ctx ends. On the
// directory's leader it also tells the time, while anything counts against a budget.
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
		_, _ = g.directory.Claim(ctx, directory.Claim{}) // the next report tells the time again
	}
	for _, a := range g.accounts.Range {
		a.(*account).maintain(ctx, true)
		a.(*account).actors.dropExpired(g.uptime())
	}
}

// Release returns all slices and leases, as far as ctx allows. A node that stops calls it
// after its last request, or its unused places would count for a whole window.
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

// Stats returns the counters. Each reader has one from the start,
// so that an alert sees its first increase.
func (g *Gate) Stats(principals []*directory.Principal) Stats {
	stats := Stats{Claims: g.claims.Load(), Unavailable: g.unavailable.Load(), Refused: map[string]uint64{}}
	for _, p := range principals {
		if !p.Revoked && (p.Grant.ReadsValues() || len(p.Grant.Budgets) > 0) {
			stats.Refused[p.Name] = g.accountOf(p.Name).refusals.Load()
		}
	}
	return stats
}

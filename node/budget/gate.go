// Package budget limits how many distinct people a principal reads, over the whole
// cluster. The directory keeps the count. This package is one node's side: it answers
// from what the node holds, and claims more when that is not enough.
//
// It sees keyed hashes of pseudonyms, and never a pseudonym or a value.
package budget

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
)

// Directory keeps the count for the cluster.
type Directory interface {
	// Claim may have been carried out even if it returns an error.
	Claim(context.Context, directory.Claim) (directory.Allowance, error)
	// Spending returns this node's replica, which may be behind.
	Spending() *directory.Spending
	Leads() bool
}

// Gate charges people to budgets. A node has one. It is safe for concurrent use.
type Gate struct {
	directory Directory
	uptime    func() time.Duration
	purses    sync.Map     // principal → *purse
	paid      atomic.Int64 // people that all purses remember
	low       chan *purse  // those that wait for a refill

	claims, unavailable atomic.Uint64
}

// maxRefills bounds the purses that wait for a refill.
const maxRefills = 64

// New returns a gate that holds nothing. uptime must go on while the machine sleeps.
func New(d Directory, uptime func() time.Duration) *Gate {
	return &Gate{directory: d, uptime: uptime, low: make(chan *purse, maxRefills)}
}

// Charge counts all of the people against a principal's budgets, or none of them. There
// must be a budget. The error is an [*Exceeded] or [cloakroom.ErrBudgetUnavailable].
func (g *Gate) Charge(ctx context.Context, principal string, budgets []directory.Budget, people directory.Persons) error {
	p := g.purseOf(principal)
	if p.hasPaid(budgets, people) || p.pay(budgets, people) {
		return nil
	}
	err := g.claimFor(ctx, p, budgets, people)
	if err == cloakroom.ErrBudgetUnavailable {
		g.unavailable.Add(1)
	} else if err != nil {
		p.refusals.Add(1)
	}
	return err
}

func (g *Gate) purseOf(principal string) *purse {
	p, known := g.purses.Load(principal)
	if !known {
		p, _ = g.purses.LoadOrStore(principal, &purse{principal: principal, uptime: g.uptime, allPaid: &g.paid, low: g.low, turn: make(chan struct{}, 1)})
	}
	return p.(*purse)
}

const (
	// retryPause lies between a claim that failed and the next.
	retryPause = 50 * time.Millisecond
	// quiet is how long after a refusal the node's own replica may refuse. Otherwise a
	// caller over its budget could write to the directory with every request.
	quiet = time.Second
)

// claimFor asks the directory until it has granted or refused the people, or ctx ends.
func (g *Gate) claimFor(ctx context.Context, p *purse, budgets []directory.Budget, people directory.Persons) error {
	people = slices.Clone(people)
	slices.Sort(people)
	people = slices.Compact(people)
	for _, b := range budgets {
		if len(people) > b.People {
			return &Exceeded{Budget: b, Wait: b.Window(), Oversized: true}
		}
	}
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return cloakroom.ErrBudgetUnavailable
	}
	for !p.pay(budgets, people) {
		if ctx.Err() != nil {
			return cloakroom.ErrBudgetUnavailable
		}
		if g.uptime() < p.quietUntil {
			if answer := g.directory.Spending().Predict(p.principal, budgets, people); answer.Wait > 0 {
				return refusal(answer)
			}
		}
		claim := p.ask(budgets, people)
		switch answer, err := g.send(ctx, p, claim); {
		case err != nil:
			_ = wait.For(ctx, retryPause) // the loop looks at ctx
		case answer.Wait > 0 && claim.Keep == 0: // otherwise the node's own slice may be in the way
			p.quietUntil = g.uptime() + quiet
			return refusal(answer)
		}
	}
	return nil
}

// send takes a claim to the directory, and the answer to the purse. The caller has the turn.
func (g *Gate) send(ctx context.Context, p *purse, claim directory.Claim) (directory.Allowance, error) {
	g.claims.Add(1)
	answer, err := g.directory.Claim(ctx, claim)
	if err == nil {
		p.receive(&claim, answer)
	}
	return answer, err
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
		case p := <-g.low:
			ctx, cancel := context.WithTimeout(ctx, directory.ReportEvery)
			g.sendIfDue(ctx, p, p.refill)
			cancel()
		case <-due.C:
			g.report(ctx)
			due.Reset(directory.ReportEvery)
		}
	}
}

// report ignores failures, because the next round repeats what is still due.
func (g *Gate) report(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, directory.ReportEvery)
	defer cancel()
	if g.directory.Leads() && !g.directory.Spending().Idle() {
		_, _ = g.directory.Claim(ctx, directory.Claim{})
	}
	for _, value := range g.purses.Range {
		p := value.(*purse)
		g.sendIfDue(ctx, p, p.report)
	}
}

// sendIfDue sends a claim that no request waits for.
func (g *Gate) sendIfDue(ctx context.Context, p *purse, next func() (directory.Claim, bool)) {
	select {
	case p.turn <- struct{}{}:
		if claim, due := next(); due && ctx.Err() == nil {
			_, _ = g.send(ctx, p, claim)
		}
		<-p.turn
	default: // a request is sending one
	}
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
			stats.Refused[p.Name] = g.purseOf(p.Name).refusals.Load()
		}
	}
	return stats
}

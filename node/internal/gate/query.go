package gate

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/node/internal/budget"
)

// A query finds people by a value or a source. If only its hits were charged, a refusal would tell the caller
// at no cost that somebody matches. So every query needs budget for one new person, whatever it finds.

// ChargeMatch charges a query that at most one person can match. query is a keyed hash of it, which is charged on a
// miss.
func (g *Gate) ChargeMatch(
	ctx context.Context, e *Entry, query cloakroom.Pseudonym, match ...cloakroom.Pseudonym,
) error {
	if len(match) > 0 {
		return g.Charge(ctx, e, match...)
	}
	_, _, err := g.ChargeHits(ctx, e, query, nil)
	return err
}

// ChargeHits charges a query and as many of its hits as fit, and returns how many the answer may show. cut means that
// the answer must end there as if more hits followed. query is a keyed hash of the query. Every query needs budget for
// one new person, or a refusal would reveal that somebody matches. If the query and its hits all count already and the
// budget is full, the request's id stands in for that person.
func (g *Gate) ChargeHits(
	ctx context.Context, e *Entry, query cloakroom.Pseudonym, hits []cloakroom.Pseudonym,
) (n int, cut bool, err error) {
	if !e.hasBudgets() {
		return len(hits), false, g.Charge(ctx, e, hits...)
	}
	ids := make([]cloakroom.Pseudonym, 0, len(hits)+1)
	ids = append(ids, hits...)
	ids = append(ids, query)
	defer clear(ids)
	fresh, err := g.uncounted(e, ids)
	if err != nil {
		return 0, false, err
	}
	// Charge one new id alone, so that a refusal is the same for any number of hits.
	switch first := slices.Index(fresh, true); {
	case first >= 0:
		err = g.Charge(ctx, e, ids[first])
	case g.hasRoom(e):
		err = g.Charge(ctx, e, query)
	default:
		err = g.Charge(ctx, e, e.RequestID)
	}
	if err != nil {
		return 0, len(hits) > 0, err
	}
	n, err = g.chargePrefix(ctx, e, hits)
	if err != nil {
		return 0, len(hits) > 0, err
	}
	showsNewPerson := slices.Contains(fresh[:n], true)
	if !showsNewPerson || g.hasRoom(e) {
		return n, n < len(hits), nil
	}
	// The budget is spent. End at the last new hit, because the hits after it would reveal whether another new person
	// matches.
	for !fresh[n-1] {
		n--
	}
	return n, true, nil
}

// chargePrefix charges the longest prefix of ids that fits, and returns its length. It fails if none fits.
func (g *Gate) chargePrefix(ctx context.Context, e *Entry, ids []cloakroom.Pseudonym) (n int, err error) {
	for step := len(ids); step > 0; step = min(step, len(ids)-n) {
		err = g.Charge(ctx, e, ids[:n+step]...)
		switch {
		case err == nil:
			n += step
		case errors.Is(err, cloakroom.ErrBudgetExceeded):
			step /= 2
		default:
			return 0, err
		}
	}
	if n > 0 {
		return n, nil
	}
	return 0, err
}

// uncounted reports for each id whether it is new to all budgets of a call, as far as this node knows.
func (g *Gate) uncounted(e *Entry, ids []cloakroom.Pseudonym) ([]bool, error) {
	var h chargeScratch
	if err := g.hash(&h, ids); err != nil {
		return nil, err
	}
	fresh := slices.Repeat([]bool{true}, len(ids))
	actor := g.actorHash(e)
	for i, b := range slices.Concat(e.budgets, e.ActorBudgets) {
		which := &budget.Exceeded{Budget: b, Actor: i >= len(e.budgets)} // only names the budget for Counted
		for k, counted := range g.Budgets.Counted(e.Principal, actor, which, h.people) {
			fresh[k] = fresh[k] && !counted
		}
	}
	return fresh, nil
}

// hasRoom reports whether all budgets of a call have room for a new person, as far as this node knows.
func (g *Gate) hasRoom(e *Entry) bool {
	return g.Budgets.HasRoom(e.Principal, e.budgets, g.actorHash(e), e.ActorBudgets)
}

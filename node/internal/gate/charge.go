package gate

import (
	"context"
	"encoding/binary"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/budget"
)

// chargeScratch is the working memory of one charge.
type chargeScratch struct {
	tokens []cloakroom.RecordToken
	people directory.Persons
}

// Charge counts all of the ids or none against the budgets of an authorized call, whether they exist or not. A
// handler that knows its ids should call it before it looks them up. Charge does not audit a refusal.
func (g *Gate) Charge(ctx context.Context, e *Entry, ids ...cloakroom.Pseudonym) error {
	_, _, err := g.charge(ctx, e, ids, false)
	return err
}

// ChargeSome is like [Gate.Charge], but if a budget is used up, it charges the ids that already count against it, and
// the first new ones that fit. It moves those to the front and returns their number, and the refusal for the others.
func (g *Gate) ChargeSome(ctx context.Context, e *Entry, ids []cloakroom.Pseudonym) (int, *budget.Exceeded, error) {
	return g.charge(ctx, e, ids, true)
}

// charge is [Gate.ChargeSome] if partial is set, and otherwise [Gate.Charge].
func (g *Gate) charge(
	ctx context.Context, e *Entry, ids []cloakroom.Pseudonym, partial bool,
) (n int, over *budget.Exceeded, err error) {
	n = len(ids)
	if e.hasBudgets() {
		h, _ := g.scratch.Get().(*chargeScratch)
		if h == nil {
			h = new(chargeScratch)
		}
		defer g.scratch.Put(h)
		if err := g.hash(h, ids); err != nil {
			return 0, nil, err
		}
		n, over, err = g.spend(ctx, e, ids, h.people, partial)
		if err != nil {
			return 0, nil, err
		}
	}
	e.charged = true
	e.people = n
	return n, over, nil
}

// ChargeWrite counts all of the ids or none as changed or erased by a principal. It does not audit a refusal.
func (g *Gate) ChargeWrite(
	ctx context.Context, principal string, kind directory.BudgetKind, budgets []directory.Budget,
	ids []cloakroom.Pseudonym,
) error {
	var h chargeScratch
	if err := g.hash(&h, ids); err != nil {
		return err
	}
	return g.Budgets.ChargeWrite(ctx, principal, kind, budgets, h.people)
}

// step is one step of a charge.
type step int

const (
	checkActor step = iota
	chargeActor
	chargePrincipal
)

// spend charges the actor and the principal, and returns the number of people charged. people are the hashes of ids.
// If partial is set and a budget refuses, spend goes on with the people who fit, and over is the first refusal.
func (g *Gate) spend(
	ctx context.Context, e *Entry, ids []cloakroom.Pseudonym, people directory.Persons, partial bool,
) (n int, over *budget.Exceeded, err error) {
	// Charge the actor first, so that one actor's refused requests cannot use up the principal's budget. While
	// the principal's budget is used up, only check the actor first, so that actors do not pay for its refusals.
	var actor uint64
	steps := []step{chargePrincipal}
	if len(e.ActorBudgets) > 0 {
		actor = g.actorHash(e)
		steps = []step{chargeActor, chargePrincipal}
		if g.Budgets.UsedUp(e.Principal, e.budgets) {
			steps = []step{checkActor, chargePrincipal, chargeActor}
		}
	}
	for _, step := range steps {
		for len(people) > 0 {
			var err error
			switch step {
			case checkActor:
				err = g.Budgets.CheckActor(e.Principal, actor, e.ActorBudgets, people)
			case chargeActor:
				err = g.Budgets.ChargeActor(ctx, e.Principal, actor, e.ActorBudgets, people)
			case chargePrincipal:
				if len(e.budgets) > 0 {
					err = g.Budgets.Charge(ctx, e.Principal, e.budgets, people)
				}
			}
			if err == nil {
				break
			}
			refusal, refused := err.(*budget.Exceeded)
			if !refused || !partial {
				return 0, nil, err
			}
			if over == nil {
				over = refusal
			}
			counted := g.Budgets.Counted(e.Principal, actor, refusal, people)
			kept := moveToFront(ids, people, fitting(counted, refusal))
			if kept == len(people) { // dropping nobody would loop forever: the budget was tightened or blocked
				kept = 0
			}
			people = people[:kept]
		}
	}
	return len(people), over, nil
}

// actorHash returns the keyed hash under which the actor's budgets count.
func (g *Gate) actorHash(e *Entry) uint64 {
	if e.BudgetKey != nil {
		return g.Records.ActorHash(e.BudgetKey)
	}
	return g.Records.ActorHash(e.ActorText)
}

// fitting marks, in addition to the people who already count against a budget, the first new people that fit it.
// It changes counted and returns it.
func fitting(counted []bool, refusal *budget.Exceeded) []bool {
	alreadyCounted := 0
	for _, counts := range counted {
		if counts {
			alreadyCounted++
		}
	}
	room := min(refusal.Room, refusal.Budget.People-alreadyCounted)
	for i := range counted {
		if !counted[i] && room > 0 {
			counted[i] = true
			room--
		}
	}
	return counted
}

// moveToFront moves the marked people and their ids to the front, and returns their number. They keep their order.
func moveToFront(ids []cloakroom.Pseudonym, people directory.Persons, marked []bool) (n int) {
	for i := range people {
		if marked[i] {
			ids[n], ids[i] = ids[i], ids[n]
			people[n], people[i] = people[i], people[n]
			n++
		}
	}
	return n
}

// hash sets h.people to the keyed hashes by which budgets know the ids.
func (g *Gate) hash(h *chargeScratch, ids []cloakroom.Pseudonym) error {
	h.tokens = slices.Grow(h.tokens[:0], len(ids))[:len(ids)]
	h.people = slices.Grow(h.people[:0], len(ids))[:len(ids)]
	if err := g.Records.Tokens(cloakroom.SubjectField, ids, h.tokens); err != nil {
		return err
	}
	for i := range h.tokens {
		// A record token folded to 64 bits cannot be decrypted to the pseudonym. Without the key, a caller cannot
		// choose two ids that collide.
		token := &h.tokens[i]
		h.people[i] = binary.BigEndian.Uint64(token[:8]) ^ binary.BigEndian.Uint64(token[8:])
	}
	return nil
}

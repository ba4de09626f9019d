package directory

import "strings"

const (
	// MaxActors bounds the actors of one principal who have people counting against a budget.
	MaxActors = 20_000

	maxActorHash = 32
)

// ActorAccount returns the name of an actor's account. No principal has such a name.
func ActorAccount(principal, actor string) string { return principal + "/" + actor }

// actorUse counts the accounts and stored hashes of one principal's actors. A service can invent
// actors, so both numbers have a limit.
type actorUse struct{ accounts, hashes int }

func (s *Spending) countActors() {
	s.actors = map[string]actorUse{}
	for name, a := range s.accounts {
		if principal, _, isActor := strings.Cut(name, "/"); isActor {
			use := s.actors[principal]
			s.actors[principal] = actorUse{use.accounts + 1, use.hashes + a.hashes()}
		}
	}
}

// hashes returns the number of person hashes that the account's windows store.
func (a *account) hashes() (n int) {
	for _, w := range a.windows {
		n += len(w.last)
	}
	return n
}

// PredictActor is [Spending.Predict] for the budgets of one actor.
func (s *Spending) PredictActor(principal, actor string, budgets []Budget, want Persons) Allowance {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if a := s.accounts[ActorAccount(principal, actor)]; a != nil {
		return a.decide(budgets, want, 0, s.clock.Now)
	}
	return s.admitActor(principal, budgets)
}

// admitActor refuses a new actor if the principal already has MaxActors.
func (s *Spending) admitActor(principal string, budgets []Budget) Allowance {
	if s.actors[principal].accounts < MaxActors {
		return Allowance{}
	}
	longest := budgets[len(budgets)-1]
	return Allowance{Full: true, Over: longest, Wait: longest.Window().Milliseconds() / windowSteps}
}

// chargeActor grants all people of a claim or none. Repeating a claim changes nothing.
func (s *Spending) chargeActor(v *View, p *Principal, c *Claim) Allowance {
	budgets, name, now := p.Grant.ActorBudgets, ActorAccount(p.Name, c.Actor), s.clock.Now
	if len(budgets) == 0 {
		return Allowance{}
	}
	if s.actors == nil {
		s.countActors()
	}
	use := s.actors[p.Name]
	if old := s.accounts[name]; old != nil {
		use.hashes -= old.hashes()
	} else if answer := s.admitActor(p.Name, budgets); answer.Full {
		return answer
	} else {
		use.accounts++
	}
	a := s.accountOf(v, name, budgets)
	s.storedHashes -= a.expire(now)
	answer := a.decide(budgets, c.Want, 0, now)
	answer.Slice = 0
	if answer.Wait == 0 {
		for _, w := range a.windows {
			s.storedHashes += w.add(c.Want, now+c.For, maxHashes-use.hashes-a.hashes())
		}
	}
	s.actors[p.Name] = actorUse{use.accounts, use.hashes + a.hashes()}
	return answer
}

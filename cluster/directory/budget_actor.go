package directory

import "strings"

const (
	// MaxActors bounds the actors of one principal who have people counting against a budget, at cluster level 2.
	MaxActors = 20_000
	// MaxPackedActors replaces MaxActors from level 3 on.
	MaxPackedActors = 500_000

	maxActorHash = 32
)

// ActorAccount returns the name of an actor's account. No principal has such a name.
func ActorAccount(principal, actor string) string { return principal + "/" + actor }

// actorUse counts the unpacked accounts and stored hashes of one principal's actors. A service can invent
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
	if a := s.find(ActorAccount(principal, actor)); a != nil {
		return a.decide(budgets, want, 0, s.clock.Now)
	}
	return s.admitActor(principal, budgets)
}

// find returns an account, or nil. For a packed account it returns an unpacked copy, without the people who no longer count.
func (s *Spending) find(name string) *account {
	principal, actor, _ := strings.Cut(name, "/")
	if t := s.packed[principal]; t != nil && t.accounts[actor].words != nil {
		return unpack(t.accounts[actor].words, s.clock.Now)
	}
	return s.accounts[name]
}

// admitActor refuses a new actor if the principal has too many.
func (s *Spending) admitActor(principal string, budgets []Budget) Allowance {
	actors, limit := s.actors[principal].accounts, MaxActors
	if t := s.packed[principal]; t != nil {
		actors, limit = actors+len(t.accounts), MaxPackedActors
	}
	if actors < limit {
		return Allowance{}
	}
	longest := budgets[len(budgets)-1]
	return Allowance{Full: true, Over: longest, Wait: longest.Window().Milliseconds() / windowSteps}
}

// chargeActor charges all people in c.Want to the actor's budgets, or none. The node may show them for term milliseconds.
// Repeating a debit changes nothing.
func (s *Spending) chargeActor(v *View, p *Principal, c ActorWant, term int64) Allowance {
	budgets, name, now := p.Grant.ActorBudgets, ActorAccount(p.Name, c.Actor), s.clock.Now
	if len(budgets) == 0 {
		return Allowance{}
	}
	if s.actors == nil {
		s.countActors()
	}
	if s.packed[p.Name] == nil && v.Features().PackedActors() {
		s.packed[p.Name] = &packedActors{accounts: map[string]packedAccount{}}
	}
	packed, use := s.packed[p.Name], s.actors[p.Name] // this actor is taken out of use, and added back at the end unless packed
	if old := s.accounts[name]; old != nil {
		use = actorUse{use.accounts - 1, use.hashes - old.hashes()}
	} else if old := s.find(name); old != nil {
		packed.remove(c.Actor)
		s.accounts[name], s.storedHashes = old, s.storedHashes+old.hashes()
	} else if answer := s.admitActor(p.Name, budgets); answer.Full {
		return answer
	}
	a := s.accountOf(v, name, budgets)
	s.storedHashes -= a.expire(now)
	answer, capacity := a.decide(budgets, c.Want, 0, now), maxHashes-use.hashes
	answer.Slice = 0
	if packed != nil { // a few actors who read very many people must not use up the hashes of the others
		capacity = min(max(capacity, maxPackedHashes), maxPackedWords-packed.words)
	}
	if answer.Wait == 0 {
		for _, w := range a.windows {
			s.storedHashes += w.add(c.Want, now+term, capacity-a.hashes())
		}
	}
	if packed != nil && a.hashes() <= maxPackedHashes {
		packed.accounts[c.Actor] = a.pack()
		packed.words, s.storedHashes = packed.words+len(packed.accounts[c.Actor].words), s.storedHashes-a.hashes()
		delete(s.accounts, name)
	} else {
		use = actorUse{use.accounts + 1, use.hashes + a.hashes()}
	}
	s.actors[p.Name] = use
	return answer
}

package revert

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/subjects/internal/flags"
	"cloakroom/node/subjects/internal/store"
	"cloakroom/node/subjects/internal/takeback"
)

const (
	scheduleErase = "schedule-erase"
	cancelErase   = "cancel-erase"
)

// planCancels decides which scheduled erasures to cancel. One stays if it was also requested outside the damage, or if it was
// scheduled by taking a source back. An interrupted cancellation is repeated.
func (r *run) planCancels(context.Context) error {
	for _, p := range r.people {
		p.erasure = r.Store.ScheduledErasure(r.rules.View, p.id)
		if p.erasure != nil && p.erasure.First != (directory.ID{}) {
			p.replace()
		}
		if !p.scheduled || p.replaced {
			continue
		}
		requests, _ := p.history.Erasures()
		damage := p.first.UnixMicro()
		if len(requests.Damage) > 0 {
			damage = requests.Damage[0]
		}
		if p.erasure != nil && (p.asksForErasure() || int64(p.erasure.Since) < damage/1e6) {
			p.note(sysapi.SkipErasureStands)
			continue
		}
		p.cancel = p.erasure != nil || !p.asksForErasure() && slices.Contains(p.history.Actions, cancelErase+"?")
	}
	return nil
}

// asksForErasure reports whether p's history has a request for erasure that is no damage, and that nobody has cancelled.
func (p *person) asksForErasure() bool {
	requested, cancelled := p.history.Erasures()
	return requested.Ended > cancelled.Began
}

// planTakeBacks looks at the people whom the listed people's lost sources have created. If one of them has left, the customer
// wants to be erased. Otherwise the sources are taken back, if the order says so.
func (r *run) planTakeBacks(ctx context.Context) error {
	listed := r.byToken()
	left := func(s flags.Person) bool {
		return r.Flags.HasLeft(&s.Subject) && (s.Record.Erased || listed[s.Token] == nil || !listed[s.Token].cancel)
	}
	for _, p := range r.people {
		if !p.concernsSources() || !r.rules.View.Flags.Has(r.Records.Slot(p.id), p.Token, directory.TakenSource) {
			continue
		}
		plan, err := r.Plan(ctx, p.id)
		if err != nil {
			return err
		}
		p.successors, p.lostSources = plan.Successors, len(plan.Sources) > 0
		p.takesBack = r.order.TakeBack && p.lostSources && (plan.Refusal == nil || errors.Is(plan.Refusal, takeback.ErrExpired))
	}
	// The oldest person of a login has the most successors, and comes first.
	for _, p := range slices.SortedStableFunc(slices.Values(r.people), func(a, b *person) int { return cmp.Compare(len(b.successors), len(a.successors)) }) {
		switch {
		case p.replaced:
		case slices.ContainsFunc(p.successors, left):
			p.note(sysapi.SkipSecondErased)
			p.takesBack = false
			if p.cancel {
				p.cancel, p.Values, p.equal = false, nil, nil
			}
		case p.takesBack:
			for _, s := range p.successors {
				if err := r.planValues(ctx, p, &s, listed[s.Token]); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// replace marks p as a successor who gives a source back, or has done so. Nothing of such a person is restored.
func (p *person) replace() {
	p.replaced, p.takesBack, p.Values, p.equal, p.result.Skipped = true, false, nil, nil, nil
}

// planValues finds the unique values that p will get from a successor. listed is the successor, or nil if the list does not name them.
// A value that the damage wrote last is cleared instead, so that it can return to its owner.
func (r *run) planValues(ctx context.Context, p *person, s *flags.Person, listed *person) error {
	if listed != nil {
		listed.replace()
	}
	for _, f := range r.rules.Unique {
		_, v, err := r.ReadValue(ctx, s, f)
		switch {
		case err != nil:
			return err
		case v.Encrypted == nil:
		case listed != nil && r.namesField(listed, f.Name) && listed.history.Field(f.Name).Began <= r.lastDamage(listed, f.Name):
			listed.vacate = append(listed.vacate, v.Token)
		default:
			p.gets = append(p.gets, f)
			for i := range p.Values {
				if p.Values[i].Field == f { // the successor's value is newer than the backup's, and fills the cleared field
					p.Values[i].Encrypted = nil
				}
			}
		}
	}
	return nil
}

// concernsSources reports whether the damage may have cost p a source or a unique value, and p is visible after the revert.
func (p *person) concernsSources() bool {
	return (p.scheduled || p.takenOver) && (p.cancel || p.erasure == nil) && !p.replaced
}

// cancelErasures runs after the values are written, so that nobody reappears with damaged values.
func (r *run) cancelErasures(ctx context.Context) error {
	people := slices.DeleteFunc(slices.Clone(r.people), func(p *person) bool { return !p.cancel })
	if len(people) == 0 {
		return nil
	}
	if err := r.audit(cancelErase, "intent", people); err != nil {
		return err
	}
	done, err := r.Cancel(ctx, listedIDs(people))
	if err != nil {
		return err
	}
	for i, p := range people {
		p.cancel = done[i].Err == nil
		if errors.Is(done[i].Err, cloakroom.ErrErased) {
			p.note(sysapi.SkipErased)
		} else if !p.cancel {
			p.note(sysapi.SkipFailed)
		}
	}
	if err := r.keepLateRequests(ctx); err != nil {
		return err
	}
	return r.audit(cancelErase, "ok", slices.DeleteFunc(people, func(p *person) bool { return !p.cancel }))
}

// keepLateRequests schedules an erasure again if somebody has asked for it during the revert. Such a call finds the flag in place, and
// leaves only its audit entry.
func (r *run) keepLateRequests(ctx context.Context) error {
	if _, err := r.search(ctx, r.searched); err != nil {
		return err
	}
	for _, p := range r.people {
		if !p.cancel || p.erasure == nil || !p.asksForErasure() {
			continue
		}
		person, err := r.Flags.ByID(ctx, p.id)
		if err == nil {
			err = r.Flags.Apply(ctx, &person, directory.SetFlags{Place: []directory.Flag{*p.erasure}})
		}
		if err != nil {
			return err
		}
		p.cancel, p.takesBack = false, false
		p.note(sysapi.SkipErasureStands)
	}
	return nil
}

// takeBack moves the sources of one person after the other, each with its own timeout.
func (r *run) takeBack(ctx context.Context) error {
	for _, p := range r.people {
		if !p.takesBack {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		err := r.Run(ctx, r.entry, p.id, directory.DefaultEraseDelay)
		cancel()
		switch p.takesBack = err == nil; {
		case errors.Is(err, takeback.ErrLeft):
			p.note(sysapi.SkipSecondErased)
		case problem.Temporary(err), errors.Is(err, cloakroom.ErrOutcomeUnknown), errors.Is(err, context.DeadlineExceeded):
			return err // the next person would wait as long
		}
	}
	return nil
}

// noteLosses reports the sources and unique values that people lack after the revert.
func (r *run) noteLosses() {
	for _, p := range r.people {
		if !p.concernsSources() || p.result.Skipped[sysapi.SkipSecondErased] != nil {
			continue
		}
		if !p.takesBack && (p.lostSources || p.head.SignUp&command.SourcesTaken != 0) {
			p.note(sysapi.SkipLinksLost)
		}
		restored := slices.ContainsFunc(p.Values, func(v store.Value) bool { return v.Field.Unique && v.Encrypted != nil })
		if p.head.SignUp&command.ValueTaken != 0 && !restored && (!p.takesBack || len(p.gets) == 0) {
			p.note(sysapi.SkipValueTaken)
		}
	}
}

// pair names the people who have given a source back to a listed person, also in an earlier run.
func (r *run) pair(ctx context.Context) error {
	replaced := r.Replaced()
	for _, p := range r.people {
		for _, row := range p.rows {
			ids, err := r.PseudonymsIn(ctx, cmp.Or(r.domains[row], p.old.Domain), replaced[p.Token])
			if err != nil {
				return err
			}
			for _, id := range ids {
				r.answer.People[row].TakenFrom = append(r.answer.People[row].TakenFrom, id.String())
			}
		}
	}
	return nil
}

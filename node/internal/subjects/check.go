package subjects

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

// Check returns the state that a deposit of each person would find. A read cannot tell this, because it
// reports restricted, erased and lost people as missing. Check decrypts no value and changes nothing.
func (r Rights) Check(ctx context.Context, req *api.Request, check *api.Check) ([]cloakroom.State, error) {
	var issuer *api.Source
	if check.Issuer != nil {
		issuer = &api.Source{Issuer: check.Issuer}
	}
	entry, how, err := r.s.authorizePerson(req, "check", actions.Deposit, issuer)
	entry.Asked = len(check.People)
	states := slices.Repeat([]cloakroom.State{cloakroom.StateAbsent}, len(check.People))
	if err == nil && check.Details && !req.Caller.Grant.Actions.Has(actions.Resolve) {
		err = cloakroom.Because(cloakroom.ErrDenied, "details also take a grant with the action resolve")
	}
	if err == nil && check.Known { // this reveals whether a source has a person, as a tie does, so it needs the same action
		_, _, err = r.s.authorizePerson(req, "check", actions.Update, issuer)
	}
	if err == nil {
		err = r.checkIDs(ctx, req, check, states)
	}
	told := make([]cloakroom.Pseudonym, 0, len(states)) // the people whose state the answer tells
	defer clear(told[:cap(told)])
	for i, state := range states {
		if state != cloakroom.StateAbsent {
			told = append(told, check.People[i].ID)
		}
	}
	if err == nil {
		told, err = r.checkSources(ctx, how, check, states, told)
	}
	if err != nil {
		return nil, r.s.access.Refuse(entry, err)
	}
	if len(told) > 0 {
		entry.Subjects = told
		entry.Found = len(told)
	}
	return states, r.s.gate.Record(ctx, &entry, nil, nil)
}

// checkIDs sets the states of the pseudonyms that exist in the caller's domains. It reads each shard once.
func (r Rights) checkIDs(ctx context.Context, req *api.Request, check *api.Check, states []cloakroom.State) error {
	c, people := req.Caller, check.People
	positions := map[cloakroom.ShardID][]int{}
	tokens := map[cloakroom.ShardID][]cloakroom.RecordToken{}
	for i := range people {
		if people[i].ID == (cloakroom.Pseudonym{}) {
			continue
		}
		token, err := r.s.records.Token(cloakroom.SubjectField, people[i].ID)
		if err != nil {
			return err
		}
		shard := c.Rules.View.ShardOf(r.s.records.Slot(people[i].ID))
		positions[shard], tokens[shard] = append(positions[shard], i), append(tokens[shard], token)
	}
	for shard := range positions {
		var records command.Records
		if err := r.s.cluster.Read(ctx, shard, cloakroom.Linearizable, store.IndexOf(nil, shard), tokens[shard], &records); err != nil {
			return err
		}
		for k, i := range positions[shard] {
			if records.At(k) == nil {
				continue
			}
			switch subject, err := command.DecodeSubject(records.At(k)); {
			case err != nil:
				return err
			case !c.Grant.Domains.Has(subject.Domain):
			case check.Details && !subject.Erased:
				states[i] = r.detailOf(req, people[i].ID, tokens[shard][k], &subject)
			case subject.Erased, r.s.store.AwaitsErasure(people[i].ID):
				states[i] = cloakroom.StateErased
			default:
				states[i] = cloakroom.StateStored
			}
		}
	}
	return nil
}

// detailOf returns the state of a stored person for [api.Check.Details].
func (r Rights) detailOf(req *api.Request, id cloakroom.Pseudonym, token cloakroom.RecordToken, subject *command.SubjectRecord) cloakroom.State {
	switch {
	case r.s.store.AwaitsErasure(id):
		return "erasure-scheduled"
	case flags.Restricts(r.s.cluster.Directory().Flags.Of(r.s.records.Slot(id), token), req.Purpose):
		return cloakroom.StateRestricted
	case subject.IsProvisional():
		return "provisional"
	}
	return cloakroom.StateStored
}

// checkSources sets the states of the absent people who have a source. It appends to told the people whose state
// that tells.
func (r Rights) checkSources(ctx context.Context, how store.ReadOptions, check *api.Check, states []cloakroom.State,
	told []cloakroom.Pseudonym) ([]cloakroom.Pseudonym, error) {
	var items []int
	var handles []cloakroom.RecordToken
	for i, handle := range r.s.store.HandlesOf(check.Issuer, check.People) {
		if check.People[i].Subject != nil && states[i] == cloakroom.StateAbsent {
			items, handles = append(items, i), append(handles, handle)
		}
	}
	if len(items) == 0 {
		return told, nil
	}
	paths, err := r.s.store.FollowAll(ctx, how, handles)
	defer clear(paths)
	for k := 0; k < len(items) && err == nil; k++ {
		states[items[k]], err = r.checkSource(&paths[k])
		if check.Known && paths[k].Known && states[items[k]] == cloakroom.StateAbsent {
			states[items[k]] = "known"
		}
		if states[items[k]] != cloakroom.StateAbsent {
			told = appendOwner(told, &paths[k])
		}
	}
	return told, err
}

// checkSource reports whether the source is blocked, or leads to a person who is restricted or awaits erasure. It returns
// StateAbsent otherwise.
func (r Rights) checkSource(t *store.SourcePath) (cloakroom.State, error) {
	err := r.s.flags.CheckNotBlocked(t)
	if errors.Is(err, cloakroom.ErrBlocked) {
		return cloakroom.StateBlocked, nil
	}
	hasPerson := t.Known || t.AwaitsErasure
	if err != nil || !hasPerson {
		return cloakroom.StateAbsent, err
	}
	person, err := r.s.flags.Locate(store.Subject{ID: t.ID})
	if flags.Restricts(r.s.flags.Of(&person), nil) {
		return cloakroom.StateRestricted, err
	}
	return cloakroom.StateAbsent, err
}

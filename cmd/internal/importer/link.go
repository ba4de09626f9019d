package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/client"
)

// errInMap means that a source belongs to a person whom the map lists under another key.
var errInMap = errors.New("the map has this person")

// check asks the node for the state of each candidate, such as stored or erased. If a row of b may take the pseudonym of a stored
// person (item.mayLink), check also asks which sources already belong to someone.
func (imp *Importer) check(ctx context.Context, b *batch, candidates []client.Candidate) ([]cloakroom.State, error) {
	if slices.ContainsFunc(b.items, func(entry item) bool { return entry.mayLink }) {
		return imp.cfg.Server.CheckKnown(ctx, imp.cfg.Issuer, candidates)
	}
	return imp.cfg.Server.Check(ctx, imp.cfg.Issuer, candidates)
}

// link deposits rows whose source already belongs to a stored person, so that each row gets that person's pseudonym, as a login
// would. It does not deposit, but returns, the rows whose person is in the map under another key.
func (s *sender) link(ctx context.Context, b *batch, items []item) (rest []item, _ error) {
	var mu sync.Mutex
	var again []item // items to send again, without their bad values
	body := b.body   // dropValues appends to b.body
	s.out = s.out[:0]
	err := inParallel(len(items), func(i int) error {
		it := &items[i]
		s.imp.begun.Store(true)
		person, err := s.imp.findPerson(ctx, it.subject, body[it.from:it.to])
		refusal, refused := errors.AsType[*client.Problem](err)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil:
			s.imp.deposited.Add(1)
			s.imp.linked.Add(1)
			it.subject = "" // the source already belongs to this person, so it need not be tied
			s.recordDeposit(b, it, person.ID)
		case errors.Is(err, errInMap):
			rest = append(rest, *it)
		case refused && len(refusal.Faults) > 0 && s.imp.cfg.SkipBadValues && s.dropValues(b, it, refusal.Faults):
			again = append(again, *it)
		case refused && len(refusal.Faults) > 0:
			s.imp.inFlight.Add(1) // refuse decrements it again
			return s.refuse(it, s.imp.column(refusal.Faults[0].Field), printable(refusal.Faults[0].Reason))
		case errors.Is(err, cloakroom.ErrErased): // the erasure was scheduled after the check
			s.imp.inFlight.Add(1)
			return s.refuse(it, "", "not stored: the source belongs to a person who awaits erasure")
		case errors.Is(err, cloakroom.ErrValueTaken), errors.Is(err, cloakroom.ErrMalformed),
			errors.Is(err, cloakroom.ErrTooLarge), errors.Is(err, cloakroom.ErrBlocked), errors.Is(err, cloakroom.ErrHeld):
			s.imp.inFlight.Add(1)
			return s.refuseItem(it, err)
		default:
			return fmt.Errorf("line %d: %w", it.line, err)
		}
		return nil
	})
	if err := errors.Join(err, s.writeOut()); err != nil || len(again) == 0 {
		return rest, err
	}
	again, err = s.link(ctx, b, again)
	return append(rest, again...), err
}

// findPerson deposits an item under its source, not its pseudonym. A stored person keeps their values, and gets those they lack.
func (imp *Importer) findPerson(ctx context.Context, subject string, body []byte) (person client.Deposited, err error) {
	var members map[string]json.RawMessage
	if json.Unmarshal(body, &members) != nil {
		return person, cloakroom.ErrMalformed
	}
	if len(imp.mapped()) > 0 {
		var domain string
		_ = json.Unmarshal(members["domain"], &domain) // it may be absent
		person, err = imp.cfg.Server.LookUp(ctx, client.Source{Issuer: imp.cfg.Issuer, Subject: subject}, domain)
		if imp.mapped()[person.ID] {
			return person, errInMap
		} else if err != nil && !errors.Is(err, cloakroom.ErrNotFound) {
			return person, err
		}
	}
	delete(members, "id")
	members["issuer"], members["subject"] = appendQuoted(nil, []byte(imp.cfg.Issuer)), appendQuoted(nil, []byte(subject))
	return imp.cfg.Server.FillBySourceJSON(ctx, appendObject(nil, members))
}

func (imp *Importer) peopleOfMap() map[cloakroom.Pseudonym]bool {
	people := map[cloakroom.Pseudonym]bool{}
	if imp.cfg.Journal != nil {
		for _, id := range imp.cfg.Journal.done {
			people[id] = true
		}
	}
	return people
}

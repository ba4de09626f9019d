package subjects

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/api"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// reasonPseudonyms is the fault for a person whose record has no space for another pseudonym.
const reasonPseudonyms = "names a person with pseudonyms of too many domains"

// findPerson looks up the person of an upsert, and draws a pseudonym if one is needed. The first attempt reads
// at the request's consistency. If that read was stale, the shard refuses the write, and the retry reads
// linearizably.
func (s *Service) findPerson(ctx context.Context, w *write) (err error) {
	p, how := w.person, consistency{w.req.Level, w.waits}
	if w.retry {
		how = linearizable
	}
	p.domain, p.now = w.drafts[0].command.Domain, personState{}
	if p.sourcePath, err = s.follow(ctx, how, s.handleOf(p.source)); err != nil {
		return err
	}
	if err := RightsOf(s).checkNotBlocked(&p.sourcePath); err != nil {
		return err
	}
	if p.answer, p.bound, err = s.pseudonymIn(ctx, how, &p.sourcePath, p.domain); err != nil {
		return err
	}
	switch {
	case !p.bound && s.mayBeLost(&p.sourcePath):
		return errMayBeLost // a new pseudonym would orphan every reference to the lost one
	case !p.known && w.req.HasIfMatch:
		return cloakroom.ErrVersion
	case !p.known:
		return s.drawPerson(ctx, w)
	case p.keep:
		err = s.readPersonState(ctx, how, w)
	}
	if err == nil && !p.bound {
		p.answer, err = s.records.Draw(p.slot, s.random)
	}
	return err
}

// readPersonState finds out which fields of the request a known person has.
func (s *Service) readPersonState(ctx context.Context, how consistency, w *write) (err error) {
	p := w.person
	var fields []cloakroom.FieldNumber
	for _, v := range w.drafts[0].values {
		fields = append(fields, v.field.Number)
	}
	if p.now, err = s.stateOf(ctx, how, &p.sourcePath, fields...); err == nil && !p.now.lives {
		p.now, err = s.stateOf(ctx, linearizable, &p.sourcePath, fields...) // its fields are about to be replaced
	}
	return err
}

// drawPerson draws the pseudonym of a new person, into the slot of its handle.
func (s *Service) drawPerson(ctx context.Context, w *write) (err error) {
	p := w.person
	if p.deadEnd() {
		if err := s.unforward(ctx, &p.sourcePath); err != nil {
			return err
		}
	}
	p.ID, err = s.records.Draw(s.records.HandleSlot(p.handle), s.random)
	p.Domain, p.answer = p.domain, p.ID
	if w.rules.view.Settings.Level > 0 { // the first release cannot read a lead with an issuer
		securemem.Do(func() { p.Issuer = s.records.IssuerTag(p.ID, p.source.Issuer) })
	}
	return err
}

// answerKnown sets the result of an upsert that has nothing to change, and reports whether it did.
func (w *write) answerKnown() bool {
	p := w.person
	if p == nil || !p.now.lives || !p.bound {
		return false
	}
	repeated := w.key.given && p.now.version == w.drafts[0].command.Version
	w.results[0] = api.Deposited{ID: p.answer, Version: p.now.version, Created: repeated}
	if w.req.IfAbsent && !repeated {
		w.results[0].Err = cloakroom.ErrVersion
	}
	return true
}

// draft sets the kind and flags of an upsert's command. The command creates the person with a handle, replaces
// the fields, or also adds a pseudonym. For a known person it is replace-only, because recreating a wiped
// person would leave them without a handle.
func (p *person) draft(c *command.Command) {
	c.Domain = p.Domain
	switch {
	case !p.known:
		c.Kind, c.Flags = command.Bind, command.CreateOnly
	case p.bound:
		c.Kind, c.Flags = command.Put, command.ReplaceOnly
	default:
		c.Kind, c.Flags = command.Bind, command.ReplaceOnly
	}
	if p.now.lives { // it adds only what the person lacked at that version
		c.Flags, c.Expected = c.Flags|command.HasExpected|command.LaterExpiry, p.now.version
	}
}

// linkBytes is the space that sealLinks needs.
const linkBytes = 2 * record.SealedPseudonym

// sealLinks adds the handle, and for a further domain the alias, to a bind command. It appends their encrypted
// records to memory and returns it.
func (s *Service) sealLinks(p *person, c *command.Command, memory []byte) ([]byte, error) {
	c.Links = nil
	if c.Kind != command.Bind {
		return memory, nil
	}
	if !p.known {
		handle := command.Link{Kind: command.Handle, Token: p.handle}
		memory, err := s.sealLink(&handle, p.Lead, memory)
		c.Links = append(p.links[:0], handle)
		return memory, err
	}
	handle := command.Link{Kind: command.Handle, Token: s.records.DomainHandle(p.Root, p.domain)}
	memory, err := s.sealLink(&handle, record.Lead{ID: p.answer, Domain: p.domain}, memory)
	if err != nil {
		return memory, err
	}
	alias := command.Link{Kind: command.Alias, Domain: p.domain}
	if alias.Token, err = s.records.Token(cloakroom.SubjectField, p.answer); err != nil {
		return memory, err
	}
	memory, err = s.sealLink(&alias, record.Lead{ID: p.ID, Domain: p.Domain}, memory)
	c.Links = append(p.links[:0], handle, alias) // the command's SortFields puts them in order
	return memory, err
}

// sealLink encrypts the lead to as the record of l, appending to memory.
func (s *Service) sealLink(l *command.Link, to record.Lead, memory []byte) ([]byte, error) {
	from := len(memory)
	memory, err := s.records.SealLead(memory, l.Token, to)
	l.Record = memory[from:len(memory):len(memory)]
	return memory, err
}

// setResult adjusts out for the shard's result of an upsert.
func (p *person) setResult(c *command.Command, result command.Result, out *api.Deposited) {
	out.Created = !p.bound
	switch result.Code {
	case command.Bound, command.Exists, command.NotFound, command.Erased:
		out.Err = errStateChanged
	case command.VersionMismatch:
		if p.now.lives {
			out.Err = errStateChanged
		}
	case command.Replayed:
		// An earlier request did the bind, with another pseudonym than the one that this request drew.
		if c.Kind == command.Bind {
			out.Err = errStateChanged
		}
	case command.TooManyLinks:
		out.Err = cloakroom.Faults{{Item: -1, Reason: reasonPseudonyms}}
	}
}

// issuer returns the issuer of an upsert's source, and nil for any other write.
func (w *write) issuer() []byte {
	if w.person == nil {
		return nil
	}
	return w.person.source.Issuer
}

package subjects

import (
	"context"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/api"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// reasonPseudonyms is told of a person who has all pseudonyms that there is room
// for in its record.
const reasonPseudonyms = "names a person with pseudonyms of too many domains"

// meet computes the handles of the person. The domain asked has been decided on.
func (s *Service) meet(w *write) {
	p := w.person
	p.domain = w.drafts[0].command.Domain
	securemem.Do(func() { p.handle = s.records.Handle(p.source.Issuer, p.source.Subject) })
	p.further = s.records.DomainHandle(p.handle, p.domain)
	p.slot = s.records.HandleSlot(p.handle)
}

// lookUp finds out whether the person is known. The first look is at what this
// node has; a replica that is behind shows in what the shard answers, and then
// the next one is linearizable.
func (s *Service) lookUp(ctx context.Context, w *write) error {
	p := w.person
	s.meet(w)
	level := w.req.Level
	if w.retry {
		level = cloakroom.Linearizable
	}
	shard := w.rules.view.ShardOf(p.slot)
	tokens := []cloakroom.Token{p.handle, p.further}
	var records command.Records
	if err := s.cluster.Read(ctx, shard, level, indexOf(w.waits, shard), tokens, &records); err != nil {
		return err
	}
	var err error
	securemem.Do(func() { err = s.openHandles(p, &records) })
	if err == nil && p.created() && s.mayHaveLost(p.slot) {
		return errMayBeLost // a new pseudonym would orphan every reference to the lost one
	}
	if err == nil && !p.known && w.req.HasIfMatch {
		return cloakroom.ErrVersion
	}
	if err == nil {
		err = s.drawPseudonyms(p)
	}
	return err
}

// openHandles opens what lies under the handles of p.
func (s *Service) openHandles(p *person, records *command.Records) (err error) {
	p.known, p.bound = false, false
	if records.At(0) == nil {
		return nil
	}
	if p.main, p.own, err = s.openHandle(p.handle, records.At(0)); err != nil {
		return err
	}
	p.known = true
	if p.own == p.domain || records.At(1) == nil {
		return nil
	}
	p.alias, _, err = s.openHandle(p.further, records.At(1))
	p.bound = err == nil
	return err
}

func (s *Service) openHandle(token cloakroom.Token, stored []byte) (cloakroom.Pseudonym, cloakroom.Domain, error) {
	sealed, err := command.DecodeHandle(stored)
	if err != nil {
		return cloakroom.Pseudonym{}, 0, fmt.Errorf("read handle: %v", err) // not the caller's fault
	}
	return s.records.OpenPseudonym(token, sealed)
}

// drawPseudonyms draws the pseudonyms that p lacks.
func (s *Service) drawPseudonyms(p *person) (err error) {
	if !p.known {
		p.own = p.domain
		p.main, err = s.records.Draw(p.slot, s.random)
		return err
	}
	if p.own != p.domain && !p.bound {
		p.alias, err = s.records.Draw(p.slot, s.random)
	}
	return err
}

// answer is the pseudonym that the caller is told.
func (p *person) answer() cloakroom.Pseudonym {
	if p.own == p.domain {
		return p.main
	}
	return p.alias
}

// draft fills in what makes a command that of an upsert: one that makes the
// person with its handle, one that replaces its fields, or one that does so and
// adds a pseudonym. A known person is never made anew without the handle.
func (p *person) draft(c *command.Command) {
	c.Domain = p.own
	switch {
	case !p.known:
		c.Kind, c.Flags = command.Bind, command.CreateOnly
	case p.own == p.domain || p.bound:
		c.Kind, c.Flags = command.Put, command.ReplaceOnly
	default:
		c.Kind, c.Flags = command.Bind, command.ReplaceOnly
	}
}

// linkBytes is room for what sealLinks seals.
const linkBytes = 2 * record.SealedPseudonym

// sealLinks adds to the command of a bind what links the person's names, and
// returns memory with it.
func (s *Service) sealLinks(p *person, c *command.Command, memory []byte) ([]byte, error) {
	c.Links = nil
	if c.Kind != command.Bind {
		return memory, nil
	}
	if !p.known {
		handle := command.Link{Kind: command.Handle, Token: p.handle}
		memory, err := s.sealLink(&handle, p.main, p.own, memory)
		c.Links = append(p.links[:0], handle)
		return memory, err
	}
	handle := command.Link{Kind: command.Handle, Token: p.further}
	memory, err := s.sealLink(&handle, p.alias, p.domain, memory)
	if err != nil {
		return memory, err
	}
	alias := command.Link{Kind: command.Alias, Domain: p.domain}
	if alias.Token, err = s.records.Token(cloakroom.SubjectField, p.alias); err != nil {
		return memory, err
	}
	memory, err = s.sealLink(&alias, p.main, p.own, memory)
	c.Links = append(p.links[:0], handle, alias) // the command's SortFields puts them in order
	return memory, err
}

// sealLink seals the pseudonym that a link leads to.
func (s *Service) sealLink(l *command.Link, to cloakroom.Pseudonym, domain cloakroom.Domain, memory []byte) ([]byte, error) {
	from := len(memory)
	memory, err := s.records.SealPseudonym(memory, l.Token, to, domain)
	l.Record = memory[from:len(memory):len(memory)]
	return memory, err
}

// created says whether the answer is a pseudonym that nobody knew before.
func (p *person) created() bool { return !p.known || p.own != p.domain && !p.bound }

// settle turns the shard's answer to an upsert into what becomes of it.
func (p *person) settle(c *command.Command, result command.Result, out *api.Deposited) {
	out.Created = p.created()
	switch result.Code {
	case command.Bound, command.Exists, command.NotFound, command.Erased:
		out.Err = errElsewhere
	case command.Replayed:
		// A bind that was done before was another's: what it bound is not
		// what this one drew.
		if c.Kind == command.Bind {
			out.Err = errElsewhere
		}
	case command.TooManyLinks:
		out.Err = cloakroom.Faults{{Item: -1, Reason: reasonPseudonyms}}
	}
}

// issuer is whose name for the subject an upsert goes by, nil for any other
// write.
func (w *write) issuer() []byte {
	if w.person == nil {
		return nil
	}
	return w.person.source.Issuer
}

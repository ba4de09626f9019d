package write

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// reasonPseudonyms is the fault for a person whose record has no space for another pseudonym.
const reasonPseudonyms = "names a person with pseudonyms of too many domains"

// findPerson looks up the person of an upsert, and draws a pseudonym if one is needed. The first attempt reads
// at the request's consistency. If that read was stale, the shard refuses the write, and the retry reads
// linearizably.
func (w *write) findPerson(ctx context.Context) (err error) {
	p := w.person
	how := store.ReadOptions{Level: w.req.Level, Waits: w.waits}
	if w.retry {
		how = store.Linearizable
	}
	p.domain = w.drafts[0].command.Domain
	p.now = store.PersonState{}
	p.idStored = false
	p.idLost = false
	if err := w.followSource(ctx, how); err != nil {
		return err
	}
	if p.returns {
		how = store.Linearizable
	}
	if p.callerID, p.idStored, err = w.Store.PseudonymIn(ctx, how, &p.SourcePath, p.domain); err != nil {
		return err
	}
	if p.Known && !p.idStored {
		if p.callerID, p.idLost, err = w.Store.LostSecondary(ctx, p.ID, p.domain); err != nil {
			return err
		}
	}
	switch {
	case p.hasNewID() && w.Store.MayBeLost(&p.SourcePath):
		return store.ErrMayBeLost // a new pseudonym would orphan every reference to the lost one
	case !p.Known && w.req.HasIfMatch:
		return cloakroom.ErrVersion
	case !p.Known:
		return w.drawPerson(ctx)
	case w.KeepValues:
		err = w.readPersonState(ctx, how)
	}
	if err == nil && p.hasNewID() {
		p.callerID, err = w.Records.Draw(p.Slot, w.Random)
	}
	return err
}

// hasNewID reports whether the person has never had a pseudonym in the caller's domain.
func (p *person) hasNewID() bool { return !p.idStored && !p.idLost }

// keepLogin records the links of a successful login in the directory, if people are only in memory. It does so at every
// login that finds one missing, which completes an interrupted login, and covers the people of earlier releases.
func (w *write) keepLogin(ctx context.Context) error {
	p := w.person
	if p == nil || !w.rules.View.KeepsLogins() {
		return nil
	}
	var links []directory.Login
	if !w.Store.IsLinked(p.Handle, w.drafts[0].command.Subject) {
		link, err := w.Store.SourceLink(p.Handle, w.Source.Issuer, p.ID, p.Domain)
		if err != nil {
			return err
		}
		links = append(links, link)
	}
	if p.callerID != p.ID {
		link, err := w.Store.SecondaryLink(p.callerID, p.ID, p.domain)
		if err != nil {
			return err
		}
		links = append(links, link)
	}
	return w.Store.KeepLinks(ctx, links...)
}

// readPersonState finds out which fields of the request a known person has.
func (w *write) readPersonState(ctx context.Context, how store.ReadOptions) (err error) {
	p := w.person
	var fields []cloakroom.FieldNumber
	for _, v := range w.drafts[0].values {
		fields = append(fields, v.field.Number)
	}
	p.now, err = w.Store.StateOf(ctx, how, &p.SourcePath, fields...)
	if err == nil && !p.now.Lives {
		// Confirm it before replacing all fields.
		p.now, err = w.Store.StateOf(ctx, store.Linearizable, &p.SourcePath, fields...)
	}
	isLost := !p.now.Lives && (p.returns || p.now.IsPlaceholder)
	if err == nil && isLost && !w.Fill {
		return w.keepCleared(fields)
	}
	return err
}

// keepCleared makes the login of a lost person leave out the fields that were cleared, as it would for a stored one.
func (w *write) keepCleared(fields []cloakroom.FieldNumber) error {
	p := w.person
	subject, err := w.Records.Token(cloakroom.SubjectField, p.ID)
	if err != nil {
		return err
	}
	shard := w.rules.View.ShardOf(p.Slot)
	for _, number := range fields {
		if w.Cluster.WasCleared(shard, subject, number) {
			p.now.Has.Add(number)
		}
	}
	p.now.Expiry = store.PlaceholderExpiry // what is left out must not extend the subject's expiry
	return nil
}

// drawPerson picks a random pseudonym for a new person, one that has the same slot as the source's handle. That puts
// both into one shard, where a single command creates them.
func (w *write) drawPerson(ctx context.Context) (err error) {
	p := w.person
	p.Reference = record.Reference{}
	if p.DeadEnd() {
		if err := w.Store.Unforward(ctx, &p.SourcePath); err != nil {
			return err
		}
	}
	p.ID, err = w.Records.Draw(w.Records.HandleSlot(p.Handle), w.Random)
	p.Domain = p.domain
	p.callerID = p.ID
	securemem.Do(func() { p.Issuer = w.Records.IssuerTag(p.ID, w.Source.Issuer) })
	return err
}

// answerKnown reports whether the write is an upsert that has nothing to change, and then sets its result. If the
// person's last write had the same idempotency key, it reports the person as created again, which [write.settleRepeats]
// corrects for another body.
func (w *write) answerKnown() bool {
	p := w.person
	if p == nil || !p.now.Lives || !p.idStored {
		return false
	}
	for j := range w.items[0].Fields {
		if w.Fill && w.stores(0, j) {
			return false
		}
	}
	d := &w.drafts[0]
	w.results[0] = api.Deposited{ID: p.callerID, Version: p.now.Version, Created: d.wroteLast}
	identical := d.wroteLast && p.now.Version == d.command.Version
	if w.IfAbsent && !identical {
		w.results[0].Err = cloakroom.ErrVersion
	}
	if d.wroteLast && !identical {
		d.repeat = otherBody
	}
	return true
}

// draft sets the kind and flags of an upsert's command. The command creates the person with a handle, replaces
// the fields, or also adds a pseudonym. For a known person it is replace-only, because recreating a wiped
// person would leave them without a handle.
func (p *person) draft(c *command.Command) {
	c.Domain = p.Domain
	switch {
	case !p.Known:
		c.Kind = command.Bind
		c.Flags = command.CreateOnly
	case p.idStored:
		c.Kind = command.Put
		c.Flags = command.ReplaceOnly
	default:
		c.Kind = command.Bind
		c.Flags = command.ReplaceOnly
	}
	if p.now.Lives { // the bind adds only the fields that the person lacked at that version
		c.Flags |= command.HasExpected | command.LaterExpiry
		c.Expected = p.now.Version
	}
}

// linkBytes is the space that encryptLinks needs.
const linkBytes = 2 * record.SealedPseudonym

// encryptLinks adds the handle, and for a further domain the secondary pseudonym, to a bind command. It appends their
// encrypted records to memory and returns it.
func (w *write) encryptLinks(p *person, c *command.Command, memory []byte) ([]byte, error) {
	c.Links = nil
	if c.Kind != command.Bind {
		return memory, nil
	}
	if !p.Known {
		handle := command.Link{Kind: command.Handle, Token: p.Handle}
		memory, err := w.Store.EncryptLink(&handle, p.Reference, memory)
		c.Links = append(p.links[:0], handle)
		return memory, err
	}
	handle := command.Link{Kind: command.Handle, Token: w.Records.DomainHandle(p.Root, p.domain)}
	memory, err := w.Store.EncryptLink(&handle, record.Reference{ID: p.callerID, Domain: p.domain}, memory)
	if err != nil {
		return memory, err
	}
	secondary := command.Link{Kind: command.Secondary, Domain: p.domain}
	if secondary.Token, err = w.Records.Token(cloakroom.SubjectField, p.callerID); err != nil {
		return memory, err
	}
	memory, err = w.Store.EncryptLink(&secondary, record.Reference{ID: p.ID, Domain: p.Domain}, memory)
	c.Links = append(p.links[:0], handle, secondary) // the command's SortFields puts them in order
	return memory, err
}

// setResult adjusts out for the shard's result of an upsert.
// It sets [store.ErrChanged] if the source or its person has changed since the look-up, which makes the caller retry.
func (p *person) setResult(c *command.Command, result command.Result, out *api.Deposited) {
	out.Created = p.hasNewID()
	switch result.Code {
	case command.Bound, command.Exists, command.NotFound, command.Erased:
		out.Err = store.ErrChanged
	case command.VersionMismatch:
		if p.now.Lives {
			out.Err = store.ErrChanged
		}
	case command.Replayed:
		// An earlier request did the bind, with another pseudonym than the one that this request drew.
		if c.Kind == command.Bind {
			out.Err = store.ErrChanged
		}
	case command.TooManyLinks:
		out.Err = cloakroom.Faults{{Item: -1, Reason: reasonPseudonyms}}
	}
}

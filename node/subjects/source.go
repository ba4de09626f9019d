package subjects

import (
	"context"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/api"
	"cloakroom/node/policy"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// A source leads to its person through a handle. If the person was created by that
// source, the handle lies in the person's shard. If the source was tied later, its handle
// is forwarded to a second, random handle that lies there.

// consistency says how up to date a read must be.
type consistency struct {
	level cloakroom.Level
	waits []cloakroom.Index
}

// linearizable sees every acknowledged write.
var linearizable = consistency{level: cloakroom.Linearizable}

// readSlot reads tokens from the shard that owns a slot.
func (s *finder) readSlot(ctx context.Context, how consistency, slot cloakroom.Slot, tokens ...cloakroom.Token) (*command.Records, error) {
	shard := s.cluster.Directory().ShardOf(slot)
	records := new(command.Records)
	return records, s.cluster.Read(ctx, shard, how.level, indexOf(how.waits, shard), tokens, records)
}

// proposeOne proposes one command to the shard that owns a slot.
func (s *finder) proposeOne(ctx context.Context, slot cloakroom.Slot, c command.Command) (command.Result, cloakroom.Index, error) {
	results, at, err := s.cluster.Propose(ctx, s.cluster.Directory().ShardOf(slot), []command.Command{c})
	if err != nil {
		return command.Result{}, at, err
	}
	return results[0], at, nil
}

// sourcePath is the result of following the handle of a source.
type sourcePath struct {
	record.Lead // of the person, if known
	known       bool
	handle      cloakroom.Token
	slot        cloakroom.Slot // of the last handle on the path
	forward     []byte         // the encrypted forward under the handle, if there is one
}

// deadEnd reports whether the handle is forwarded to a person who is gone. That never
// changes, because the second handle is random and was bound before the forward.
func (t *sourcePath) deadEnd() bool { return !t.known && t.forward != nil }

// mayBeLost reports whether a shard on the path has an unaccepted loss.
func (s *finder) mayBeLost(t *sourcePath) bool {
	return s.mayHaveLost(t.slot) || !t.known && s.mayHaveLost(s.records.HandleSlot(t.handle))
}

func (s *finder) handleOf(source *api.Source) (handle cloakroom.Token) {
	securemem.Do(func() { handle = s.records.Handle(source.Issuer, source.Subject) })
	return handle
}

// follow finds the person of a handle. It checks no rights.
func (s *finder) follow(ctx context.Context, how consistency, handle cloakroom.Token) (sourcePath, error) {
	t := sourcePath{handle: handle, slot: s.records.HandleSlot(handle)}
	records, err := s.readSlot(ctx, how, t.slot, handle)
	if err != nil || records.At(0) == nil {
		return t, err
	}
	first, err := s.openLead(handle, records.At(0))
	if err != nil || !command.IsForward(records.At(0)) {
		t.Lead, t.known = first, err == nil
		t.Root = handle
		return t, err
	}
	second := cloakroom.Token(first.ID)
	t.forward, _ = command.DecodeHandle(records.At(0)) // openLead has checked it
	t.slot = s.records.HandleSlot(second)
	records, err = s.readSlot(ctx, how, t.slot, second)
	if err == nil && records.At(0) == nil && how.level != linearizable.level { // that replica may be behind
		records, err = s.readSlot(ctx, linearizable, t.slot, second)
	}
	if err != nil || records.At(0) == nil {
		return t, err
	}
	t.Lead, err = s.openLead(second, records.At(0))
	t.known = err == nil
	return t, err
}

// pseudonymIn returns the pseudonym that the person of t has in a domain, if any.
func (s *finder) pseudonymIn(ctx context.Context, how consistency, t *sourcePath, domain cloakroom.Domain) (id cloakroom.Pseudonym, has bool, err error) {
	if !t.known || t.Domain == domain {
		return t.ID, t.known, nil
	}
	further := s.records.DomainHandle(t.Root, domain)
	records, err := s.readSlot(ctx, how, t.slot, further)
	if err != nil || records.At(0) == nil {
		return id, false, err
	}
	lead, err := s.openLead(further, records.At(0))
	return lead.ID, err == nil, err
}

// personState is the stored state of a person.
type personState struct {
	lives   bool // neither erased nor expired
	version cloakroom.Version
	expiry  uint32
	has     policy.Fields    // of the fields that were asked about
	records *command.Records // the subject's, then those of these fields
}

// stateOf reads the subject record and the given fields of the person of t.
func (s *Service) stateOf(ctx context.Context, how consistency, t *sourcePath, fields ...cloakroom.FieldNumber) (now personState, err error) {
	tokens := make([]cloakroom.Token, 1+len(fields))
	for i, number := range append([]cloakroom.FieldNumber{cloakroom.SubjectField}, fields...) {
		if tokens[i], err = s.records.Token(number, t.ID); err != nil {
			return now, err
		}
	}
	records, err := s.readSlot(ctx, how, t.slot, tokens...)
	if err != nil || records.At(0) == nil {
		return now, err
	}
	subject, err := command.DecodeSubject(records.At(0))
	if err != nil || subject.Erased || expired(subject.Expiry, records.Time) {
		return now, err
	}
	now.lives, now.version, now.expiry = true, subject.Version, subject.Expiry
	if subject.Held {
		now.has = policy.AllFields() // so a login adds nothing, and is not refused
	}
	now.records = records
	for i, number := range fields {
		if _, lives := s.currentRules().fields[number].liveHeader(records.At(1+i), records.Time); lives {
			now.has.Add(number)
		}
	}
	return now, nil
}

// openLead decodes and decrypts the record that is stored under a handle.
func (s *finder) openLead(handle cloakroom.Token, stored []byte) (lead record.Lead, err error) {
	sealed, err := command.DecodeHandle(stored)
	if err != nil {
		return lead, fmt.Errorf("read handle: %v", err) // not the caller's fault
	}
	securemem.Do(func() { lead, err = s.records.OpenLead(handle, sealed) })
	return lead, err
}

// ownLead is a lead to a person's first pseudonym, with the handle that it lies under.
type ownLead struct {
	record.Lead
	handle cloakroom.Token
}

// leadsOf returns one lead for each source of a person.
func (s *finder) leadsOf(ctx context.Context, person *found) (leads []ownLead, err error) {
	var handles []cloakroom.Token
	for i := range person.record.Links.Len() {
		if kind, token := person.record.Links.At(i); kind == command.Handle {
			handles = append(handles, token)
		}
	}
	if len(handles) == 0 {
		return nil, nil
	}
	records, err := s.readSlot(ctx, linearizable, s.records.Slot(person.id), handles...)
	for i := 0; err == nil && i < len(handles); i++ {
		if records.At(i) == nil {
			continue // the person has gone since
		}
		var lead record.Lead
		if lead, err = s.openLead(handles[i], records.At(i)); lead.ID == person.id {
			leads = append(leads, ownLead{lead, handles[i]})
		}
	}
	return leads, err
}

// unforward removes the forward of a path that is a dead end.
func (s *finder) unforward(ctx context.Context, t *sourcePath) error {
	_, _, err := s.proposeOne(ctx, s.records.HandleSlot(t.handle), command.Command{
		Kind: command.Unforward, Links: []command.Link{{Kind: command.Handle, Token: t.handle, Record: t.forward}}})
	return err // the result does not matter: not-found means that the forward is already gone
}

// removeDeadForward removes the forward under a handle if it is a dead end, unless its person may be lost.
func (s *finder) removeDeadForward(ctx context.Context, handle cloakroom.Token) error {
	t, err := s.follow(ctx, consistency{}, handle)
	if err != nil || !t.deadEnd() || s.mayHaveLost(t.slot) {
		return err
	}
	return s.unforward(ctx, &t)
}

package subjects

import (
	"context"
	"fmt"
	"io"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/approval"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

var (
	errSourceTaken = cloakroom.Because(cloakroom.ErrConflict, "the source belongs to another person")
	errHasIssuer   = cloakroom.Because(cloakroom.ErrConflict, "the person has another source of this issuer: 'cloakroom sources replace' changes it")
	errOldSource   = cloakroom.Because(cloakroom.ErrConflict, "the person has a source from before level 1, whose issuer is unknown: tie that source first")
)

// tie is the state of one call of [Service.Tie] across its attempts.
type tie struct {
	req     *api.WriteRequest
	options api.TieOptions
	entry   *gate.Entry
	id      cloakroom.Pseudonym
	source  *api.Source
	handle  cloakroom.RecordToken

	version cloakroom.Version // the person's version, as the domain of id sees it
	bound   bool              // this call has changed the person
	at      []cloakroom.Index
	kept    []store.SourceReference // sources of other issuers, which a replacement has released and must bind again
	action  approval.Action         // of a replacement
	owners  []cloakroom.Pseudonym   // the other person to whom the source leads, if any
}

// Tie makes a source lead to an existing person. It writes to two shards: first a
// handle of the person, then the forward to it. The tie holds once the forward is
// there, and a repeated call does whichever step is missing. With options.Replace,
// the source takes the place of the person's old one.
func (s *Service) Tie(ctx context.Context, req *api.WriteRequest, id cloakroom.Pseudonym, source *api.Source,
	options api.TieOptions) (api.Deposited, error) {
	call, action := "tie", actions.Update
	if options.Replace {
		call, action = "replace-source", actions.Rights
	}
	entry, _, err := s.authorizePerson(req.Request, call, action, source)
	entry.Subjects = []cloakroom.Pseudonym{id}
	defer clear(entry.Subjects)
	if err != nil {
		return api.Deposited{}, s.access.Refuse(entry, err)
	}
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return api.Deposited{}, err
	}
	t := &tie{req: req, options: options, entry: &entry, id: id, source: source, handle: s.store.HandleOf(source)}
	err = store.Try(1+store.MaxRetries, store.Retryable, func() error { return s.tieOnce(ctx, t) })
	if err != nil && t.bound && (store.Retryable(err) || ctx.Err() != nil || problem.Temporary(err)) {
		err = fmt.Errorf("%w: the tie is half done: %v", cloakroom.ErrOutcomeUnknown, err)
	}
	if err == nil && options.Replace {
		s.spendApproval(ctx, t.action)
	}
	defer clear(t.owners)
	if err != nil {
		if auditErr := s.auditSourceOwners(entry, t.owners); auditErr != nil && !t.bound {
			err = auditErr
		}
	}
	s.opaque.SetReplyIndex(req, t.at)
	return api.Deposited{ID: id, Version: t.version}, s.gate.Finish(&entry, err)
}

func (s *Service) tieOnce(ctx context.Context, t *tie) error {
	if t.options.Replace {
		if err := s.clearForTie(ctx, t); err != nil {
			return err
		}
	}
	person, err := s.store.FindLiving(ctx, t.req.Caller, nil, t.id)
	if err != nil {
		return err
	}
	t.version = s.store.VersionIn(person.Domain, person.Record.Version)
	now, err := s.store.Follow(ctx, store.Linearizable, t.handle)
	t.noteOwner(&now, person.ID)
	if err == nil {
		err = s.flags.CheckNotBlocked(&now)
	}
	if err == nil && !now.Known && !now.AwaitsErasure {
		err = s.checkNotLinked(ctx, t, person.ID)
	}
	if err != nil {
		return err
	}
	if err := s.tieTo(ctx, t, &person, &now); err != nil {
		return err
	}
	return s.keepTie(ctx, t, &person)
}

// tieTo does the missing steps of a tie. now is where the source leads. It checks no rights.
func (s *Service) tieTo(ctx context.Context, t *tie, person *store.Subject, now *store.SourcePath) error {
	switch {
	case now.Known && now.ID != person.ID, now.AwaitsErasure:
		return errSourceTaken
	case now.Known && now.Issuer != record.IssuerTag{}:
		return nil
	}
	second, err := s.secondHandle(ctx, t, person, now)
	if err != nil || now.Known { // if the source is known, only its issuer tag was missing
		return err
	}
	if now.DeadEnd() {
		if err := s.store.Unforward(ctx, now); err != nil {
			return err
		}
	}
	result, at, err := s.proposeReference(ctx, command.Command{Kind: command.Forward}, now.Handle, record.Reference{ID: cloakroom.Pseudonym(second)})
	switch {
	case err != nil:
		return err
	case result.Code == command.Bound:
		return store.ErrChanged
	}
	t.at = []cloakroom.Index{at} // one index is enough: a reader that sees the forward finds the second handle too
	return result.Err(command.Forward)
}

// secondHandle returns the handle for the source in the person's shard, and binds it
// if it is new.
func (s *Service) secondHandle(ctx context.Context, t *tie, person *store.Subject, now *store.SourcePath) (second cloakroom.RecordToken, err error) {
	refs, err := s.store.ReferencesOf(ctx, person)
	if err != nil {
		return second, err
	}
	if len(t.kept) > 0 && len(refs) > 0 {
		return second, errConcurrentTie
	}
	refs = append(refs, t.kept...)
	ref := record.Reference{ID: person.ID, Domain: person.Record.Domain, From: now.Handle, Root: cloakroom.RecordToken(person.ID)}
	securemem.Do(func() { ref.Issuer = s.records.IssuerTag(person.ID, t.source.Issuer) })
	for _, other := range refs {
		if !other.Tied() {
			ref.Root = other.Handle
		}
		if other.From == now.Handle {
			second = other.Handle
		} else if other.Handle != now.Handle {
			if err := s.allows(ctx, &other, refs, ref.Issuer); err != nil {
				return second, err
			}
		}
	}
	if second != (cloakroom.RecordToken{}) {
		return second, nil
	}
	return s.bindSecond(ctx, t, person, ref)
}

// allows returns an error if ref, one of a person's references, rules out adding a source of the given issuer: a person has at
// most one source per issuer.
func (s *Service) allows(ctx context.Context, ref *store.SourceReference, all []store.SourceReference, issuer record.IssuerTag) error {
	explains := func(other store.SourceReference) bool { return other.From == ref.Handle }
	switch {
	case ref.Issuer == record.IssuerTag{} && !slices.ContainsFunc(all, explains):
		return errOldSource
	case ref.Issuer != issuer:
		return nil
	case !ref.Tied():
		return errHasIssuer
	}
	// The tie that made this reference may have lost its source to another person between its two steps.
	t, err := s.store.Follow(ctx, store.Linearizable, ref.From)
	if err != nil || (t.Known || t.AwaitsErasure) && t.ID != ref.ID {
		return err
	}
	return errHasIssuer
}

// bindSecond adds a random handle to a person. It expects the person's version, so that the later of two
// concurrent ties sees the earlier one.
func (s *Service) bindSecond(ctx context.Context, t *tie, person *store.Subject, ref record.Reference) (second cloakroom.RecordToken, err error) {
	if t.req.HasIfMatch && t.req.IfMatch != t.version {
		return second, cloakroom.ErrVersion
	}
	rules := s.access.Rules()
	subject, err := s.records.Token(cloakroom.SubjectField, person.ID)
	if err != nil {
		return second, err
	}
	c := bindCommand(subject, &person.Record, rules.View.Schema.Epoch)
	if dates.Passed(person.Record.Expiry, person.Time) { // a placeholder, whose version no shard compares
		c.Flags &^= command.HasExpected
	}
	if _, err := io.ReadFull(s.random, c.Version[:]); err != nil {
		return second, err
	}
	drawn, err := s.records.Draw(s.records.Slot(person.ID), s.random)
	if err != nil {
		return second, err
	}
	if person.Record.SignUp&command.SourcesTaken != 0 {
		if c.Links, err = s.secondaryHandles(ctx, person, ref.Root); err != nil {
			return second, err
		}
	}
	for _, kept := range t.kept {
		link, memory := command.Link{Kind: command.Handle, Token: kept.Handle}, make([]byte, 0, command.MaxLinkRecordBytes)
		kept.Root = ref.Root
		securemem.Do(func() { _, err = s.store.EncryptLink(&link, kept.Reference, memory) })
		if err != nil {
			return second, err
		}
		c.Links = append(c.Links, link)
	}
	second = cloakroom.RecordToken(drawn)
	result, _, err := s.proposeReference(ctx, c, second, ref)
	if err != nil {
		return second, err
	}
	switch result.Code {
	case command.Replaced, command.Created:
		t.bound, t.kept, t.version = true, nil, s.store.VersionIn(person.Domain, result.Version)
	case command.VersionMismatch:
		return second, store.ErrChanged
	case command.TooManyLinks:
		return second, cloakroom.Faults{{Item: -1, Reason: "names a person with too many sources and pseudonyms"}}
	case command.StaleSchema:
		s.access.AwaitSchema(ctx, rules)
	}
	return second, result.Err(command.Bind)
}

// secondaryHandles returns new handles for the secondary pseudonyms of a person who has released all handles. A login in a
// further domain then finds the same pseudonym as before.
func (s *Service) secondaryHandles(ctx context.Context, person *store.Subject, root cloakroom.RecordToken) (links []command.Link, _ error) {
	for _, token := range person.Record.Links.Secondaries() {
		id, err := s.records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return nil, err
		}
		secondary, err := s.store.Find(ctx, s.access.Rules(), nil, id)
		if err != nil {
			return nil, err
		}
		if secondary.ID != person.ID {
			return nil, store.ErrChanged
		}
		link := command.Link{Kind: command.Handle, Token: s.records.DomainHandle(root, secondary.Domain)}
		memory := make([]byte, 0, command.MaxLinkRecordBytes)
		securemem.Do(func() {
			_, err = s.store.EncryptLink(&link, record.Reference{ID: id, Domain: secondary.Domain}, memory)
		})
		if err != nil {
			return nil, err
		}
		links = append(links, link)
	}
	return links, nil
}

// bindCommand returns a command, still without links, that adds a handle if the person has head's version. A
// renewal keeps the version, so the command must keep a later expiry.
func bindCommand(subject cloakroom.RecordToken, head *command.SubjectRecord, epoch uint32) command.Command {
	return command.Command{Kind: command.Bind, Flags: command.ReplaceOnly | command.HasExpected | command.LaterExpiry, Expected: head.Version,
		Subject: subject, Domain: head.Domain, Expiry: head.Expiry, SchemaEpoch: epoch}
}

// proposeReference proposes a command that puts a reference under a handle.
func (s *Service) proposeReference(ctx context.Context, c command.Command, handle cloakroom.RecordToken, ref record.Reference) (result command.Result, at cloakroom.Index, err error) {
	encrypted := make([]byte, 0, command.MaxLinkRecordBytes)
	securemem.Do(func() { encrypted, err = s.records.SealReference(encrypted, handle, ref) })
	if err != nil {
		return result, at, err
	}
	c.Links = append(c.Links, command.Link{Kind: command.Handle, Token: handle, Record: encrypted})
	c.SortFields()
	return s.store.ProposeOne(ctx, s.records.HandleSlot(handle), c)
}

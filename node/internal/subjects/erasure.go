package subjects

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/internal/tombstone"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/subjects/internal/write"
)

// An erasure is acknowledged after three steps:
//
//   - The shard has applied it.
//   - The directory's ledger holds it. Otherwise a restore would bring the values back.
//   - No replica serves the earlier state any more.
//
// The last two run in parallel. If either fails, the error is cloakroom.ErrOutcomeUnknown: the values are
// gone from the shard, and a repeated call completes the erasure.

// Erase removes a subject permanently and returns the signed receipt. With blockSources, it also blocks their sources.
func (s *Service) Erase(ctx context.Context, req *api.WriteRequest, id cloakroom.Pseudonym, blockSources bool) ([]byte, error) {
	c := req.Caller
	entry, _, err := s.authorizePerson(req.Request, "erase", actions.Erase, nil)
	entry.Subjects = []cloakroom.Pseudonym{id}
	defer clear(entry.Subjects)
	if c.OnlySchedules() {
		entry.Denial = policy.Denial{}
		err = errOnlySchedules
	} else if err == nil && c.LacksFields {
		err = c.LacksFieldsError()
	}
	if err != nil {
		return nil, s.access.Refuse(entry, err)
	}
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return nil, err
	}
	result, err := s.eraseAndConfirm(ctx, &erasure{req: req, id: id, blockSources: blockSources})
	if err := s.gate.Finish(&entry, err); err != nil {
		return nil, err
	}
	return s.erasureReceipt(id, result), nil
}

// erasureReceipt signs the receipt for the tombstone in result.
func (s *Service) erasureReceipt(id cloakroom.Pseudonym, result command.Result) []byte {
	body := s.receiptOf(id, result.Expiry, s.store.VersionIn(result.Domain, result.Version))
	body.BlockedSources = tombstone.BlockedSources(result.Version)
	body.Unknown = tombstone.KindOf(result.Version) == tombstone.Unknown
	return s.sign(contextReceipt, body)
}

// FilesReceipt returns a signed statement that no file of the cluster holds an erased subject any more. If
// some nodes have not confirmed that yet, it returns their number instead.
func (s *Service) FilesReceipt(ctx context.Context, req *api.Request,
	id cloakroom.Pseudonym) (receipt []byte, missing int, err error) {
	c := req.Caller
	entry, _, err := s.authorizePerson(req, "receipt", c.FirstGranted(actions.Erase, actions.ScheduleErase), nil)
	entry.Subjects = []cloakroom.Pseudonym{id}
	defer clear(entry.Subjects)
	if err != nil {
		return nil, 0, s.access.Refuse(entry, err)
	}
	receipt, missing, err = s.filesReceipt(ctx, c, id)
	if err := s.gate.Write(context.Background(), &entry, problem.Outcome(err)); err != nil {
		return nil, 0, err
	}
	return receipt, missing, err
}

// eraseAndConfirm performs all steps of an erasure. It does so for an already erased subject too, because
// the earlier call may not have finished.
func (s *Service) eraseAndConfirm(ctx context.Context, e *erasure) (command.Result, error) {
	var done erased
	err := store.Try(store.MaxRetries, erasureRetryable, func() (err error) {
		done, err = s.proposeErase(ctx, e)
		return err
	})
	refused := errors.Is(err, cloakroom.ErrHeld) || errors.Is(err, cloakroom.ErrVersion)
	if refused && len(e.blocks) > 0 {
		// A leftover block has no effect while the person exists.
		_ = s.flags.Commit(ctx, directory.SetFlags{Lift: e.blocks})
	}
	if err != nil {
		return done.Result, err
	}
	rows, err := s.confirm(ctx, &done)
	if err != nil {
		return done.Result, err
	}
	s.opaque.SetReplyIndex(e.req, []cloakroom.Index{done.at})
	s.store.RemoveForwards(ctx, e.references)
	s.flags.Remove(ctx, &e.person)
	done.Domain = e.person.Domain // domain of the pseudonym that the caller named
	blockedNow := e.blocks != nil && tombstone.KindOf(done.Version) == tombstone.Blocked
	if e.blockSources && !blockedNow {
		return done.Result, s.checkStillBlocked(&done, rows)
	}
	return done.Result, nil
}

func erasureRetryable(err error) bool {
	return errors.Is(err, cloakroom.ErrStaleSchema) || errors.Is(err, errKeepsChanging)
}

// confirm enters an erasure in the directory's ledger, so that no restore brings the person back, and waits until no
// replica serves them. It returns the ledger's entries for the person.
func (s *Service) confirm(ctx context.Context, done *erased) ([]directory.Erasure, error) {
	rows, err := s.ledgerRows(ctx, done)
	if err != nil {
		return nil, s.store.Unconfirmed(done.at, err)
	}
	return rows, s.store.ConfirmErasure(ctx, done.at, rows...)
}

// erasure is the state of one call of [Service.Erase] across its attempts.
type erasure struct {
	req          *api.WriteRequest
	id           cloakroom.Pseudonym
	blockSources bool

	person     flags.Person
	references []store.SourceReference // one for each of the person's sources
	blocks     []directory.Flag        // placed by this call; nil if it blocks no sources
}

// erased is the shard's result of an erasure.
type erased struct {
	command.Result
	subject cloakroom.RecordToken // the record token under which the tombstone is stored
	at      cloakroom.Index
}

// proposeErase removes every field ever declared, retired ones included. The
// shard removes the subject's handles and secondary pseudonyms with it, whichever of its
// pseudonyms the caller named.
func (s *Service) proposeErase(ctx context.Context, e *erasure) (erased, error) {
	c := e.req.Caller
	base, err := s.store.Find(ctx, c.Rules, nil, e.id)
	if err != nil {
		return erased{}, err
	}
	if !base.VisibleTo(c) {
		// A subject that may be lost can still be erased, so that no import brings it back.
		refusal := s.checkErasesUnknown(e.req, c, e.id, &base)
		domain, hasDomain := c.Grant.Domains.First()
		mayBeLost := errors.Is(refusal, store.ErrMayBeLost) && base.Record.IsZero() && hasDomain && !e.req.HasIfMatch
		if refusal != nil && !mayBeLost {
			return erased{}, refusal
		}
		base.Domain = domain
	}
	if e.person, err = s.flags.Locate(base); err != nil {
		return erased{}, err
	}
	// Check the directory: a shard that lost the person has lost the hold too.
	if !base.Record.Erased && s.flags.Protected(&e.person) {
		return erased{}, cloakroom.ErrHeld
	}
	if err := s.writer.ChargeErasure(ctx, c, e.id, &base); err != nil {
		return erased{}, err
	}
	// The references are only for RemoveForwards, so a failure must not stop the erasure.
	e.references, _ = s.store.ReferencesOf(ctx, &base)
	if e.blockSources {
		return s.eraseAndBlock(ctx, e)
	}
	return s.eraseOnce(ctx, e)
}

// eraseOnce builds the erase command for e.person, and proposes it without a retry. If the call blocks sources, the
// tombstone's version records their number for the receipt ([tombstone.BlockedVersion]).
func (s *Service) eraseOnce(ctx context.Context, e *erasure) (erased, error) {
	req := e.req
	base := e.person.Subject
	rules := s.access.Rules()
	c, err := s.store.RemoveAll(rules, base.ID, command.Erase)
	if err != nil {
		return erased{}, err
	}
	c.Version, c.KeyTag, err = s.writer.ErasureVersion(req, e.id)
	if err != nil {
		return erased{}, err
	}
	if req.HasIfMatch {
		c.Flags |= command.HasExpected
		c.Expected = s.store.ExpectedVersion(base.Domain, req.IfMatch, base.Record.Version)
	}
	if e.blocks != nil {
		c.Flags |= command.HasExpected
		c.Expected = base.Record.Version
		c.Version = tombstone.BlockedVersion(len(e.blocks))
	}
	return s.applyErase(ctx, rules, &e.person, c)
}

// applyErase proposes the erase command c, which was built under rules.
func (s *Service) applyErase(ctx context.Context, rules *access.Rules, base *flags.Person,
	c command.Command) (erased, error) {
	c.Flags |= command.LinkTombstones
	commands := []command.Command{c}
	if base.Record.IsZero() {
		commands = eraseUnknown(c, base.Domain)
	}
	results, at, err := s.cluster.Propose(ctx, rules.View.ShardOf(base.Slot), commands)
	if err != nil {
		return erased{}, err
	}
	result := results[len(results)-1]
	if result.Code == command.StaleSchema {
		s.access.AwaitSchema(ctx, rules)
	}
	if base.Record.IsZero() && result.Code != command.Erased {
		// A concurrent write created the id, maybe in another domain.
		if s.awaitsLostPeople() {
			return erased{}, errKeepsChanging
		}
		return erased{}, store.ErrMayBeLost
	}
	return erased{Result: result, subject: c.Subject, at: at}, result.Err(command.Erase)
}

// eraseUnknown returns the commands that leave a tombstone for an id without a record. The first creates
// an empty subject, and the second erases exactly that version.
func eraseUnknown(erase command.Command, domain cloakroom.Domain) []command.Command {
	erase.Version = tombstone.Unknown.Version()
	made := command.Command{Kind: command.Put, Flags: command.CreateOnly, Domain: domain,
		SchemaEpoch: erase.SchemaEpoch, Subject: erase.Subject, Version: erase.Version}
	made.Version[0]++
	erase.Flags |= command.HasExpected
	erase.Expected = made.Version
	return []command.Command{made, erase}
}

// ledgerRows returns the entries for the directory's ledger of erasures, one for each pseudonym of an erased subject.
// It finds them through the links between their tombstones. A tombstone from cluster level 0 has no links.
func (s *Service) ledgerRows(ctx context.Context, done *erased) ([]directory.Erasure, error) {
	rows := []directory.Erasure{{Subject: done.subject, At: int64(done.Expiry) * 1000}}
	for i := 0; i < len(rows); i++ { // rows grows as links are found
		var records command.Records
		tokens := []cloakroom.RecordToken{rows[i].Subject}
		if err := s.cluster.Read(ctx, done.at.Shard, cloakroom.Lease, done.at, tokens, &records); err != nil {
			return nil, err
		}
		stored, err := command.DecodeSubject(records.At(0))
		if err != nil || !stored.Erased {
			return nil, errors.New("the shard has lost the mark since")
		}
		rows[i].Version = stored.Version
		rows[i].Domain = stored.Domain
		for k := range stored.Links.Len() {
			_, linked := stored.Links.At(k)
			listed := slices.ContainsFunc(rows, func(e directory.Erasure) bool { return e.Subject == linked })
			if !listed {
				rows = append(rows, directory.Erasure{Subject: linked, At: rows[0].At})
			}
		}
	}
	return rows, nil
}

// EraseFields erases fields as a PATCH with null does, and returns a signed receipt. For each of names, it also
// erases the retired fields that once had that name. The receipt names those of them that the grant does not cover.
func (r Rights) EraseFields(ctx context.Context, req *api.WriteRequest, id cloakroom.Pseudonym,
	names [][]byte) ([]byte, error) {
	if req.Caller.OnlySchedules() {
		return nil, r.s.access.Refuse(req.NewEntry(string(actions.Update)), errOnlyClears)
	}
	item := api.Deposit{ID: id, HasID: true}
	for _, name := range req.Caller.WithRetired(names) {
		item.Fields = append(item.Fields, api.FieldValue{Name: []byte(name), Kind: api.Null})
	}
	// If the shard took this for a retry, it would erase nothing, and the receipt could be false.
	req.IdempotencyKey = nil
	op := write.Operation{Action: actions.Update, Receipt: true}
	result, err := r.s.writeOne(ctx, req, &op, item)
	if err != nil {
		return nil, err
	}
	body := r.s.receiptOf(id, uint32(r.s.now().Unix()), result.Version)
	body.Statement = "fields no longer served"
	body.Fields = op.FieldNames
	body.RetiredNotErased = op.LastRules.RetiredExcept(names, op.FieldNames)
	return r.s.sign(contextFields, body), nil
}

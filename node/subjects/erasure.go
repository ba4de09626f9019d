package subjects

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/problem"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

// An erasure is acknowledged after three steps:
//
//   - The shard has applied it.
//   - The directory's ledger holds it. Otherwise a restore would bring the values back.
//   - No replica serves the earlier state any more.
//
// The last two run in parallel. If either fails, the error is cloakroom.ErrOutcomeUnknown: the values are
// gone from the shard, and a repeated call completes the erasure.

// Erase removes a subject permanently and returns the signed receipt.
func (s *Service) Erase(ctx context.Context, req *api.Request, id cloakroom.Pseudonym) ([]byte, error) {
	c := req.Caller.(*caller)
	entry, _, err := s.authorizePerson(req, "erase", policy.Erase, nil)
	entry.Subjects = []cloakroom.Pseudonym{id}
	defer clear(entry.Subjects)
	if err == nil && c.someFields {
		err = c.errSomeFields()
	}
	if err != nil {
		return nil, s.refused(entry, err)
	}
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return nil, err
	}
	result, err := s.eraseAndConfirm(ctx, req, c, id)
	if err := s.gate.Finish(&entry, err); err != nil {
		return nil, err
	}
	body := s.receiptOf(id, result.Expiry, s.versionIn(result.Domain, result.Version))
	body.BlockedSources = sourcesBlocked(result.Version)
	return s.sign(contextReceipt, body), nil
}

// FilesReceipt returns a signed statement that no file of the cluster holds an erased subject any more. If
// some nodes have not confirmed that yet, it returns their number instead.
func (s *Service) FilesReceipt(ctx context.Context, req *api.Request, id cloakroom.Pseudonym) (receipt []byte, missing int, err error) {
	c := req.Caller.(*caller)
	entry, _, err := s.authorizePerson(req, "receipt", policy.Erase, nil)
	entry.Subjects = []cloakroom.Pseudonym{id}
	defer clear(entry.Subjects)
	if err != nil {
		return nil, 0, s.refused(entry, err)
	}
	receipt, missing, err = s.filesReceipt(ctx, c, id)
	if err := s.gate.Write(context.Background(), &entry, problem.Outcome(err)); err != nil {
		return nil, 0, err
	}
	return receipt, missing, err
}

// eraseAndConfirm performs all steps of an erasure. It does so for an already erased subject too, because
// the earlier call may not have finished.
func (s *Service) eraseAndConfirm(ctx context.Context, req *api.Request, c *caller, id cloakroom.Pseudonym) (command.Result, error) {
	e := &erasure{req: req, caller: c, id: id}
	done, err := s.proposeErase(ctx, e)
	for try := 1; try < writeRetries && (errors.Is(err, cloakroom.ErrStaleSchema) || errors.Is(err, errKeepsChanging)); try++ {
		done, err = s.proposeErase(ctx, e)
	}
	if len(e.blocks) > 0 && (errors.Is(err, cloakroom.ErrHeld) || errors.Is(err, cloakroom.ErrVersion)) {
		_ = RightsOf(s).commitFlags(ctx, directory.SetFlags{Lift: e.blocks}) // a leftover block is idle while the person exists
	}
	if err != nil {
		return done.Result, err
	}
	rows, err := s.ledgerRows(ctx, &done)
	if err != nil {
		return done.Result, s.unconfirmed(done.at, err)
	}
	if err := s.confirmErasure(ctx, done.at, rows...); err != nil {
		return done.Result, err
	}
	s.opaque.answerIndex(req, []cloakroom.Index{done.at})
	s.removeForwards(ctx, e.leads)
	RightsOf(s).removeFlags(ctx, &e.person)
	done.Domain = e.person.domain // of the pseudonym that the caller named
	if req.BlockSource && sourcesBlocked(done.Version) == nil {
		return done.Result, errSourcesGone
	}
	return done.Result, nil
}

// erasure is the state of one call of [Service.Erase] across its attempts.
type erasure struct {
	req    *api.Request
	caller *caller
	id     cloakroom.Pseudonym

	person flagged
	leads  []ownLead        // of the person's sources
	blocks []directory.Flag // placed by this call; nil if it blocks no sources
}

// erased is the shard's result of an erasure.
type erased struct {
	command.Result
	subject cloakroom.Token // the token under which the erasure mark is stored
	at      cloakroom.Index
}

// proposeErase removes every field ever declared, retired ones included. The
// shard removes the subject's handles and aliases with it, whichever of its
// pseudonyms the caller named.
func (s *Service) proposeErase(ctx context.Context, e *erasure) (erased, error) {
	c, rights := e.caller, RightsOf(s)
	base, err := s.find(ctx, c.rules, nil, e.id)
	if err != nil {
		return erased{}, err
	}
	if !base.visibleTo(c) {
		// A subject that may be lost can still be erased, so that no import brings it back.
		granted := false
		base.domain, granted = c.grant.Domains.First()
		if err := s.notFoundError(e.id); !errors.Is(err, errMayBeLost) || !base.record.IsZero() || !granted || e.req.HasIfMatch {
			return erased{}, err
		}
	}
	if e.person, err = rights.locate(base); err != nil {
		return erased{}, err
	}
	if !base.record.Erased && rights.holdFlagged(&e.person) { // a shard that lost the person cannot refuse
		return erased{}, cloakroom.ErrHeld
	}
	e.leads, _ = s.leadsOf(ctx, &base) // only for removeForwards, so a failure must not stop the erasure
	if e.req.BlockSource {
		return rights.eraseAndBlock(ctx, e)
	}
	return s.eraseOnce(ctx, e)
}

func (s *Service) eraseOnce(ctx context.Context, e *erasure) (erased, error) {
	req, base, rules := e.req, e.person.found, s.currentRules()
	w := &write{req: req, caller: e.caller, rules: rules, items: []api.Deposit{{ID: e.id, HasID: true}}, drafts: make([]draft, 1)}
	w.noteTarget(0, base)
	err := s.identify(w)
	d := &w.drafts[0]
	if err == nil {
		err = s.listAll(w.rules, d, command.Erase)
	}
	if err != nil {
		return erased{}, err
	}
	if req.HasIfMatch {
		d.command.Flags |= command.HasExpected
		d.command.Expected = s.expectedVersion(base.domain, req.IfMatch, base.record.Version)
	}
	if e.blocks != nil {
		d.command.Flags |= command.HasExpected
		d.command.Expected, d.command.Version = base.record.Version, versionBlocking(len(e.blocks))
	}
	if rules.view.Settings.Level > 0 {
		d.command.Flags |= command.LinkTombstones
	}
	commands := []command.Command{d.command}
	if base.record.IsZero() {
		commands = eraseUnknown(d.command, base.domain)
	}
	results, at, err := s.cluster.Propose(ctx, d.shard, commands)
	if err != nil {
		return erased{}, err
	}
	result := results[len(results)-1]
	if result.Code == command.StaleSchema {
		s.awaitSchema(ctx, rules)
	}
	if base.record.IsZero() && result.Code != command.Erased {
		return erased{}, errMayBeLost // a concurrent write created the id, maybe in another domain
	}
	return erased{Result: result, subject: d.command.Subject, at: at}, result.Err(command.Erase)
}

// eraseUnknown returns the commands that leave an erasure mark for an id without a record. The first creates
// an empty subject, and the second erases exactly that version.
func eraseUnknown(erase command.Command, domain cloakroom.Domain) []command.Command {
	made := command.Command{Kind: command.Put, Flags: command.CreateOnly, Domain: domain,
		SchemaEpoch: erase.SchemaEpoch, Subject: erase.Subject, Version: erase.Version}
	made.Version[0]++
	erase.Flags, erase.Expected = erase.Flags|command.HasExpected, made.Version
	return []command.Command{made, erase}
}

// ledgerRows returns a ledger row for each pseudonym of an erased subject. From cluster level 1 on, the
// erasure marks of these pseudonyms link to each other.
func (s *Service) ledgerRows(ctx context.Context, done *erased) ([]directory.Erasure, error) {
	rows := []directory.Erasure{{Subject: done.subject, At: int64(done.Expiry) * 1000}}
	if s.cluster.Directory().Settings.Level == 0 {
		return rows, nil
	}
	for i := 0; i < len(rows); i++ {
		var records command.Records
		if err := s.cluster.Read(ctx, done.at.Shard, cloakroom.Lease, done.at, []cloakroom.Token{rows[i].Subject}, &records); err != nil {
			return nil, err
		}
		mark, err := command.DecodeSubject(records.At(0))
		if err != nil || !mark.Erased {
			return nil, errors.New("the shard has lost the mark since")
		}
		rows[i].Version, rows[i].Domain = mark.Version, mark.Domain
		for k := range mark.Links.Len() {
			if _, kin := mark.Links.At(k); !slices.ContainsFunc(rows, func(e directory.Erasure) bool { return e.Subject == kin }) {
				rows = append(rows, directory.Erasure{Subject: kin, At: rows[0].At})
			}
		}
	}
	return rows, nil
}

// confirmErasure adds to the ledger an erasure that a shard applied at the given index. It also waits until
// no replica serves an earlier state.
func (s *Service) confirmErasure(ctx context.Context, at cloakroom.Index, rows ...directory.Erasure) error {
	entered := make([]error, len(rows))
	var ledger sync.WaitGroup
	for i, e := range rows {
		e.Shard, e.Generation, e.Index = at.Shard, at.Generation, at.Index
		ledger.Go(func() { entered[i] = s.cluster.RecordErasure(ctx, e) }) // ends with the directory's answer or ctx
	}
	settled := s.cluster.Settle(ctx, at)
	ledger.Wait()
	if err := errors.Join(append(entered, settled)...); err != nil {
		return s.unconfirmed(at, err)
	}
	return nil
}

// unconfirmed logs err and returns the error for an erasure that was applied but not confirmed. It does not
// wrap err, which could suggest that nothing was erased.
func (s *Service) unconfirmed(at cloakroom.Index, err error) error {
	s.log.Warn("erasure not confirmed", "shard", at.Shard, "error", err)
	return fmt.Errorf("%w: erased, not confirmed: %v", cloakroom.ErrOutcomeUnknown, err)
}

// cleanupTimeout limits each cleanup after an erasure, so that another shard cannot delay the receipt.
const cleanupTimeout = time.Second

// removeForwards removes the forwards that led to an erased person. The sweeper removes any that remain.
func (s *Service) removeForwards(ctx context.Context, leads []ownLead) {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	for _, lead := range leads {
		if lead.Tied() {
			_ = s.removeDeadForward(ctx, lead.From)
		}
	}
}

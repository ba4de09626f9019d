package subjects

import (
	"context"
	"errors"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/api"
	"cloakroom/node/internal/unique"
	"cloakroom/node/policy"
)

// Deposit stores a new subject under a new pseudonym.
func (s *Service) Deposit(ctx context.Context, req *api.Request, d *api.Deposit) (api.Deposited, error) {
	return s.subjectWrite(ctx, req, *d, true)
}

// Put creates or replaces the subject with a pseudonym the caller chose.
func (s *Service) Put(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, d *api.Deposit) (api.Deposited, error) {
	item := *d
	item.ID, item.HasID = id, true
	return s.subjectWrite(ctx, req, item, false)
}

// DepositBatch stores many subjects, each atomically. An item with an id is a Put, one without is a Deposit.
func (s *Service) DepositBatch(ctx context.Context, req *api.Request, items []api.Deposit, results []api.Deposited) error {
	return s.write(ctx, &write{req: req, action: policy.Deposit, creates: true, batch: true, items: items, results: results})
}

// Patch changes some fields of an existing subject.
func (s *Service) Patch(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, d *api.Deposit) (api.Deposited, error) {
	var result [1]api.Deposited
	defer clear(result[:])
	item := *d
	item.ID, item.HasID = id, true
	err := s.write(ctx, &write{req: req, action: policy.Update, items: []api.Deposit{item}, results: result[:]})
	return result[0], err
}

// Upsert creates, or finds and replaces, the subject of a source.
func (s *Service) Upsert(ctx context.Context, req *api.Request, source *api.Source, d *api.Deposit) (api.Deposited, error) {
	return s.sourceWrite(ctx, req, &person{source: source, keep: req.IfAbsent}, d)
}

// FindOrCreate creates the subject of a source if it is new. It replaces no value.
func (s *Service) FindOrCreate(ctx context.Context, req *api.Request, source *api.Source, d *api.Deposit) (api.Deposited, error) {
	return s.sourceWrite(ctx, req, &person{source: source, keep: true}, d)
}

func (s *Service) sourceWrite(ctx context.Context, req *api.Request, p *person, d *api.Deposit) (api.Deposited, error) {
	var result [1]api.Deposited
	defer clear(result[:])
	w := &write{req: req, action: policy.Deposit, person: p,
		items: []api.Deposit{*d}, results: result[:]}
	if err := s.write(ctx, w); err != nil {
		return api.Deposited{}, err
	}
	return result[0], nil
}

// subjectWrite is a write of one subject.
func (s *Service) subjectWrite(ctx context.Context, req *api.Request, item api.Deposit, creates bool) (api.Deposited, error) {
	var result [1]api.Deposited
	defer clear(result[:])
	w := &write{req: req, action: policy.Deposit, creates: creates,
		items: []api.Deposit{item}, results: result[:]}
	if err := s.write(ctx, w); err != nil {
		return api.Deposited{}, err
	}
	return result[0], nil
}

// write takes the items of w through authorize → encrypt → audit → propose → audit.
func (s *Service) write(ctx context.Context, w *write) error {
	w.space = s.borrowWorkspace()
	defer s.returnWorkspace(w.space)
	defer w.wipe()
	w.caller = w.req.Caller.(*caller)
	w.rules = w.caller.rules
	entry := newEntry(w.req, string(w.action))
	w.entry, entry.Asked = &entry, len(w.items)
	err := s.authorizeWrite(w)
	if s.schemaOutdated(ctx, w.rules, err) {
		err = s.reauthorizeWrite(ctx, w)
	}
	entry.Fields = w.rules.names(w.named) // also for a refusal
	if err != nil {
		return s.refused(entry, err)
	}
	if w.waits, err = s.opaque.OpenIndex(nil, w.req.Index); err != nil {
		return s.refused(entry, err)
	}
	_, entry.Purpose = w.rules.purpose(w.req.Purpose)
	if err := s.prepare(ctx, w); err != nil {
		return s.refused(entry, err)
	}
	entry.Subjects = make([]cloakroom.Pseudonym, len(w.drafts))
	defer clear(entry.Subjects)
	for i := range w.drafts {
		entry.Subjects[i] = w.drafts[i].answer
	}
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return err
	}
	err = s.propose(ctx, w)
	for try := 0; try < writeRetries && w.retryable(err); try++ {
		err = s.proposeAgain(ctx, w, err)
	}
	if err != nil && w.batch && w.begun() {
		w.refuseRest(err)
		err = nil
	}
	if err == nil && w.action == policy.Update {
		err = s.confirmRemovals(ctx, w)
	}
	if err == nil {
		err = RightsOf(s).renewHolds(ctx, w)
		RightsOf(s).linkNewAlias(ctx, w)
		w.renew(ctx, s)
	}
	for i := range w.results {
		w.results[i].Version = s.versionIn(w.drafts[i].domain, w.results[i].Version)
	}
	if entry.Found = countDone(w.results); err == nil {
		entry.Subjects = appendDone(entry.Subjects[:0], w.results)
	}
	entry.Missing = len(w.items) - entry.Found
	s.opaque.answerIndex(w.req, w.at)
	return s.gate.Finish(&entry, err)
}

// prepare reads the state that a write builds on, if any, and encrypts the items.
func (s *Service) prepare(ctx context.Context, w *write) (err error) {
	switch {
	case w.person != nil:
		if err = s.findPerson(ctx, w); err == nil && len(w.items[0].Fields) == 0 && !w.person.now.lives {
			err = cloakroom.Faults{{Item: -1, Reason: reasonOnlyNulls}} // only a known person can log in without a value
		}
	case w.action == policy.Update:
		err = s.readBase(ctx, w)
	case w.retry:
		err = s.followAliases(ctx, w)
	}
	if err == nil {
		err = s.readExpected(ctx, w)
	}
	if err != nil {
		return err
	}
	return s.sealItems(ctx, w)
}

// proposeAgain authorizes, prepares and proposes the pending items again, under the newest rules. It looks the
// grant up again too, because the numbers of its purposes and fields depend on the schema.
func (s *Service) proposeAgain(ctx context.Context, w *write, why error) error {
	w.retry = true
	var err error
	if errors.Is(why, cloakroom.ErrStaleSchema) {
		err = s.reauthorizeWrite(ctx, w)
	} else {
		err = s.authorizeUnder(w, s.currentRules())
	}
	if err != nil {
		return err
	}
	if err := s.prepare(ctx, w); err != nil {
		return err
	}
	return s.propose(ctx, w)
}

func countDone(results []api.Deposited) int {
	done := 0
	for i := range results {
		if results[i].Err == nil {
			done++
		}
	}
	return done
}

// appendDone appends the people who were written. A retry may have changed their ids.
func appendDone(ids []cloakroom.Pseudonym, results []api.Deposited) []cloakroom.Pseudonym {
	for i := range results {
		if results[i].Err == nil {
			ids = append(ids, results[i].ID)
		}
	}
	return ids
}

// propose makes one attempt at the pending items.
func (s *Service) propose(ctx context.Context, w *write) error {
	if w.answerKnown() {
		return w.results[0].Err
	}
	if len(w.rules.unique) > 0 || w.retry {
		return s.withReservations(ctx, w, func() error { return s.proposeAll(ctx, w) })
	}
	return s.proposeAll(ctx, w)
}

// proposeAll hands the commands to their shards, in parallel.
func (s *Service) proposeAll(ctx context.Context, w *write) error {
	commands := resize(&w.space.commands, len(w.drafts))
	if !w.batch {
		at, err := s.proposeGroup(ctx, w, []int{0}, commands)
		w.reached(at)
		return err
	}
	order := w.pendingByShard()
	if len(order) == 0 {
		return nil // all pending items were refused
	}
	var wait sync.WaitGroup
	var errs [cloakroom.MaxShards]error
	var ends [cloakroom.MaxShards]cloakroom.Index
	groups := 0
	for len(order) > 0 {
		shard := w.drafts[order[0]].shard
		end := slices.IndexFunc(order, func(i int) bool { return w.drafts[i].shard != shard })
		if end < 0 {
			end = len(order)
		}
		group, scratch, at, failed := order[:end], commands[:end], &ends[groups], &errs[groups]
		wait.Go(func() { *at, *failed = s.proposeGroup(ctx, w, group, scratch) }) // ends with the shard's answer or ctx
		order, commands, groups = order[end:], commands[end:], groups+1
	}
	wait.Wait()
	for _, at := range ends[:groups] {
		w.reached(at)
	}
	return batchError(errs[:groups])
}

// pendingByShard returns the positions of the pending items, sorted by shard. The items of one shard keep
// their order.
func (w *write) pendingByShard() []int {
	var next [cloakroom.MaxShards + 1]int
	for i := range w.drafts {
		if w.pending(i) && !w.drafts[i].refused {
			next[w.drafts[i].shard+1]++
		}
	}
	for shard := range cloakroom.MaxShards {
		next[shard+1] += next[shard]
	}
	order := make([]int, next[cloakroom.MaxShards])
	for i := range w.drafts {
		if shard := w.drafts[i].shard; w.pending(i) && !w.drafts[i].refused {
			order[next[shard]] = i
			next[shard]++
		}
	}
	return order
}

// batchError combines the errors of a batch's shards. A retryable error comes first. Otherwise it returns nil
// if any shard applied its items or may have, because each item then reports its own result.
func batchError(errs []error) error {
	for _, err := range errs {
		if retryable(err) {
			return err
		}
	}
	for _, err := range errs {
		if err == nil || errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			return nil
		}
	}
	return errs[0]
}

// proposeGroup proposes the items of one shard, fills in their results, and returns the log index of the
// proposal. It returns an error that all items share, or a retryable error of one item. commands is scratch
// space for one command per item.
func (s *Service) proposeGroup(ctx context.Context, w *write, group []int, commands []command.Command) (cloakroom.Index, error) {
	for i, at := range group {
		commands[i] = w.drafts[at].command
	}
	var results []command.Result
	var end cloakroom.Index
	shard := w.drafts[group[0]].shard
	err := w.unread[shard]
	if err == nil {
		results, end, err = s.cluster.Propose(ctx, shard, commands)
	}
	if err != nil {
		for _, at := range group {
			w.results[at] = api.Deposited{ID: w.drafts[at].answer, Err: err}
		}
		return end, err
	}
	var stale error
	for i, at := range group {
		w.setResult(at, &commands[i], results[i])
		if retryable(w.results[at].Err) {
			stale = w.results[at].Err
		}
	}
	if !w.batch {
		return end, w.results[0].Err
	}
	return end, stale
}

// setResult turns a shard's result into the result of the item at position at.
func (w *write) setResult(at int, c *command.Command, result command.Result) {
	out := api.Deposited{
		ID:      w.drafts[at].answer,
		Version: result.Version,
		Created: result.Code == command.Created || result.Code == command.Replayed && c.Flags&command.CreateOnly != 0,
		Err:     result.Err(c.Kind),
	}
	if result.Code == command.Exists && w.key.given && c.Flags&command.CreateOnly != 0 {
		// The id derives from the idempotency key, so this is the caller's own earlier deposit, which has
		// changed since. Report success without writing again.
		out.Err = nil
	}
	switch refusal := w.outOfBounds(at, result); {
	case refusal != nil:
		out.Err = refusal
	case result.Code == command.Unreserved:
		out.Err = unique.ErrContended
	case result.Code == command.VersionMismatch && w.drafts[at].guarded:
		out.Err, w.drafts[at].raced = unique.ErrContended, true
	case w.person != nil:
		w.person.setResult(c, result, &out)
	case w.req.IfAbsent && w.items[at].HasID && (result.Code == command.Exists || result.Code == command.Aliased):
		out.Err = cloakroom.ErrVersion
	case result.Code == command.Aliased, result.Code == command.NotFound && c.Flags&command.ReplaceOnly != 0:
		out.Err = errStateChanged
	}
	w.results[at] = out
}

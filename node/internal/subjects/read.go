package subjects

import (
	"cmp"
	"context"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// Resolve writes the values of a page of pseudonyms to reply.
func (s *Service) Resolve(ctx context.Context, req *api.Request, q *api.Query, reply *api.ResolveReply) error {
	r := s.reads.get()
	defer s.reads.put(r)
	err := s.fetchGranted(ctx, r, req, q, policy.Resolve, q.IDs)
	if err != nil {
		return err
	}
	if err := s.auditRead(ctx, r, q.Asked); err != nil {
		return err
	}
	reply.Withheld = r.withheld
	reply.OverBudget(q.IDs[len(r.ids):], r.budgetWait)
	securemem.Do(func() { err = r.decryptPage(r.ids, reply) })
	return err
}

// Get writes one subject and its version to reply.
func (s *Service) Get(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, q *api.Query,
	reply *api.SubjectReply) error {
	r := s.reads.get()
	defer s.reads.put(r)
	r.single[0] = id
	err := s.fetchGranted(ctx, r, req, q, policy.Read, r.single[:])
	if err != nil {
		return err
	}
	if err := s.auditRead(ctx, r, 1); err != nil {
		return err
	}
	from, version, err := r.subjectFound()
	if err != nil {
		return err
	}
	version = s.store.VersionIn(r.domain, version)
	reply.Withheld = r.withheld
	reply.Narrowed = r.narrowed
	from.listRenewals(reply, s.now())
	securemem.Do(func() { err = from.decryptSubject(id, version, reply) })
	return err
}

// fetchGranted authorizes a read, charges the budget, fetches the encrypted records, and derives the keys of slow
// values. It audits a refusal.
func (s *Service) fetchGranted(ctx context.Context, r *read, req *api.Request, q *api.Query,
	action policy.Action, ids []cloakroom.Pseudonym) error {
	if err := s.authorizeRead(ctx, r, req, q, action); err != nil {
		return err
	}
	var fit int // how many of ids the budget allows
	err := r.checkFields(len(ids))
	if err == nil {
		fit, err = s.charge(ctx, r, ids, q.PartialBudget)
	}
	if err != nil {
		r.entry.Asked = len(ids)
		return s.access.Refuse(r.entry, err)
	}
	authorize := func() error { return s.decideRead(r, req, q, action) }
	fetch := func() error { return s.fetchCurrent(ctx, r, req, q, action, ids[:fit]) }
	if err := r.fetchInTurn(req, authorize, fetch); err != nil {
		return s.access.Refuse(r.entry, err)
	}
	if err := s.deriveKeys(ctx, r, req, authorize, fetch); err != nil {
		return s.access.Refuse(r.entry, err)
	}
	return nil
}

// checkFields refuses a read of that many people if it has too many slow values, or sorts by a field that has no
// order.
func (r *read) checkFields(people int) error {
	if r.scope.field == nil {
		return checkSlowCount(r.fields, people)
	}
	return checkSortable(r.fields[0])
}

// checkSortable refuses a field that has no order.
func checkSortable(f *access.Field) error {
	var reason string
	switch {
	case f.Type == fieldtype.JSON:
		reason = "has the type json, which has no order"
	case f.Slow || f.Type == fieldtype.Sealed:
		reason = "is slow or sealed, so a node cannot filter or sort by it"
	default:
		return nil
	}
	return cloakroom.Faults{{Item: -1, Field: f.Name, Reason: reason}}
}

// fetchCurrent fetches the encrypted records. If the schema changes meanwhile, it authorizes and fetches again.
// For policy.Read it also fetches the subject record, which has the version.
func (s *Service) fetchCurrent(ctx context.Context, r *read, req *api.Request, q *api.Query,
	action policy.Action, ids []cloakroom.Pseudonym) error {
	err := s.fetchRecords(ctx, r, req, ids, action == policy.Read)
	for try := 0; try < store.MaxRetries && errors.Is(err, cloakroom.ErrStaleSchema); try++ {
		if err = s.reauthorizeRead(ctx, r, req, q, action); err == nil {
			err = s.fetchRecords(ctx, r, req, ids, action == policy.Read)
		}
	}
	return err
}

// charge charges ids to the caller's budget, and returns how many may be read. If some is true, that can be
// fewer than all, and the ids that fit are then at the front.
func (s *Service) charge(ctx context.Context, r *read, ids []cloakroom.Pseudonym, some bool) (int, error) {
	r.budgetWait = 0
	if !some {
		return len(ids), s.gate.Charge(ctx, &r.entry, ids...)
	}
	fit, over, err := s.gate.ChargeSome(ctx, &r.entry, ids)
	if over != nil {
		r.entry.Withheld = len(ids) - fit
		if !over.Oversized {
			r.budgetWait = over.Wait
		}
	}
	return fit, err
}

// authorizeRead decides which fields a read may return, without looking at stored data. It audits a refusal.
func (s *Service) authorizeRead(ctx context.Context, r *read, req *api.Request, q *api.Query,
	action policy.Action) error {
	r.caller = req.Caller
	r.entry = req.NewEntry(cmp.Or(r.scope.name, string(action)))
	err := s.decideRead(r, req, q, action)
	if s.access.SchemaOutdated(ctx, r.caller.Rules, err) {
		err = s.reauthorizeRead(ctx, r, req, q, action)
	}
	if err != nil {
		return s.access.Refuse(r.entry, err)
	}
	return nil
}

// reauthorizeRead authorizes a read again after it has met a newer schema.
func (s *Service) reauthorizeRead(ctx context.Context, r *read, req *api.Request, q *api.Query,
	action policy.Action) (err error) {
	r.caller, err = s.access.RefreshCaller(ctx, r.caller)
	if err != nil {
		return err
	}
	return s.decideRead(r, req, q, action)
}

// request builds the policy request of a read. It translates names into numbers by the caller's rules.
func (r *read) request(q *api.Query, action policy.Action) (policy.Request, error) {
	rules := r.caller.Rules
	want := policy.Request{Action: action}
	if r.scope.field != nil {
		f := rules.Field(r.scope.field)
		if f == nil {
			return want, cloakroom.Faults{r.caller.UnknownField(-1, r.scope.field)}
		}
		want.Fields = policy.NewFields(f.Number)
		want.Required = policy.NewFields(f.Number)
	} else if len(q.Fields) == 0 {
		unnamed := rules.SignIn.Without(r.caller.Grant.Fields) // "all fields" leaves it out, so it is not withheld
		want.Fields = policy.NewFields(rules.Live...).Without(unnamed)
	}
	for _, name := range r.scope.also {
		f := rules.Field(name)
		if f == nil {
			return want, cloakroom.Faults{r.caller.UnknownField(-1, name)}
		}
		want.Fields.Add(f.Number)
		want.Required.Add(f.Number)
	}
	for _, name := range q.Fields {
		f := rules.Field(name)
		if f == nil {
			return want, cloakroom.Faults{r.caller.UnknownField(-1, name)}
		}
		want.Fields.Add(f.Number)
	}
	var known bool
	if want.Form, known = policy.ParseForm(q.Form); !known {
		return want, cloakroom.Because(cloakroom.ErrMalformed, "form is plain or masked")
	}
	if actions.Has(action, actions.NamesDomain) {
		if r.domain, known = rules.Domain(r.scope.domain); !known {
			return want, access.ErrNoDomain
		}
		if r.scope.anyDomain() {
			r.domain, _ = r.caller.Grant.Domains.First()
		}
		want.Domain = r.domain
	}
	return want, nil
}

// decideRead authorizes a read under the rules of its caller.
func (s *Service) decideRead(r *read, req *api.Request, q *api.Query, action policy.Action) error {
	if r.scope.report {
		r.caller = r.caller.ForRights()
	}
	c := r.caller
	// Clear what an earlier attempt has set.
	r.entry.Purpose = ""
	r.entry.Fields = nil
	r.entry.Form = ""
	want, err := r.request(q, action)
	if err != nil {
		return err
	}
	want.Purpose, r.entry.Purpose = c.Rules.Purpose(req.Purpose)
	decision, err := c.Authorize(&r.entry, &want, s.now().Unix())
	if err == nil && r.scope.hidden && !c.Grant.Actions.Has(policy.Rights) {
		err = errHiddenNeedsRights
	}
	if err == nil && decision.Form < policy.Masked {
		err = cloakroom.ErrDenied // only the masked and plain forms are implemented
	}
	if err != nil {
		r.entry.Fields = c.Rules.Names(want.Fields) // audit the fields that were requested
		return err
	}
	r.form = decision.Form
	r.narrowed = decision.Fields != want.Fields || decision.Form == policy.Masked
	r.withheld = 0
	if decision.Fields != want.Fields {
		for i, name := range q.Fields {
			if !decision.Fields.Has(c.Rules.Field(name).Number) {
				r.withheld |= 1 << i
			}
		}
	}
	r.selectFields(s.records, decision.Fields)
	r.entry.Fields = r.names
	r.entry.Form = r.form.String()
	r.waits, err = s.opaque.DecryptIndex(r.waits[:0], req.Index)
	return err
}

// selectFields makes r read the live fields among granted, and prepares their decryption.
func (r *read) selectFields(records *record.Codec, granted policy.Fields) {
	rules := r.caller.Rules
	r.fields = r.fields[:0]
	r.names = r.names[:0]
	r.closeOpeners()
	for _, number := range rules.Live {
		if granted.Has(number) {
			f := rules.ByNumber[number]
			r.fields = append(r.fields, f)
			r.names = append(r.names, f.Name)
			r.openers = append(r.openers, records.Opener(number))
		}
	}
}

// fetchRecords turns ids into record tokens, sorts them by shard, and copies the encrypted records from each shard.
// withSubject also fetches the subject records. It returns [cloakroom.ErrStaleSchema] if a shard knows a
// newer schema than the one that authorized the read.
func (s *Service) fetchRecords(ctx context.Context, r *read, req *api.Request, ids []cloakroom.Pseudonym,
	withSubject bool) error {
	r.ids = ids
	r.secondary.begin()
	r.columns = len(r.fields)
	if withSubject {
		r.columns++
	}
	if err := s.computeTokens(r); err != nil {
		return err
	}
	if err := s.readShards(ctx, r, req.Level, req.Purpose); err != nil {
		return err
	}
	if r.records.Schema > r.caller.Rules.View.Schema.Epoch {
		return cloakroom.ErrStaleSchema // some of the fields may have retired
	}
	if withSubject {
		return s.markSubject(ctx, r, req)
	}
	r.markPresent()
	return s.fetchWithoutFields(ctx, r, req)
}

// computeTokens computes the slots and record tokens of r.ids, and orders the tokens by shard. All fields of an id
// are adjacent, so that one read lock covers them.
func (s *Service) computeTokens(r *read) (err error) {
	size := len(r.ids)
	r.slots = grow(r.slots, size)
	r.order = grow(r.order, size)
	r.at = grow(r.at, size)
	r.column = grow(r.column, size)
	r.tokens = grow(r.tokens, size*r.columns)
	securemem.Do(func() { err = s.fillTokens(r) }) // one Do for all cipher calls is cheaper than one each
	return err
}

// fillTokens is the part of computeTokens that uses keys. It runs inside securemem.Do.
func (s *Service) fillTokens(r *read) error {
	s.records.Slots(r.ids, r.slots)
	r.sortByShard(r.caller.Rules)
	for c := range r.columns {
		number := cloakroom.SubjectField
		if c < len(r.fields) {
			number = r.fields[c].Number
		}
		if err := s.records.Tokens(number, r.ids, r.column); err != nil {
			return err
		}
		for i, token := range r.column {
			r.tokens[int(r.at[i])*r.columns+c] = token
		}
	}
	return nil
}

// readShards reads from all shards in parallel. It marks the ids of a failed shard as unreachable, and returns a
// shard's error only if all shards failed.
func (s *Service) readShards(ctx context.Context, r *read, level cloakroom.Consistency, purpose []byte) error {
	r.states = grow(r.states, len(r.ids))
	clear(r.states)
	r.records.Reset()
	r.lapsed = false
	spans := r.records.Extend(len(r.tokens))
	r.parts = r.parts[:0]
	for shard := range r.caller.Rules.View.Shards {
		from := int(r.bounds[shard]) * r.columns
		to := int(r.bounds[shard+1]) * r.columns
		if from < to {
			wait := store.IndexOf(r.waits, cloakroom.ShardID(shard))
			r.parts = append(r.parts, cluster.Part{Shard: cloakroom.ShardID(shard),
				Index: wait.Index, Generation: wait.Generation, Tokens: r.tokens[from:to], Spans: spans[from:to]})
		}
	}
	var checkedAt time.Duration
	if r.shared {
		s.cluster.ReadShared(ctx, r.parts, &r.records)
	} else {
		checkedAt = s.cluster.ReadParts(ctx, level, r.parts, &r.records)
	}
	if err := s.access.CheckView(r.caller.Rules, checkedAt); err != nil {
		return err
	}
	if r.records.Cut {
		return errCut
	}
	failed := 0
	for i := range r.parts {
		if p := &r.parts[i]; p.Err != nil {
			failed++
			for _, at := range r.order[r.bounds[p.Shard]:r.bounds[p.Shard+1]] {
				r.states[at] = unreachable
			}
		}
	}
	if failed > 0 && failed == len(r.parts) {
		return r.parts[0].Err
	}
	return r.dropRestricted(&s.cluster.Directory().Flags, s.records, purpose)
}

// fetchFurther fetches b, a follow-up read for some ids of r. If that fails, it marks b's ids as unreachable,
// because restrictions were not applied to their records. It returns the error instead if b has all ids of r,
// or has reached the limit of its records.
func (r *read) fetchFurther(ctx context.Context, s *Service, b *read, req *api.Request) error {
	b.inheritFrom(r)
	if err := s.computeTokens(b); err != nil {
		return err
	}
	err := s.readShards(ctx, b, req.Level, req.Purpose)
	if err == nil {
		return nil
	}
	if b.records.Cut || len(b.ids) == len(r.ids) {
		return err
	}
	for j := range b.states {
		b.states[j] = unreachable
	}
	return nil
}

// markPresent drops the records that the caller may not see, and marks the ids with remaining records as
// present.
func (r *read) markPresent() {
	r.found = 0
	for i := range r.ids {
		if r.states[i] == unreachable {
			continue
		}
		if r.dropHidden(i) > 0 {
			r.states[i] = present
			r.found++
		}
	}
}

// markSubject finishes a read of one subject: it drops the records that the caller may not see, and marks the
// subject as present if it exists. That depends not on its fields but on its own record, which the read fetches
// after them.
func (s *Service) markSubject(ctx context.Context, r *read, req *api.Request) error {
	r.found = 0
	if r.states[0] == unreachable {
		return nil
	}
	r.asked = append(r.asked[:0], 0)
	if err := s.completeSubjects(ctx, r, r, req); err != nil {
		return err
	}
	r.dropHidden(0)
	subject, there := r.subject(0, r.columns-1)
	r.domain = subject.Domain
	switch {
	case r.states[0] == unreachable: // no leader has confirmed that it is missing
	case len(r.secondary.at) > 0:
		r.markSecondaries()
	case there:
		r.states[0] = present
		r.found = 1
	case s.missingState(r, 0) == unreachable:
		return store.ErrMayBeLost
	}
	return nil
}

// fetchWithoutFields reads the subject records of the ids that have none of the requested fields. Such an id may be
// a secondary pseudonym, or a subject that must appear as {} instead of missing. It reads the fields again too.
// Otherwise a subject created between the two reads would appear as {}, which it never was.
func (s *Service) fetchWithoutFields(ctx context.Context, r *read, req *api.Request) error {
	b := r.second
	b.ids = emptyIDs(b.ids, len(r.ids)-r.found)
	b.asked = b.asked[:0]
	for i, id := range r.ids {
		if r.states[i] == absent {
			b.ids = append(b.ids, id)
			b.asked = append(b.asked, uint16(i))
		}
	}
	if len(b.ids) == 0 {
		return nil
	}
	if err := r.fetchFurther(ctx, s, b, req); err != nil {
		return err
	}
	if err := s.completeSubjects(ctx, r, b, req); err != nil {
		return err
	}
	for j, i := range b.asked {
		if b.states[j] == unreachable {
			r.states[i] = unreachable
			continue
		}
		subject, there := b.subject(j, b.columns-1)
		if !there {
			r.states[i] = s.missingState(b, j)
		} else if !subject.Secondary {
			r.states[i] = late
			if b.dropHidden(j) == 0 {
				r.states[i] = bare
			}
			r.found++
		}
	}
	r.markSecondaries()
	return nil
}

// completeSubjects follows the secondary pseudonyms among the subject records that b has fetched for r, and confirms who is
// missing.
func (s *Service) completeSubjects(ctx context.Context, r, b *read, req *api.Request) error {
	if err := s.readSecondaryTargets(ctx, r, b, req); err != nil {
		return err
	}
	return s.confirmMissing(ctx, r, b, req)
}

// readSecondaryTargets lists in r.secondary the secondary pseudonyms among the subject records of b, and reads the subjects
// to which they point.
func (s *Service) readSecondaryTargets(ctx context.Context, r, b *read, req *api.Request) error {
	r.secondary.begin()
	for j, i := range b.asked {
		if b.states[j] == unreachable {
			continue
		}
		if subject, there := b.subject(j, b.columns-1); there && subject.Secondary {
			r.secondary.add(int(i), b.token(j, b.columns-1), subject.Sealed)
		}
	}
	targets := r.secondaryTargets
	targets.ids = emptyIDs(targets.ids, len(r.secondary.at))[:len(r.secondary.at)]
	if len(targets.ids) == 0 {
		return nil
	}
	var err error
	securemem.Do(func() {
		for j := range targets.ids {
			targets.ids[j], _, err = s.records.OpenPseudonym(*r.secondary.tokens[j], r.secondary.encrypted[j])
			if err != nil {
				return
			}
		}
	})
	if err != nil {
		return err
	}
	return r.fetchFurther(ctx, s, targets, req)
}

// markSecondaries sets the states of the secondary pseudonyms by the records of their targets.
func (r *read) markSecondaries() {
	targets := r.secondaryTargets
	for j, i := range r.secondary.at {
		r.states[i] = targets.targetState(j)
		if r.states[i] == viaSecondary || r.states[i] == bare {
			r.found++
		} else {
			clear(targets.ids[j][:]) // not shown, so it must not count as a canary
		}
	}
}

// auditRead audits a read, with the people that its reply will show. Call it before decrypting a value.
func (s *Service) auditRead(ctx context.Context, r *read, asked int) error {
	r.entry.Asked = asked
	r.entry.Found = r.found
	r.entry.Missing = len(r.ids) - r.found
	var secondaryTargets []cloakroom.Pseudonym
	if len(r.secondary.at) > 0 {
		secondaryTargets = r.secondaryTargets.ids
	}
	if r.found == len(r.ids) {
		return s.gate.Record(ctx, &r.entry, r.ids, secondaryTargets)
	}
	r.shown = emptyIDs(r.shown, len(r.ids))
	for i, id := range r.ids {
		if r.states[i] != absent && r.states[i] != unreachable {
			r.shown = append(r.shown, id)
		}
	}
	return s.gate.Record(ctx, &r.entry, r.shown, secondaryTargets)
}

// missingState returns the state of id i, for which r found nothing visible: absent, or unreachable if its shard may
// have lost it. A tombstone that the caller may see rules out a loss. The last record that r has fetched for each id
// must be its subject record.
func (s *Service) missingState(r *read, i int) idState {
	if !s.store.MayHaveLost(r.slots[i]) || r.erased(i) {
		return absent
	}
	return unreachable
}

// dropRestricted drops all fetched records of the people who must not be served for a purpose.
// From here on they are treated like people who do not exist. It computes a token only for an id
// whose slot has flags.
func (r *read) dropRestricted(list *directory.Flags, records *record.Codec, purpose []byte) error {
	if r.scope.hidden {
		return nil
	}
	nobodyRestricted := list.Count(directory.Restriction) == 0 &&
		list.Count(directory.Objection) == 0 &&
		list.Count(directory.ScheduledErasure) == 0
	if nobodyRestricted {
		return nil
	}
	for i, slot := range r.slots {
		if len(list.In(slot)) == 0 {
			continue
		}
		if err := records.Tokens(cloakroom.SubjectField, r.ids[i:i+1], r.column); err != nil {
			return err
		}
		if flags.Restricts(list.Of(slot, r.column[0]), purpose) {
			clear(r.records.Spans[int(r.at[i])*r.columns:][:r.columns])
		}
	}
	return nil
}

package takeback

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/problem"
	"cloakroom/node/audit"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/subjects/internal/access"
	"cloakroom/node/internal/subjects/internal/expiry"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/subjects/internal/write"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// move is the state of one call of [Mover.Run].
type move struct {
	Mover
	entry audit.Entry
	delay time.Duration
	plan  Plan
	found Findings
}

// Run takes the sources of a person back, whose own erasure must have been cancelled. The successors are erased after delay.
// entry names the caller.
func (m Mover) Run(ctx context.Context, entry audit.Entry, id cloakroom.Pseudonym, delay time.Duration) (err error) {
	mv := &move{Mover: m, entry: entry, delay: delay}
	for range store.MaxRetries {
		if mv.plan, err = m.Plan(ctx, id); err != nil {
			return err
		}
		if err := m.Err(&mv.plan); err != nil {
			return err
		}
		if m.Store.AwaitsErasure(mv.plan.ID) {
			return cloakroom.ErrErased
		}
		// A login between two steps changes a person, or creates a further successor. The next plan has that.
		if err = mv.attempt(ctx); !errors.Is(err, cloakroom.ErrConflict) && !errors.Is(err, cloakroom.ErrVersion) && !store.Retryable(err) {
			break
		}
	}
	return err
}

// attempt moves the sources last, because the person then has nothing left to take back.
func (m *move) attempt(ctx context.Context) error {
	p := &m.plan
	m.found = m.Consult(&p.Person, Others{Successors: p.Successors})
	for i := range p.Successors {
		if err := m.schedule(ctx, &p.Successors[i]); err != nil {
			return err
		}
	}
	// Scheduling has waited for the directory, so this node's ledger is complete now. A hidden successor gets no further receipt.
	m.found = m.Consult(&p.Person, Others{Successors: p.Successors})
	if err := m.repeatErasures(ctx); err != nil {
		return err
	}
	for i := range p.Successors {
		for _, f := range m.Access.Rules().Unique {
			if err := m.moveValue(ctx, &p.Successors[i], f); err != nil {
				return err
			}
		}
	}
	for i := range p.Successors {
		if err := m.release(ctx, &p.Successors[i], nil, nil); err != nil {
			return err
		}
	}
	for _, source := range p.Sources {
		if err := m.audited(audittrail.ActionTakeBack, p.ID, nil, func() error { return m.Tie(ctx, p.ID, source.Handle, source.Issuer) }); err != nil {
			return err
		}
	}
	return m.Flags.ForgetTakeover(ctx, &p.Person, p.Successors)
}

// schedule hides a successor. The person gets the successor's restrictions and objections, because the two are one customer.
func (m *move) schedule(ctx context.Context, s *flags.Person) error {
	erasure := m.Flags.NewErasure(s, m.delay)
	erasure.First = directory.ID(m.plan.Token)
	list := append([]directory.Flag{erasure}, m.found.Carry[s.Token]...)
	return m.audited("schedule-erase", s.ID, nil, func() error { return m.Flags.Apply(ctx, s, directory.SetFlags{Place: list}) })
}

// moveValue gives the person a successor's unique value, unless they have another, or it is outdated. The successor loses it
// afterwards, so that an interruption cannot lose the value.
func (m *move) moveValue(ctx context.Context, s *flags.Person, f *access.Field) error {
	_, theirs, err := m.ReadValue(ctx, s, f)
	if err != nil || theirs.Encrypted == nil {
		return err
	}
	if outdated, err := m.Outdated(ctx, &m.found, s, &theirs); err != nil || outdated {
		return err
	}
	to, own, err := m.ReadValue(ctx, &m.plan.Person, f)
	if err != nil {
		return err
	}
	if !to.Lives {
		return store.ErrChanged
	}
	lacks := own.Encrypted == nil
	if same, err := m.copyValue(ctx, &own, &theirs); err != nil || !same {
		return err
	}
	if lacks {
		rules := m.Access.Rules()
		c := command.Command{Kind: command.Put, Flags: command.HasExpected | command.LaterExpiry, Expected: to.Version, Subject: m.plan.Token,
			Domain: own.Header.Domain, Expiry: own.Header.Expiry, SchemaEpoch: rules.View.Schema.Epoch, Fields: []command.Field{{Token: own.Token, Record: own.Encrypted}}}
		_, _ = rand.Read(c.Version[:]) // never fails
		expiry.NoteDue(&c, f.ExpiryOf(&own.Header), m.Now())
		moved := write.Restored{Position: store.Position{Shard: rules.View.ShardOf(m.plan.Slot), Token: m.plan.Token}, Values: []store.Value{own}, Command: c, From: s.Token}
		err = m.audited(audittrail.ActionTakeBack, m.plan.ID, f, func() error {
			errs, err := m.Restore(ctx, rules, []*write.Restored{&moved})
			if err != nil {
				return err
			}
			return errs[0]
		})
	}
	if err != nil {
		return err
	}
	return m.release(ctx, s, f, &theirs.Token)
}

// ReadValue returns a person's state and their value of a field. Encrypted is nil if they have none.
func (m Mover) ReadValue(ctx context.Context, p *flags.Person, f *access.Field) (now store.PersonState, v store.Value, err error) {
	if v.Token, err = m.Records.Token(f.Number, p.ID); err != nil {
		return now, v, err
	}
	v.Field = f
	now, err = m.Store.StateOf(ctx, store.Linearizable, &store.SourcePath{Reference: record.Reference{ID: p.ID}, Slot: p.Slot}, f.Number)
	if now.Lives {
		if header, lives := f.LiveHeader(now.Records.At(1), now.Records.Time); lives {
			v.Header, v.Encrypted = header, slices.Clone(now.Records.At(1))
		}
	}
	return now, v, err
}

// SameValue compares two values of one field. Sealed and slow values are equal only if one is a copy of the other.
func (m Mover) SameValue(ctx context.Context, a, b *store.Value) (same bool, err error) {
	scratch, err := m.Searcher.Memory.Pool().Get(ctx, len(a.Encrypted)+len(b.Encrypted))
	if err != nil {
		return false, err
	}
	defer scratch.Release()
	securemem.Do(func() {
		var first, second []byte
		if first, _, err = m.Records.Open(scratch.Bytes()[:0], a.Token, a.Field.Number, a.Encrypted); err == nil {
			second, _, err = m.Records.Open(scratch.Bytes()[len(a.Encrypted):][:0], b.Token, b.Field.Number, b.Encrypted)
		}
		same = subtle.ConstantTimeCompare(first, second) == 1
	})
	return same, err
}

// copyValue encrypts the value of from for to, with its dates, if to has none. It reports whether both then have the same value.
func (m *move) copyValue(ctx context.Context, to, from *store.Value) (same bool, err error) {
	if to.Encrypted != nil {
		return m.SameValue(ctx, to, from)
	}
	scratch, err := m.Searcher.Memory.Pool().Get(ctx, len(from.Encrypted))
	if err != nil {
		return false, err
	}
	defer scratch.Release()
	encrypted := make([]byte, 0, 2*len(from.Encrypted))
	to.Header = from.Header
	to.Header.Domain = m.plan.Record.Domain
	securemem.Do(func() {
		var value []byte
		if value, _, err = m.Records.Open(scratch.Bytes()[:0], from.Token, from.Field.Number, from.Encrypted); err == nil {
			to.Encrypted, err = m.Records.SealAs(encrypted, to.Token, to.Field.Number, to.Header, value)
		}
	})
	return err == nil, err
}

// release takes a unique value from a successor, or all sources if f is nil.
func (m *move) release(ctx context.Context, s *flags.Person, f *access.Field, token *cloakroom.RecordToken) error {
	now, err := m.Store.Find(ctx, m.Access.Rules(), nil, s.ID)
	if err != nil {
		return err
	}
	action := "source-takeover"
	if f != nil {
		action = "unique-takeover"
	}
	return m.audited(action, s.ID, f, func() error { return m.Store.Release(ctx, s.ID, now.Record.Version, token) })
}

// audited records the intent of a change, makes it, and records its outcome. f may be nil.
func (m *move) audited(action string, id cloakroom.Pseudonym, f *access.Field, change func() error) error {
	e := m.entry
	e.Action = action
	e.Outcome = "intent"
	e.Asked = 1
	if f != nil {
		e.Fields = []string{f.Name}
	}
	if err := m.Gate.Trail.Write(context.Background(), &e, []cloakroom.Pseudonym{id}); err != nil {
		return err
	}
	err := change()
	e.Outcome = problem.Outcome(err)
	auditErr := m.Gate.Trail.Write(context.Background(), &e, []cloakroom.Pseudonym{id}) // a failure is recorded too
	if err != nil {
		return err
	}
	return auditErr
}

package store

import (
	"context"
	"iter"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/record"
)

const (
	// BatchSize is how many subjects of one shard a background task reads or changes at a time.
	BatchSize = 256
	// BatchTimeout limits the read and the proposal of one batch, so that a shard without a majority does
	// not block the work on the others.
	BatchTimeout = 5 * time.Second
)

// Batch holds all records of some subjects of one shard. The values stay encrypted.
type Batch struct {
	Rules   *access.Rules
	Tokens  []cloakroom.RecordToken // for each subject: its own record token, then one for each declared field
	slots   []cloakroom.Slot        // the slot of each subject
	Records command.Records
	store   *Store
}

// Read fills the batch with the given subjects. A subject's record is read no later than its fields, so a
// command that expects its version is refused if a field has changed since.
func (k *Batch) Read(ctx context.Context, s *Store, shard cloakroom.ShardID, consistency cloakroom.Consistency, subjects []cloakroom.RecordToken) (err error) {
	ids := make([]cloakroom.Pseudonym, len(subjects))
	column := make([]cloakroom.RecordToken, len(subjects))
	defer clear(ids)
	k.store = s
	k.Tokens = slices.Grow(k.Tokens[:0], k.Row(len(subjects)))[:k.Row(len(subjects))]
	for i, token := range subjects {
		k.Tokens[k.Row(i)] = token
		if ids[i], err = s.Records.IDOf(cloakroom.SubjectField, token); err != nil {
			return err
		}
	}
	k.slots = slices.Grow(k.slots[:0], len(ids))[:len(ids)]
	s.Records.Slots(ids, k.slots)
	for c, number := range k.Rules.Declared {
		if err := s.Records.Tokens(number, ids, column); err != nil {
			return err
		}
		for i, token := range column {
			k.Tokens[k.Row(i)+1+c] = token
		}
	}
	k.Records.Reset()
	return s.Cluster.Read(ctx, shard, consistency, cloakroom.Index{}, k.Tokens, &k.Records)
}

// Row returns the position of subject i among tokens and records.
func (k *Batch) Row(i int) int { return i * (1 + len(k.Rules.Declared)) }

// Now returns the shard's time at the read, in Unix seconds.
func (k *Batch) Now() uint32 { return uint32(k.Records.Time / 1000) }

// Subject returns the record of subject i. It returns false if that is missing, erased or a secondary pseudonym.
func (k *Batch) Subject(i int) (command.SubjectRecord, bool) {
	head, err := command.DecodeSubject(k.Records.At(k.Row(i)))
	return head, err == nil && !head.Erased && !head.Secondary
}

// Held reports whether subject i is under a legal hold. It also checks the directory, because a call that
// failed halfway may have left the hold only there.
func (k *Batch) Held(i int, head *command.SubjectRecord) bool {
	return head.Held || k.store.HoldOf(k.Rules.View, k.slots[i], k.Tokens[k.Row(i)]) != nil
}

// Value is one value in a Batch.
type Value struct {
	Field     *access.Field
	Token     cloakroom.RecordToken
	Encrypted []byte
	Header    record.Header
	end       uint32 // when the value expires, in Unix seconds; 0: never
}

func (v *Value) EndedBy(at uint32) bool { return v.end != 0 && v.end <= at }

// Values yields the stored values of subject i, expired or not.
func (k *Batch) Values(i int) iter.Seq[Value] {
	return func(yield func(Value) bool) {
		for c, number := range k.Rules.Declared {
			at := k.Row(i) + 1 + c
			encrypted := k.Records.At(at)
			if encrypted == nil {
				continue
			}
			v := Value{Field: k.Rules.ByNumber[number], Token: k.Tokens[at], Encrypted: encrypted}
			if header, err := record.ParseHeader(encrypted); err == nil {
				v.Header, v.end = header, v.Field.ExpiryOf(&header)
			}
			if !yield(v) {
				return
			}
		}
	}
}

// Command returns a command for subject i that applies only while the subject has head's version.
func (k *Batch) Command(kind command.Kind, i int, head *command.SubjectRecord) command.Command {
	return command.Command{Kind: kind, Flags: command.HasExpected, Expected: head.Version,
		Subject: k.Tokens[k.Row(i)], SchemaEpoch: k.Rules.View.Schema.Epoch}
}

// EarlyExpiry returns when the last value of subject i expired, if a shortened retention has ended all its
// values before the subject's own expiry. Otherwise it returns 0.
func (k *Batch) EarlyExpiry(i int, head *command.SubjectRecord) (last uint32) {
	for v := range k.Values(i) {
		if !v.EndedBy(k.Now()) {
			return 0
		}
		last = max(last, v.end)
	}
	if dates.Passed(head.Expiry, k.Records.Time) || !k.Rules.HasCuts(k.Now()) {
		return 0
	}
	return last
}

// ExpiriesAround returns the last past and the first future expiry of subject i and its
// values, 0 where there is none.
func (k *Batch) ExpiriesAround(i int, head *command.SubjectRecord) (last, next uint32) {
	note := func(end uint32) {
		if end <= k.Now() {
			last = max(last, end)
		} else if next == 0 || end < next {
			next = end
		}
	}
	note(head.Expiry)
	for v := range k.Values(i) {
		note(v.end)
	}
	return last, next
}

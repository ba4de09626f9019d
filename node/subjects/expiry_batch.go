package subjects

import (
	"context"
	"iter"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/record"
)

// recordBatch holds all records of some subjects of one shard. The values stay encrypted.
type recordBatch struct {
	rules   *rules
	tokens  []cloakroom.Token // for each subject: its subject token, then one for each declared field
	slots   []cloakroom.Slot  // by subject
	records command.Records
}

// read fills the batch with the given subjects. A subject's record is read no later than its fields, so a
// command that expects its version is refused if a field has changed since.
func (k *recordBatch) read(ctx context.Context, s *Service, shard cloakroom.ShardID, level cloakroom.Level, subjects []cloakroom.Token) (err error) {
	ids, column := make([]cloakroom.Pseudonym, len(subjects)), make([]cloakroom.Token, len(subjects))
	k.tokens = grow(k.tokens, k.row(len(subjects)))
	for i, token := range subjects {
		k.tokens[k.row(i)] = token
		if ids[i], err = s.records.IDOf(cloakroom.SubjectField, token); err != nil {
			return err
		}
	}
	k.slots = grow(k.slots, len(ids))
	s.records.Slots(ids, k.slots)
	for c, number := range k.rules.declared {
		if err := s.records.Tokens(number, ids, column); err != nil {
			return err
		}
		for i, token := range column {
			k.tokens[k.row(i)+1+c] = token
		}
	}
	k.records.Reset()
	return s.cluster.Read(ctx, shard, level, cloakroom.Index{}, k.tokens, &k.records)
}

// row returns the position of subject i among tokens and records.
func (k *recordBatch) row(i int) int { return i * (1 + len(k.rules.declared)) }

// now returns the shard's time at the read, in Unix seconds.
func (k *recordBatch) now() uint32 { return uint32(k.records.Time / 1000) }

// subject returns the record of subject i. It returns false if that is missing, erased or an alias.
func (k *recordBatch) subject(i int) (command.SubjectRecord, bool) {
	head, err := command.DecodeSubject(k.records.At(k.row(i)))
	return head, err == nil && !head.Erased && !head.Alias
}

// held reports whether subject i is under a legal hold. It also checks the directory, because a call that
// failed halfway may have left the hold only there.
func (k *recordBatch) held(i int, head *command.SubjectRecord) bool {
	return head.Held || k.rules.view.Flags.Has(k.slots[i], k.tokens[k.row(i)], directory.LegalHold)
}

// storedValue is one value in a recordBatch.
type storedValue struct {
	field  *field
	token  cloakroom.Token
	header record.Header
	end    uint32 // 0: never
}

func (v *storedValue) endedBy(at uint32) bool { return v.end != 0 && v.end <= at }

// values yields the stored values of subject i, expired or not.
func (k *recordBatch) values(i int) iter.Seq[storedValue] {
	return func(yield func(storedValue) bool) {
		for c, number := range k.rules.declared {
			at := k.row(i) + 1 + c
			sealed := k.records.At(at)
			if sealed == nil {
				continue
			}
			v := storedValue{field: k.rules.fields[number], token: k.tokens[at]}
			if header, err := record.ParseHeader(sealed); err == nil {
				v.header, v.end = header, v.field.end(&header)
			}
			if !yield(v) {
				return
			}
		}
	}
}

// command returns a command for subject i that applies only while the subject has head's version.
func (k *recordBatch) command(kind command.Kind, i int, head *command.SubjectRecord) command.Command {
	return command.Command{Kind: kind, Flags: command.HasExpected, Expected: head.Version,
		Subject: k.tokens[k.row(i)], SchemaEpoch: k.rules.view.Schema.Epoch}
}

// earlyExpiry returns when the last value of subject i expired, if a shortened retention has ended all its
// values before the subject's own expiry. Otherwise it returns 0.
func (k *recordBatch) earlyExpiry(i int, head *command.SubjectRecord) (last uint32) {
	for v := range k.values(i) {
		if !v.endedBy(k.now()) {
			return 0
		}
		last = max(last, v.end)
	}
	if expired(head.Expiry, k.records.Time) || !k.rules.hasCuts(k.now()) {
		return 0
	}
	return last
}

// hasCuts reports whether a shortened retention applies to stored values by the given time.
func (r *rules) hasCuts(by uint32) bool {
	return slices.ContainsFunc(r.declared, func(n cloakroom.FieldNumber) bool {
		cuts := r.fields[n].Cuts
		return len(cuts) > 0 && cuts[0].From <= by
	})
}

package schema

import (
	"context"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem"
)

// A field with stored values becomes unique in three steps. First the node counts the duplicates. Then it sets
// the schema with the field marked as unchecked, which stops new duplicates. Then it counts again, and clears
// either the mark or the uniqueness. If the node dies before that, the next schema change does the count.

// refuseDuplicates marks the fields that a change makes unique as unchecked, and returns faults for those that have duplicates.
// It also checks the already unique fields whose Compare setting changes, and returns their field numbers.
func (s *Manager) refuseDuplicates(ctx context.Context, c *access.Caller, change *directory.SetSchema) (compared []cloakroom.FieldNumber, _ error) {
	s.Access.AwaitEpoch(ctx, change.ExpectedEpoch)
	rules := s.Access.Rules()
	if change.ExpectedEpoch != rules.View.Schema.Epoch {
		return nil, errOtherEpoch
	}
	var faults cloakroom.Faults
	for i := range change.Fields {
		f := &change.Fields[i]
		old := rules.Field([]byte(f.Name))
		if int(f.Number) < len(rules.ByNumber) && f.Number != 0 {
			old = rules.ByNumber[f.Number]
		}
		stored := f.Unique && !f.Retired && old != nil
		f.Unchecked = stored && (!old.Unique || old.Unchecked || old.Retired)
		if !f.Unchecked && (!stored || f.Compare == old.Compare) {
			continue
		}
		next, reason := *old, reasonDuplicates
		next.Compare = f.Compare
		if !f.Unchecked {
			compared = append(compared, old.Number)
		}
		if !f.Unchecked && f.Compare != "" {
			reason = "cannot get compare: canonical, because it would have duplicates (%s): 'cloakroom duplicates --canonical' lists them"
		}
		if f.Unchecked && f.Compare != "" {
			reason += ": make the values differ. To list those that differ only in spelling, give the field compare: none, " +
				"and then run 'cloakroom duplicates --canonical'"
		}
		if count, err := s.duplicates(ctx, c, &next); err != nil {
			return nil, err
		} else if count != "" {
			faults = append(faults, cloakroom.Fault{Item: i, Field: old.Name, Reason: fmt.Sprintf(reason, count)})
		}
	}
	if len(faults) > 0 {
		return nil, faults
	}
	return compared, nil
}

const reasonDuplicates = "cannot be unique, because it has duplicates (%s)"

// reportDuplicates counts duplicates again in the fields whose Compare setting has changed. Until every shard knew of the change,
// two writers could reserve equal values in different forms. The fields stay unique, as after a restore.
func (s *Manager) reportDuplicates(ctx context.Context, c *access.Caller, fields []cloakroom.FieldNumber) error {
	var faults cloakroom.Faults
	for _, number := range fields {
		f := s.Access.Rules().ByNumber[number]
		if count, err := s.duplicates(ctx, c, f); err != nil {
			return cloakroom.Because(cloakroom.ErrOutcomeUnknown, "the schema is in force, but a unique field is not checked for duplicates: run 'cloakroom duplicates'")
		} else if count != "" {
			reason := "got duplicates during the change (" + count + "), which is in force: 'cloakroom duplicates' lists them"
			faults = append(faults, cloakroom.Fault{Item: -1, Field: f.Name, Reason: reason})
		}
	}
	if len(faults) > 0 {
		return faults
	}
	return nil
}

func isUnique(f directory.Field) bool    { return f.Unique }
func isUnchecked(f directory.Field) bool { return f.Unchecked }

// confirmUnique counts the duplicates of the unchecked fields again. It clears their Unchecked flag, and also Unique if there are
// duplicates. Call it after every shard knows the schema.
func (s *Manager) confirmUnique(ctx context.Context, c *access.Caller) error {
	rules := s.Access.Rules()
	change := &directory.SetSchema{ExpectedEpoch: rules.View.Schema.Epoch, Fields: slices.Clone(rules.View.Schema.Fields)}
	var faults cloakroom.Faults
	for i := range change.Fields {
		f := &change.Fields[i]
		if !f.Unchecked {
			continue
		}
		count, err := s.duplicates(ctx, c, rules.ByNumber[f.Number])
		if err != nil {
			return cloakroom.Because(cloakroom.ErrOutcomeUnknown, "the schema is in force, but a unique field is not checked for duplicates: send the schema again")
		}
		f.Unchecked, f.Unique = false, count == ""
		if count != "" {
			faults = append(faults, cloakroom.Fault{Item: -1, Field: f.Name, Reason: fmt.Sprintf(reasonDuplicates, count) + "; the rest of the change is in force"})
		}
	}
	if err := s.applySchema(ctx, change); err != nil || len(faults) == 0 {
		return err
	}
	return faults
}

// duplicates describes for c how many unexpired values of a field are not unique, or returns "".
func (s *Manager) duplicates(ctx context.Context, c *access.Caller, f *access.Field) (string, error) {
	sharers, err := s.Sharers(ctx, f)
	if err != nil || len(sharers) == 0 {
		return "", err
	}
	if !mayCount(&c.Grant, f) {
		return "their number takes a grant that may search the field, or may not write it", nil
	}
	return fmt.Sprintf("shared values: %d, people who have them: %d", len(sharers), countPeople(sharers)), nil
}

// mayCount reports whether a grant may learn the number of duplicates in a field. A writer could store a guess, and see
// in that number how many people have the value.
func mayCount(g *policy.Grant, f *access.Field) bool {
	if !g.Fields.Has(f.Number) {
		return true
	}
	searches := g.Actions.Has(actions.Search) && g.Form == policy.Plain
	writes := g.Actions.Has(actions.Deposit) || g.Actions.Has(actions.Update)
	return searches || !writes
}

// eachHash passes the hash of each living value of a field to visit, with the record token of its subject.
func (s *Manager) eachHash(ctx context.Context, f *access.Field, query *search.Query, visit func(cloakroom.RecordToken, uint64)) error {
	defer s.progress.Store(nil)
	for _, shard := range s.Cluster.Directory().Shards {
		if err := s.eachHashIn(ctx, shard.ID, f, query, visit); err != nil {
			return err
		}
	}
	return nil
}

func (s *Manager) eachHashIn(ctx context.Context, shard cloakroom.ShardID, f *access.Field, query *search.Query, visit func(cloakroom.RecordToken, uint64)) error {
	k := store.Batch{Rules: &access.Rules{Declared: []cloakroom.FieldNumber{f.Number}}}
	type valueHash struct {
		row  int
		hash uint64
	}
	var hashed []valueHash
	for after := (cloakroom.RecordToken{}); ; {
		step, cancel := context.WithTimeout(ctx, store.BatchTimeout)
		tokens, err := s.Cluster.ListLiving(step, shard, after)
		if err == nil && len(tokens) > 0 {
			err = k.Read(step, s.Store, shard, cloakroom.Linearizable, tokens)
		}
		cancel()
		if err != nil || len(tokens) == 0 {
			return err
		}
		after, hashed = tokens[len(tokens)-1], slices.Grow(hashed[:0], len(tokens))
		s.noteProgress(f, shard, after)
		securemem.Do(func() {
			for i := 0; i < len(tokens) && err == nil; i++ {
				var value []byte
				at := k.Row(i) + 1
				if _, lives := f.LiveHeader(k.Records.At(at), k.Records.Time); !lives {
					continue
				} else if value, err = query.Open(&k.Tokens[at], k.Records.At(at)); err == nil {
					hashed = append(hashed, valueHash{i, query.Hash(value)})
				}
			}
		})
		if err != nil {
			return err
		}
		for _, h := range hashed { // outside Do, which tracks every allocation
			visit(tokens[h.row], h.hash)
		}
	}
}

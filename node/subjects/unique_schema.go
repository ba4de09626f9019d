package subjects

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/search"
	"cloakroom/securemem"
)

// A field with stored values becomes unique in three steps. First the node counts the duplicates. Then it sets
// the schema with the field marked as unchecked, which stops new duplicates. Then it counts again, and clears
// either the mark or the uniqueness. If the node dies before that, the next schema change does the count.

// countTimeout limits a schema change with unique fields. It replaces the request's shorter timeout.
const countTimeout = 5 * time.Minute

// refuseDuplicates marks the fields that a change makes unique as unchecked, and returns
// faults for those that have duplicates.
func (s *Service) refuseDuplicates(ctx context.Context, change *directory.SetSchema) error {
	if r := s.currentRules(); change.ExpectedEpoch == r.view.Schema.Epoch+1 {
		s.awaitSchema(ctx, r) // the caller may have read that epoch from another node
	}
	rules := s.currentRules()
	if change.ExpectedEpoch != rules.view.Schema.Epoch {
		return errOtherEpoch
	}
	var faults cloakroom.Faults
	for i := range change.Fields {
		f := &change.Fields[i]
		old := rules.field([]byte(f.Name))
		if int(f.Number) < len(rules.fields) && f.Number != 0 {
			old = rules.fields[f.Number]
		}
		if f.Unchecked = f.Unique && !f.Retired && old != nil && (!old.Unique || old.Unchecked || old.Retired); !f.Unchecked {
			continue
		}
		if reason, err := s.duplicates(ctx, rules, old); err != nil {
			return err
		} else if reason != "" {
			faults = append(faults, cloakroom.Fault{Item: i, Field: old.Name, Reason: reason})
		}
	}
	if len(faults) > 0 {
		return faults
	}
	return nil
}

func isUnique(f directory.Field) bool    { return f.Unique }
func isUnchecked(f directory.Field) bool { return f.Unchecked }

// confirmUnique counts the duplicates of the unchecked fields again. It clears their mark, and their uniqueness
// if there are duplicates. Call it after every shard knows the schema.
func (s *Service) confirmUnique(ctx context.Context) error {
	rules := s.currentRules()
	change := &directory.SetSchema{ExpectedEpoch: rules.view.Schema.Epoch, Fields: slices.Clone(rules.view.Schema.Fields)}
	var faults cloakroom.Faults
	for i := range change.Fields {
		f := &change.Fields[i]
		if !f.Unchecked {
			continue
		}
		reason, err := s.duplicates(ctx, rules, rules.fields[f.Number])
		if err != nil {
			return cloakroom.Because(cloakroom.ErrOutcomeUnknown, "the schema is in force, but a unique field is not checked for duplicates: send the schema again")
		}
		if f.Unchecked, f.Unique = false, reason == ""; reason != "" {
			faults = append(faults, cloakroom.Fault{Item: -1, Field: f.Name, Reason: reason + "; the rest of the change is in force"})
		}
	}
	if err := s.applySchema(ctx, change); err != nil || len(faults) == 0 {
		return err
	}
	return faults
}

// duplicates describes how many unexpired values of a field are not unique, or returns "".
func (s *Service) duplicates(ctx context.Context, rules *rules, f *field) (string, error) {
	query, err := s.index.NewQuery(ctx, s.pool.More, f.searched(false), 0)
	if err != nil {
		return "", err
	}
	defer query.Close()
	var hashes []uint64
	for _, shard := range rules.view.Shards {
		if hashes, err = s.appendHashes(ctx, hashes, shard.ID, f, query); err != nil {
			return "", err
		}
	}
	slices.Sort(hashes)
	values, people := 0, 0
	for i := 1; i < len(hashes); i++ {
		if hashes[i] == hashes[i-1] {
			if people++; i == 1 || hashes[i] != hashes[i-2] {
				values, people = values+1, people+1
			}
		}
	}
	if values == 0 {
		return "", nil
	}
	return fmt.Sprintf("cannot be unique, because it has duplicates (shared values: %d, people who have them: %d)", values, people), nil
}

// appendHashes appends the hashes of a field's living values in one shard.
func (s *Service) appendHashes(ctx context.Context, hashes []uint64, shard cloakroom.ShardID, f *field, query *search.Query) ([]uint64, error) {
	k := recordBatch{rules: &rules{declared: []cloakroom.FieldNumber{f.Number}}}
	for after := (cloakroom.Token{}); ; {
		step, cancel := context.WithTimeout(ctx, sweepTimeout)
		tokens, err := s.cluster.ListLiving(step, shard, after)
		if err == nil && len(tokens) > 0 {
			err = k.read(step, s, shard, cloakroom.Linearizable, tokens)
		}
		if cancel(); err != nil || len(tokens) == 0 {
			return hashes, err
		}
		after, hashes = tokens[len(tokens)-1], slices.Grow(hashes, len(tokens))
		securemem.Do(func() {
			for i := 0; i < len(tokens) && err == nil; i++ {
				var value []byte
				at := k.row(i) + 1
				if _, lives := f.liveHeader(k.records.At(at), k.records.Time); !lives {
					continue
				} else if value, err = query.Open(&k.tokens[at], k.records.At(at)); err == nil {
					hashes = append(hashes, query.Hash(value))
				}
			}
		})
		if err != nil {
			return nil, err
		}
	}
}

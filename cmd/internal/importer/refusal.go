package importer

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

// handleRefusal finds the items that made the server refuse a whole body. It rejects them and sends
// the others. It returns the refusal if no item caused it.
func (s *sender) handleRefusal(ctx context.Context, b *batch, items []item, refusal error) error {
	var p *client.Problem
	if !errors.As(refusal, &p) {
		return refusal
	}
	tooLarge, inItem := errors.Is(p, cloakroom.ErrTooLarge), strings.HasPrefix(p.Detail, "subjects[")
	switch {
	case slices.ContainsFunc(p.Faults, func(f client.Fault) bool { return 0 <= f.Item && f.Item < len(items) }):
		left, err := s.refuseFaulty(b, items, p.Faults)
		if err != nil {
			return err
		}
		return s.send(ctx, b, left)
	case errors.Is(p, cloakroom.ErrDenied):
		return s.handleDenied(ctx, b, items, refusal)
	case errors.Is(p, client.ErrTooManySlow) && len(items) > 1: // a field has become slow since the schema was read
	case !tooLarge && !inItem:
		return refusal
	case len(items) == 1 && tooLarge:
		return s.refuse(&items[0], "", "larger than the server takes")
	case len(items) == 1:
		_, reason, _ := strings.Cut(p.Detail, "]: ")
		reason, _, _ = strings.Cut(reason, " at byte ")
		return s.refuse(&items[0], "", printable(reason))
	case !inItem:
		s.shrink(s.size)
	}
	// The server names only the first malformed item, so split the batch in half. Removing items one
	// by one would send a batch of bad rows once for each row.
	half := len(items) / 2
	if err := s.send(ctx, b, items[:half]); err != nil {
		return err
	}
	return s.send(ctx, b, items[half:])
}

// handleDenied splits a denied body by domain and fields, and sends each group alone. A grant decides
// by these two, so a group is allowed or denied as a whole.
func (s *sender) handleDenied(ctx context.Context, b *batch, items []item, refusal error) error {
	groups := map[grantScope][]item{}
	for _, it := range items {
		groups[it.scope] = append(groups[it.scope], it)
	}
	if len(groups) > 1 {
		for _, group := range groups {
			if err := s.send(ctx, b, group); err != nil {
				return err
			}
		}
		return nil
	}
	if len(items) == len(b.items) && items[0].scope.domain == 0 && s.imp.deposited.Load() == 0 && s.imp.skipped.Load() == 0 {
		s.imp.inFlight.Add(-int64(len(items)))
		return refusal // no row has succeeded, so the token may lack the right to deposit
	}
	for i := range items {
		if err := s.refuse(&items[i], "", "denied: the grant does not allow a deposit with these fields in this domain"); err != nil {
			return err
		}
	}
	return nil
}

// refuseFaulty rejects the items that do not fit the schema, or removes their bad values.
// It returns the items that are left to send.
func (s *sender) refuseFaulty(b *batch, items []item, faults []client.Fault) ([]item, error) {
	byItem := map[int][]client.Fault{}
	for _, f := range faults {
		byItem[f.Item] = append(byItem[f.Item], f)
	}
	left := make([]item, 0, len(items))
	for i, it := range items {
		own := byItem[i]
		if own == nil || s.imp.cfg.SkipBadValues && s.dropValues(b, &it, own) {
			left = append(left, it)
		} else if err := s.refuse(&it, s.imp.column(own[0].Field), printable(own[0].Reason)); err != nil {
			return nil, err
		}
	}
	return left, nil
}

// dropValues rewrites an item without its faulty fields. It reports whether that removes all faults
// and leaves at least one value.
func (s *sender) dropValues(b *batch, entry *item, faults []client.Fault) bool {
	var members, fields map[string]json.RawMessage
	if json.Unmarshal(b.body[entry.from:entry.to], &members) != nil || json.Unmarshal(members["fields"], &fields) != nil {
		return false
	}
	for _, f := range faults {
		if fields[f.Field] == nil || len(fields) == 1 {
			return false
		}
		delete(fields, f.Field)
		entry.leftOut = append(entry.leftOut, rows.Fault{Line: entry.line, Column: s.imp.column(f.Field), Reason: printable(f.Reason)})
	}
	members["fields"] = appendObject(nil, fields)
	if ttl := members["ttl"]; ttl != nil {
		members["ttl"] = ttlOf(ttl, func(field string) bool { return fields[field] != nil })
	}
	entry.from = len(b.body)
	b.body, b.edited = appendObject(b.body, members), true
	entry.to = len(b.body)
	return true
}

// refuseItem rejects an item that failed while its batch succeeded. The item's error names no field,
// so the column of a duplicate value is known only if the item has exactly one unique field.
func (s *sender) refuseItem(entry *item, problem error) error {
	if s.cannotKeep && errors.Is(problem, cloakroom.ErrVersion) {
		return s.refuse(entry, "", "the person is stored, and a node of 0.12.0 would delete their other fields: import this row with --update")
	}
	if !errors.Is(problem, cloakroom.ErrValueTaken) {
		return s.refuse(entry, "", printable(reasonOf(problem)))
	}
	var columns []string
	for i, f := range s.imp.cfg.Fields {
		if f.Unique && entry.scope.fields&(1<<i) != 0 {
			columns = append(columns, f.Column)
		}
	}
	if len(columns) == 1 {
		return s.refuse(entry, columns[0], "another person has this value")
	}
	return s.refuse(entry, "", "another person has this row's value of a unique field")
}

// refuse rejects one item. In a strict import it returns ErrStrict.
func (s *sender) refuse(entry *item, column, reason string) error {
	s.imp.inFlight.Add(-1)
	s.imp.reject(rows.Fault{Line: entry.line, Column: column, Reason: reason})
	if s.imp.cfg.Strict {
		return ErrStrict
	}
	return nil
}

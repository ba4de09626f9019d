package importer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/dates"
)

// update changes the stored person of one item. It rejects the item if the refusal is about that row alone.
func (s *sender) update(ctx context.Context, b *batch, entry *item, attempt int) error {
	change, ok := changeOf(b.body[entry.from:entry.to])
	if !ok {
		return s.refuse(entry, "ttl", "is not a positive duration with a unit, such as 24h, 30d or 1y")
	}
	_, err := s.imp.cfg.Update(ctx, entry.id, change)
	temporary := transient(err) && !errors.Is(err, cloakroom.ErrBudgetExceeded) || errors.As(err, new(*client.UnreachableError))
	switch p, refused := errors.AsType[*client.Problem](err); {
	case err == nil:
		s.imp.deposited.Add(1)
		s.imp.inFlight.Add(-1)
		s.recordDeposit(b, entry, entry.id)
		return nil
	case temporary && attempt < maxAttempts && s.imp.cfg.Sleep(ctx, 100*time.Millisecond<<attempt) == nil:
		return s.update(ctx, b, entry, attempt+1)
	case !refused || p.Status >= http.StatusInternalServerError: // the outcome stays unknown
	case len(p.Faults) > 0 && s.imp.cfg.SkipBadValues && s.dropValues(b, entry, p.Faults):
		return s.update(ctx, b, entry, attempt)
	case len(p.Faults) > 0:
		return s.refuse(entry, s.imp.column(p.Faults[0].Field), printable(p.Faults[0].Reason))
	case slices.Contains([]int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity}, p.Status):
		return s.refuseItem(entry, err)
	default:
		s.imp.inFlight.Add(-1)
	}
	return fmt.Errorf("line %d: %w", entry.line, err)
}

// changeOf decodes an item of a batch. ok is false if its ttl is invalid.
func changeOf(body []byte) (_ client.Change, ok bool) {
	var row struct {
		Fields client.Fields
		TTL    any
	}
	ok = json.Unmarshal(body, &row) == nil
	parse := func(text any) time.Duration {
		ttl, err := dates.ParseDuration(fmt.Sprint(text))
		ok = ok && err == nil && ttl > 0
		return ttl
	}
	change := client.Change{Fields: row.Fields, FieldTTL: map[string]time.Duration{}}
	each, isObject := row.TTL.(map[string]any)
	for field, text := range each {
		change.FieldTTL[field] = parse(text)
	}
	if !isObject && row.TTL != nil {
		change.TTL = parse(row.TTL)
	}
	return change, ok
}

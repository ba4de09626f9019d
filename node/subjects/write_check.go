package subjects

import (
	"bytes"
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/api"
	"cloakroom/node/policy"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// reauthorizeWrite waits for a schema newer than w's, and authorizes w again.
func (s *Service) reauthorizeWrite(ctx context.Context, w *write) error {
	s.awaitSchema(ctx, w.rules)
	return s.authorizeUnder(w, s.currentRules())
}

func (s *Service) authorizeUnder(w *write, rules *rules) error {
	c, known := w.caller.under(rules)
	if !known {
		return cloakroom.ErrDenied // the token was revoked in the meantime
	}
	w.caller, w.rules = c, rules
	return s.authorizeWrite(w)
}

// authorizeWrite authorizes every item and validates every value, before anything is encrypted. It reports all
// faults together.
func (s *Service) authorizeWrite(w *write) error {
	if err := s.checkView(w.rules, 0); err != nil {
		return err
	}
	if w.caller.addsOnly && w.req.HasIfMatch {
		return errAddsOnly
	}
	w.makeDrafts()
	var faults cloakroom.Faults
	var err error
	securemem.Do(func() { faults, err = s.decideItems(w) })
	if err == nil && len(faults) > 0 {
		return slices.Clone(faults) // copy them out of the memory that Do erases
	}
	return err
}

func (s *Service) decideItems(w *write) (faults cloakroom.Faults, err error) {
	purpose, _ := w.rules.purpose(w.req.Purpose)
	now := s.now().Unix()
	for i := range w.items {
		domain, known := w.rules.domain(w.items[i].Domain)
		if !known {
			return nil, errNoDomain
		}
		var fields policy.Fields
		fields, faults = w.check(i, faults)
		for k, word := range fields {
			w.named[k] |= word
		}
		_, err := w.caller.authorize(w.entry, &policy.Request{
			Action: w.action, Fields: fields, Domain: domain, Purpose: purpose, Issuer: w.issuer(),
		}, now)
		if err != nil {
			return nil, err
		}
		w.drafts[i].domain, w.drafts[i].command.Domain = domain, domain
	}
	return faults, nil
}

// Reasons for faults of an item. Those for values come from package record. They are constants, so they never
// echo the caller's input.
const (
	reasonKind       = "has the wrong JSON type"
	reasonNoFields   = "has no fields"
	reasonOnlyNulls  = "has no fields other than null ones: a person needs at least one value"
	reasonTooLarge   = "is over 64 KiB in all"
	reasonTTLLong    = "is kept by the schema for less than ttl"
	reasonTTLPast    = "has a ttl that is over already"
	reasonTTLCentury = "has a ttl of over a hundred years"
	reasonTTLAlone   = "has a ttl for a field without a value"
)

// explainedFaults is how many faults of one write may list the schema's fields. It keeps the reply to a large
// batch small.
const explainedFaults = 10

// noFields is the empty set of fields.
var noFields policy.Fields

// check validates item i against the schema. It returns the fields that the item names, and appends any
// problems to faults.
func (w *write) check(i int, faults cloakroom.Faults) (policy.Fields, cloakroom.Faults) {
	item, at := &w.items[i], w.faultItem(i)
	var named policy.Fields
	total := 0
	for j := range item.Fields {
		v := &item.Fields[j]
		f := w.rules.field(v.Name)
		if f == nil && v.Kind == api.Null && w.action == policy.Update {
			f = w.rules.retiredField(v.Name)
		}
		if f == nil && len(faults) < explainedFaults {
			faults = append(faults, w.caller.unknownField(at, v.Name))
			continue
		} else if f == nil {
			faults = append(faults, cloakroom.Fault{Item: at, Reason: reasonUnknownField})
			continue
		}
		named.Add(f.Number)
		w.drafts[i].values[j].field = f
		if f.Type == directory.JSON && v.Kind == api.String {
			v.Kind, v.Value = api.JSON, v.Raw // a JSON string is a JSON value like any other
		}
		total += len(v.Value)
		if reason := w.checkValue(item, f, v); reason != "" {
			faults = append(faults, cloakroom.Fault{Item: at, Field: f.Name, Reason: reason})
		}
	}
	for _, rule := range []struct {
		broken bool
		reason string
	}{
		{len(item.Fields) == 0 && !item.HasNulls, reasonNoFields},
		{len(item.Fields) == 0 && item.HasNulls && (w.person == nil || !w.person.keep), reasonOnlyNulls},
		{total > cloakroom.MaxSubjectBytes, reasonTooLarge},
		{item.HasTTL && item.TTL < time.Second, reasonTTLPast},
		{item.HasTTL && item.TTL > api.MaxTTL, reasonTTLCentury},
		{!ttlsUsed(item), reasonTTLAlone},
	} {
		if rule.broken {
			faults = append(faults, cloakroom.Fault{Item: at, Reason: rule.reason})
		}
	}
	return named, faults
}

// checkValue returns what is wrong with a value, or "".
func (w *write) checkValue(item *api.Deposit, f *field, v *api.FieldValue) string {
	switch {
	case v.Kind == api.Null: // only a patch has them
		return ""
	case f.Type != directory.JSON && v.Kind != api.String:
		return reasonKind
	}
	if reason := checkTTL(item, f); reason != "" {
		return reason
	}
	if err := record.Check(f.typ, v.Value, f.MaxBytes); err != nil {
		return err.Error()
	}
	return ""
}

// checkTTL returns the reason why a field's ttl is invalid, or "". If the item has one ttl for all fields,
// [write.check] checks its range instead.
func checkTTL(item *api.Deposit, f *field) string {
	ttl, has := item.TTLOf(f.Name)
	switch {
	case !has:
		return ""
	case !item.HasTTL && ttl < time.Second:
		return reasonTTLPast
	case f.MaxRetention > 0 && ttl > f.MaxRetention:
		return reasonTTLLong
	case !item.HasTTL && ttl > api.MaxTTL:
		return reasonTTLCentury
	}
	return ""
}

// ttlsUsed reports whether every field with a ttl of its own has a value.
func ttlsUsed(item *api.Deposit) bool {
	for i := range item.TTLs {
		named := func(v api.FieldValue) bool {
			return v.Kind != api.Null && bytes.Equal(v.Name, item.TTLs[i].Name)
		}
		if !slices.ContainsFunc(item.Fields, named) {
			return false
		}
	}
	return true
}

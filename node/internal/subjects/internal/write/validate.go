package write

import (
	"bytes"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/internal/fieldtype"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/opaque"
	"cloakroom/node/internal/subjects/internal/slow"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// Reasons for faults of an item. Those for values come from package record. They are constants, so they never
// echo the caller's input.
const (
	reasonKind       = "has the wrong JSON type"
	reasonNoFields   = "has no fields"
	reasonOnlyNulls  = "has no fields other than null ones: a person needs at least one value"
	reasonMask       = "is a mask, which would replace the true value: send only the changed fields, with PATCH"
	reasonTooLarge   = "is over 64 KiB in all"
	reasonTTLLong    = "is kept by the schema for less than ttl"
	reasonTTLPast    = "has a ttl that is over already"
	reasonTTLCentury = "has a ttl of over a hundred years"
	reasonTTLAlone   = "has a ttl for a field without a value"
	reasonTTLWaits   = "has a ttl, which a provisional person cannot have: set it after the claim"
)

// explainedFaults is how many faults of one write may list the schema's fields. It keeps the reply to a large
// batch small.
const explainedFaults = 10

// validate checks every value against the schema, and reports all faults together. It also decrypts the
// request's Cloakroom-Index.
func (w *write) validate() (err error) {
	var faults cloakroom.Faults
	securemem.Do(func() {
		for i := range w.items {
			faults = w.checkItem(i, faults)
		}
	})
	faults = w.checkSlowCount(faults)
	if len(faults) > 0 {
		return slices.Clone(faults) // copy them out of the memory that Do erases
	}
	w.waits, err = opaque.Codec{Keys: w.Keys}.DecryptIndex(w.waits[:0], w.req.Index)
	if err != nil {
		return err
	}
	if !w.audited {
		_, w.entry.Purpose = w.rules.Purpose(w.req.Purpose)
	}
	return nil
}

// checkSlowCount appends a fault if the request has too many slow values.
func (w *write) checkSlowCount(faults cloakroom.Faults) cloakroom.Faults {
	count := 0
	for i := range w.items {
		for j, v := range w.drafts[i].values {
			if v.field == nil || !v.field.Slow || w.items[i].Fields[j].Kind == api.Null {
				continue
			}
			count++
			if count > cloakroom.MaxSlowValues {
				return append(faults, slow.TooMany(v.field.Name))
			}
		}
	}
	return faults
}

// checkItem appends the faults of item i to faults.
func (w *write) checkItem(i int, faults cloakroom.Faults) cloakroom.Faults {
	item := &w.items[i]
	at := w.faultItem(i)
	total := 0
	for j := range item.Fields {
		v := &item.Fields[j]
		f := w.drafts[i].values[j].field
		if f == nil && len(faults) < explainedFaults {
			faults = append(faults, w.caller.UnknownField(at, v.Name))
			continue
		}
		if f == nil {
			faults = append(faults, cloakroom.Fault{Item: at, Reason: access.ReasonUnknownField})
			continue
		}
		if f.Type == fieldtype.JSON && v.Kind == api.String { // a JSON string is a JSON value like any other
			v.Kind = api.JSON
			v.Value = v.Raw
		}
		total += f.StoredSize(len(v.Value))
		if reason := w.checkValue(item, f, v); reason != "" {
			faults = append(faults, cloakroom.Fault{Item: at, Field: f.Name, Reason: reason})
		}
	}
	for _, rule := range []struct {
		broken bool
		reason string
	}{
		{len(item.Fields) == 0 && len(item.Nulls) == 0, reasonNoFields},
		{len(item.Fields) == 0 && len(item.Nulls) > 0 && !w.KeepValues, reasonOnlyNulls},
		{total > cloakroom.MaxSubjectBytes, reasonTooLarge},
		{item.HasTTL && item.TTL < time.Second, reasonTTLPast},
		{item.HasTTL && item.TTL > api.MaxTTL, reasonTTLCentury},
		{!ttlsUsed(item), reasonTTLAlone},
		{item.Provisional != 0 && hasTTL(item), reasonTTLWaits},
	} {
		if rule.broken {
			faults = append(faults, cloakroom.Fault{Item: at, Reason: rule.reason})
		}
	}
	return faults
}

// checkValue returns what is wrong with a value, or "".
func (w *write) checkValue(item *api.Deposit, f *access.Field, v *api.FieldValue) string {
	switch {
	case v.Kind == api.Null: // only a patch has them
		return ""
	case f.Type != fieldtype.JSON && v.Kind != api.String:
		return reasonKind
	case w.caller.ReadsOnlyMasks() && w.mayOverwrite(item) && record.HasMask(f.RecordType, v.Value):
		return reasonMask
	}
	if reason := checkTTL(item, f); reason != "" {
		return reason
	}
	err := record.Check(f.RecordType, v.Value, f.MaxBytes)
	if err == nil {
		return ""
	}
	if f.Region != "" && len(v.Value) > 0 {
		return "is not a valid phone number: want a whole number of " + f.Region +
			" with its area code, or + and the country code"
	}
	return err.Error()
}

// mayOverwrite reports whether the request lets an item replace stored values, whether there are any or not.
func (w *write) mayOverwrite(item *api.Deposit) bool {
	if w.IfAbsent || w.KeepValues {
		return false
	}
	return item.HasID || w.Source != nil
}

// checkTTL returns the reason why a field's ttl is invalid, or "". If the item has one ttl for all fields,
// [write.checkItem] checks its range instead.
func checkTTL(item *api.Deposit, f *access.Field) string {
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

func hasTTL(item *api.Deposit) bool { return item.HasTTL || len(item.TTLs) > 0 }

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

package directory

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// RetentionFrom says from when the retention of a value counts.
type RetentionFrom string

const (
	// LastWrite: every write starts the retention again.
	LastWrite RetentionFrom = "last_write"
	// Collection: the retention starts when a subject's empty field gets a value.
	Collection RetentionFrom = "collection"
)

// Notice is the delay before a stricter retention applies to values that are already stored.
const Notice = 24 * time.Hour

// Cut is a retention rule that applies, for a period, to values that are already stored. A record's own expiry is encrypted with
// the value, so a shorter retention cannot rewrite it, and readers apply the cuts instead. Past cuts are kept, because the values
// that they hid must stay hidden. Times are Unix seconds.
type Cut struct {
	Keep       uint32 `json:"keep"` // how long a value is kept, in seconds
	Collection bool   `json:"collection,omitempty"`
	From       uint32 `json:"from"`
	Until      uint32 `json:"until,omitempty"` // last second in which the rule applied; 0: it still applies
}

// End returns when a stored value expires, given the times in its record. A date of 0 is
// unknown, and an expiry or result of 0 means never.
func (f *Field) End(expiry, collected, written uint32) uint32 {
	for _, cut := range f.Cuts {
		start := written
		if cut.Collection {
			start = collected
		}
		at := max(cut.From, saturatingAdd(cmp.Or(start, f.Undated), cut.Keep))
		if (cut.Until == 0 || at <= cut.Until) && (expiry == 0 || at < expiry) {
			expiry = at
		}
	}
	return expiry
}

// Pending returns when the field's latest cut will start to apply, or 0 if no cut is pending.
func (f *Field) Pending(now uint32) uint32 {
	if n := len(f.Cuts); n > 0 && f.Cuts[n-1].From > now {
		return f.Cuts[n-1].From
	}
	return 0
}

// WithoutPending returns f as if its pending cut had never been set.
func WithoutPending(f Field, now uint32) Field {
	if from := f.Pending(now); from != 0 {
		f.Cuts = slices.Clone(f.Cuts[:len(f.Cuts)-1])
		if n := len(f.Cuts); n > 0 && f.Cuts[n-1].Until == from {
			f.Cuts[n-1].Until = 0
		}
	}
	return f
}

func saturatingAdd(a, b uint32) uint32 { return uint32(min(uint64(a)+uint64(b), math.MaxUint32)) }

// rule returns the field's retention as a cut without a period.
func (f *Field) rule() Cut {
	keep := uint32(math.MaxUint32)
	if f.MaxRetention > 0 {
		keep = uint32(min((f.MaxRetention-1)/time.Second+1, math.MaxUint32))
	}
	return Cut{Keep: keep, Collection: f.RetentionFrom == Collection}
}

// within reports whether c keeps no value longer than other does.
func (c Cut) within(other Cut) bool {
	return c.Keep <= other.Keep && (c.Collection || !other.Collection)
}

// SchemaAfter returns the schema that a change would make, or nil if it has faults.
func (v *View) SchemaAfter(cmd *SetSchema) *Schema {
	schema, _ := v.Schema.evolve(cmd.Fields)
	if schema != nil {
		v.carryRetention(schema, cmd)
		v.carryRestore(schema, cmd)
	}
	return schema
}

// carryRetention fills in the retention rules and cuts of next, the schema that replaces v's.
func (v *View) carryRetention(next *Schema, cmd *SetSchema) {
	late := max(cmd.At, cmd.Clock)
	for i := range next.Fields {
		f := &next.Fields[i]
		old := v.Schema.Number(f.Number)
		if old == nil {
			f.Cuts, f.Undated = nil, 0
			if v.Features().RetentionDates() {
				f.RetentionFrom = cmp.Or(f.RetentionFrom, Collection)
			}
			continue
		}
		f.RetentionFrom, f.Cuts, f.Undated = cmp.Or(f.RetentionFrom, old.RetentionFrom), old.Cuts, old.Undated
		if f.Retired && f.MaxRetention == 0 && v.Features().FieldRestore() {
			f.MaxRetention = old.MaxRetention // a schema need not repeat the retention of a retired field
		}
		if cmd.At == 0 || f.Retired && !v.Features().FieldRestore() || f.rule() == old.rule() {
			continue
		}
		f.Undated = cmp.Or(f.Undated, late)
		// A shorter retention applies to stored values only with access.strict. Otherwise one person could expire them all.
		rule := f.rule()
		if v.Settings.Strict && (len(old.Cuts) > 0 || !old.rule().within(rule)) {
			rule.From = saturatingAdd(late, uint32(Notice/time.Second))
		}
		f.Cuts = updateCuts(old.Cuts, rule, cmd.At)
	}
}

// updateCuts returns a field's cuts after its rule has changed. A cut that has not
// begun is dropped, so the list grows by at most one a day. A rule without From does not
// apply to stored values.
func updateCuts(old []Cut, rule Cut, changedAt uint32) (cuts []Cut) {
	for _, cut := range old {
		switch {
		case cut.From > changedAt:
			continue
		case cut.Until != 0 && cut.Until <= changedAt:
		case !rule.within(cut):
			cut.Until = changedAt
		case cut.within(rule): // back to the rule that still applies
			cut.Until, rule.From = 0, 0
		default:
			cut.Until = rule.From
		}
		cuts = append(cuts, cut)
	}
	if rule.From != 0 {
		cuts = append(cuts, rule)
	}
	return cuts
}

package access

import (
	"cmp"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/fieldtype"
	"cloakroom/node/internal/search"
	"cloakroom/node/record"
)

// Field is a declared field, with its name quoted for JSON replies.
type Field struct {
	directory.Field
	Slow       bool
	RecordType fieldtype.Type // Type, or [record.Lines]
	QuotedName []byte         // `"display_name":`
}

// ExpiryOf returns when a stored value expires, in Unix seconds, or 0 for never. That is
// before the expiry in its header if the field's retention was shortened since.
func (f *Field) ExpiryOf(h *record.Header) uint32 {
	if len(f.Cuts) == 0 {
		return h.Expiry
	}
	return f.End(h.Expiry, h.Collected, h.Written)
}

// ExpiryOfNew is like ExpiryOf for a header that is not encrypted yet. Encryption rounds a coarse expiry down to days.
func (f *Field) ExpiryOfNew(h record.Header) uint32 {
	if !h.Fine {
		h.Expiry -= h.Expiry % uint32(dates.Day/time.Second)
	}
	return f.ExpiryOf(&h)
}

// LiveHeader returns the header of an encrypted record, and reports whether the record exists and is unexpired
// at now, in Unix milliseconds.
func (f *Field) LiveHeader(encrypted []byte, now uint64) (record.Header, bool) {
	h, err := record.ParseHeader(encrypted)
	return h, err == nil && !dates.Passed(f.ExpiryOf(&h), now)
}

// Inherit carries the collection date over from old, the header of an unexpired value, to h, the header of its replacement. It
// also adjusts h's expiry to the field's retention. asked says whether that expiry comes from a ttl in the request.
func (f *Field) Inherit(h, old *record.Header, asked bool) {
	h.Collected = old.Collected
	if h.Expiry == 0 {
		return
	}
	if !asked && f.Pending(h.Written) != 0 && (old.Expiry == 0 || old.Expiry > h.Expiry) {
		// A shorter retention is not in force yet. Keep the old expiry, which reads will shorten once it is. The schema change
		// can then still be reverted, even after a nightly sync has rewritten the value.
		h.Expiry, h.Fine = old.Expiry, h.Fine || old.Fine
	}
	if f.RetentionFrom != directory.Collection || f.MaxRetention == 0 || old.Expiry == 0 {
		return
	}
	start := time.Unix(int64(cmp.Or(old.Collected, f.Undated)), 0)
	if bound := max(old.Expiry, dates.UnixAfter(start, f.MaxRetention)); bound < h.Expiry {
		h.Expiry, h.Fine = bound, h.Fine || old.Fine
	}
}

// EndsEarly reports whether a stored value expires before the field's retention would end it. The cause is a ttl, or
// an earlier retention.
func (f *Field) EndsEarly(h *record.Header) bool {
	end := f.ExpiryOf(h)
	start := h.Written
	if f.RetentionFrom == directory.Collection {
		start = h.Collected
	}
	if end == 0 || start == 0 {
		return end != 0
	}
	rounding := 2 * dates.Day // the start is rounded up to a day, and the expiry down
	if h.Fine {
		rounding = time.Second
	}
	return dates.FromUnix(end).Sub(dates.FromUnix(start))+rounding < f.MaxRetention
}

// Outdated reports whether a stored value still has the expiry of an earlier, shorter retention. An expiry in seconds
// is taken for a ttl, unless the field's first retention could have set it.
func (f *Field) Outdated(h *record.Header) bool {
	changed := f.Undated // when the retention changed for the first time
	if changed == 0 || h.Written == 0 || !f.EndsEarly(h) {
		return false
	}
	lifetime := dates.FromUnix(h.Expiry).Sub(dates.FromUnix(h.Written))
	return !h.Fine || (h.Written <= changed && lifetime < 2*dates.Day)
}

// RenewalDue reports whether writing a stored value again at now would extend its life by a tenth of the retention.
func (f *Field) RenewalDue(h *record.Header, now time.Time) bool {
	end := f.ExpiryOf(h)
	if f.RetentionFrom == directory.Collection || f.MaxRetention == 0 || end == 0 {
		return false
	}
	renewed := f.ExpiryOfNew(record.Header{
		Expiry:    dates.UnixAfter(now, f.MaxRetention),
		Fine:      f.MaxRetention < 2*dates.Day,
		Collected: h.Collected,
		Written:   dates.UnixAfter(now, 0),
	})
	return dates.FromUnix(renewed).Sub(dates.FromUnix(end)) >= f.MaxRetention/10
}

// SearchField describes the field to package search, for words or for whole values.
func (f *Field) SearchField(words bool) search.Field {
	return search.Field{Number: f.Number, Partial: words, Email: f.Type == fieldtype.Email, Canonical: f.Compare == directory.Canonical, MaxBytes: f.MaxBytes}
}

// StoredSize returns how much a value of n bytes counts towards the size of its subject.
func (f *Field) StoredSize(n int) int {
	if f.Slow && n > 0 {
		return record.SlowSize(n)
	}
	return n
}

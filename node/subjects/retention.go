package subjects

import (
	"cmp"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/node/record"
)

const oneDay = 24 * time.Hour

// end returns when a stored value expires, in Unix seconds, or 0 for never. That is
// before the expiry in its header if the field's retention was shortened since.
func (f *field) end(h *record.Header) uint32 {
	if len(f.Cuts) == 0 {
		return h.Expiry
	}
	return f.End(h.Expiry, h.Collected, h.Written)
}

// endOfNew is like end for a header that is not encrypted yet. Encryption rounds a coarse expiry down to days.
func (f *field) endOfNew(h record.Header) uint32 {
	if !h.Fine {
		h.Expiry -= h.Expiry % uint32(oneDay/time.Second)
	}
	return f.end(&h)
}

// liveHeader returns the header of an encrypted record, and reports whether the record exists and is unexpired
// at now, in Unix milliseconds.
func (f *field) liveHeader(sealed []byte, now uint64) (record.Header, bool) {
	h, err := record.ParseHeader(sealed)
	return h, err == nil && !expired(f.end(&h), now)
}

// inherit updates h, the header of a new value, from the header of the unexpired value that it replaces. asked
// says whether the expiry in h comes from a ttl.
func (f *field) inherit(h, old *record.Header, asked bool) {
	h.Collected = old.Collected
	if h.Expiry == 0 {
		return
	}
	if !asked && f.Pending(h.Written) != 0 && (old.Expiry == 0 || old.Expiry > h.Expiry) {
		// Keep the old expiry, which the pending cut will shorten. The cut can then still be reverted, even
		// after a nightly sync has rewritten the value.
		h.Expiry, h.Fine = old.Expiry, h.Fine || old.Fine
	}
	if f.RetentionFrom != directory.Collection || f.MaxRetention == 0 || old.Expiry == 0 {
		return
	}
	start := time.Unix(int64(cmp.Or(old.Collected, f.Undated)), 0)
	if bound := max(old.Expiry, unixAfter(start, f.MaxRetention)); bound < h.Expiry {
		h.Expiry, h.Fine = bound, h.Fine || old.Fine
	}
}

// timestampSchema sets the times of a schema change. At cluster level 0, which has no such times, it clears
// RetentionFrom instead.
func timestampSchema(s *Service, change *directory.SetSchema) {
	view := s.cluster.Directory()
	if view.Settings.Level == 0 {
		for i := range change.Fields {
			change.Fields[i].RetentionFrom = "" // means last_write, the only kind at level 0
		}
		return
	}
	var agreed uint64 // the clocks of a majority, if this node knows them
	for _, shard := range view.Shards {
		agreed = max(agreed, s.cluster.ReadTime(shard.ID))
	}
	change.Clock = unixAfter(s.now(), 0)
	change.At = cmp.Or(uint32(agreed/1000), change.Clock)
}

func fromCollection(f directory.Field) bool { return f.RetentionFrom == directory.Collection }

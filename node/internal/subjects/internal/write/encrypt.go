package write

import (
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/expiry"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// encrypt turns every item into a command with encrypted records.
func (w *write) encrypt() (err error) {
	memory := w.draftItems()
	for from := 0; from < len(w.items) && err == nil; from += bulkItems {
		w.yield()
		securemem.Do(func() {
			for i := from; i < min(from+bulkItems, len(w.items)) && err == nil; i++ {
				memory, err = w.encryptItem(i, memory)
			}
		})
	}
	return err
}

// draftItems drafts every command and allocates its list of fields. It returns a buffer for all encrypted
// records, so that encryption allocates nothing: inside securemem.Do, growing a list of three fields took 1.5 µs.
func (w *write) draftItems() (memory []byte) {
	var times [cloakroom.MaxShards]time.Time
	var totalBytes, totalFields int
	for i := range w.drafts {
		d := &w.drafts[i]
		if times[d.shard].IsZero() {
			times[d.shard] = w.timeOf(d.shard)
		}
		w.draft(i, times[d.shard])
		if d.replacesAll && d.maxFields() < len(w.rules.Declared) {
			// The fields that the put leaves alone keep their expiry, and the subject lives as long as its last field.
			d.command.Flags |= command.LaterExpiry
		}
		if d.replacesAll && w.caller.OnlySchedules() {
			d.command.Flags |= command.LaterExpiry // a short ttl must not make the person expire early
		}
		totalBytes += d.bytes
		totalFields += d.maxFields()
	}
	fields := resize(&w.space.fields, totalFields)
	for i := range w.drafts {
		n := w.drafts[i].maxFields()
		w.drafts[i].command.Fields = fields[:0:n]
		fields = fields[n:]
	}
	return resize(&w.space.encrypted, totalBytes)[:0:totalBytes]
}

// maxFields returns how many fields d's command can write or remove.
func (d *draft) maxFields() int {
	if d.replacesAll {
		return len(d.values) + d.dropped.Len()
	}
	return len(d.values)
}

// timeOf returns the time for a deposit into a shard: this node's clock or the shard's time, whichever is
// later. With a slow clock alone, values could expire on arrival.
func (w *write) timeOf(shard cloakroom.ShardID) time.Time {
	late := w.Cluster.ShardTime(shard)
	for i := 0; late == 0 && i < len(w.rules.View.Shards); i++ { // without a local replica, use another shard's time
		late = w.Cluster.ShardTime(w.rules.View.Shards[i].ID)
	}
	now := w.Now()
	if agreed := time.UnixMilli(int64(late)); agreed.After(now) {
		return agreed
	}
	return now
}

// draft fills in the parts of item i's command that need no key. Expiries count from now.
func (w *write) draft(i int, now time.Time) {
	item := &w.items[i]
	d := &w.drafts[i]
	c := &d.command
	c.SchemaEpoch = w.rules.View.Schema.Epoch
	c.Kind = command.Put
	c.Flags = 0
	c.Value = 0
	c.Provisional = item.Provisional != 0
	var end uint32 // the subject's expiry; set only for a provisional subject or a patch
	if c.Provisional {
		end = dates.UnixAfter(now, item.Provisional)
	}
	switch {
	case w.Action == actions.Update:
		end = w.draftPatch(item, d, now)
	case w.person != nil:
		w.person.draft(c)
	case w.Creates && !item.HasID, w.IfAbsent, w.caller.AddsOnly:
		c.Flags = command.CreateOnly
	default:
		w.draftSecondary(i)
	}
	if w.req.HasIfMatch {
		c.Flags |= command.HasExpected
		c.Expected = w.expected
	}
	d.replacesAll = w.Action != actions.Update && c.Flags&command.CreateOnly == 0
	w.draftValues(item, d, now, end)
	switch {
	case len(d.values) == 0 && w.person != nil:
		c.Expiry = w.person.now.Expiry
	case w.Action != actions.Update:
		c.Expiry = d.subjectExpiry()
	}
}

// draftValues sets the header of each value that the item stores, and the size of all its encrypted records.
// No value expires later than end, unless end is 0.
func (w *write) draftValues(item *api.Deposit, d *draft, now time.Time, end uint32) {
	c := &d.command
	d.bytes = 0
	if c.Kind == command.Bind {
		d.bytes = linkBytes
	}
	for j := range item.Fields {
		v := &item.Fields[j]
		if v.Kind == api.Null {
			continue
		}
		kept := &d.values[j]
		if w.person != nil && w.person.now.Has.Has(kept.field.Number) {
			kept.header.Expiry = w.person.now.Expiry // a value that is not stored must not extend the subject's expiry
			continue
		}
		kept.header = w.headerOf(item, kept, now)
		kept.header.Domain = c.Domain
		if dates.Outlasts(kept.header.Expiry, end) {
			kept.header.Expiry = end
			kept.header.Fine = true
		}
		d.bytes += kept.header.SealedSize(kept.field.StoredSize(len(v.Value)))
		if kept.header.Written != 0 {
			expiry.NoteDue(c, kept.field.ExpiryOfNew(kept.header), now)
		}
	}
}

// draftPatch sets the kind of a patch's command, and returns the subject's expiry after it. A patch extends the
// expiry to cover the values that it writes. A correction of a value whose retention counts from collection does
// not, because that would undo the ttl of the deposit, unless the value has no ttl and the retention has become longer.
// Only the application's call of Claim extends the expiry of a provisional subject.
func (w *write) draftPatch(item *api.Deposit, d *draft, now time.Time) (end uint32) {
	c := &d.command
	end = w.base.Expiry
	c.Provisional = w.base.IsProvisional()
	for j := range d.values {
		v := &d.values[j]
		_, asked := item.TTLOf(v.field.Name)
		outdated := !v.header.Fine && v.field.Outdated(&v.header)
		keepsExpiry := v.replaces && !asked && !outdated && v.field.RetentionFrom == directory.Collection
		if c.Provisional || item.Fields[j].Kind == api.Null || keepsExpiry {
			continue
		}
		if h := w.headerOf(item, v, now); dates.Outlasts(h.Expiry, end) {
			end = h.Expiry
		}
	}
	c.Kind = command.Merge
	c.Flags = command.HasExpected
	c.Expected = w.base.Version
	c.Expiry = 0
	c.Domain = w.base.Domain
	if end != w.base.Expiry { // a merge would overwrite the later expiry of a concurrent renewal
		c.Kind = command.Put
		c.Flags |= command.LaterExpiry
		c.Expiry = end
	}
	return end
}

// headerOf returns the expiry and the dates of a value. The value is kept for its ttl, or as long as the schema
// allows. The expiry is in whole days, unless there is a ttl or the retention is under two days.
func (w *write) headerOf(item *api.Deposit, v *value, now time.Time) (h record.Header) {
	keep, asked := item.TTLOf(v.field.Name)
	if !asked {
		keep = v.field.MaxRetention
	}
	if keep > 0 {
		h.Expiry = dates.UnixAfter(now, keep)
		h.Fine = asked || keep < 2*dates.Day
	}
	h.Written = dates.UnixAfter(now, 0)
	h.Collected = h.Written
	if v.replaces {
		v.field.Inherit(&h, &v.header, asked)
	}
	return h
}

// subjectExpiry is the latest expiry of the item's fields, 0 if one has none.
func (d *draft) subjectExpiry() uint32 {
	latest := uint32(0)
	for _, v := range d.values {
		if v.header.Expiry == 0 {
			return 0
		}
		latest = max(latest, v.header.Expiry)
	}
	return latest
}

// encryptItem encrypts the values of item i, appending to memory. It adds the records, and the fields to remove,
// to the item's command.
func (w *write) encryptItem(i int, memory []byte) ([]byte, error) {
	item := &w.items[i]
	d := &w.drafts[i]
	c := &d.command
	tokenOf := func(f cloakroom.FieldNumber) (cloakroom.RecordToken, error) { return w.space.token(w.Records, f, i) }
	subject, err := tokenOf(cloakroom.SubjectField)
	if err != nil {
		return memory, err
	}
	c.Subject = subject
	c.Fields = c.Fields[:0]
	d.cleared = policy.Fields{}
	adds := w.person != nil && w.person.now.Lives // a login adds only the fields that the person lacks
	for j := range item.Fields {
		v := &item.Fields[j]
		f := d.values[j].field
		if w.person != nil && w.person.now.Has.Has(f.Number) {
			continue
		}
		token, err := tokenOf(f.Number)
		if err != nil {
			return memory, err
		}
		if v.Kind == api.Null {
			c.Fields = append(c.Fields, command.Field{Token: token})
			d.cleared.Add(f.Number)
			continue
		}
		from := len(memory)
		if f.Slow {
			memory, err = w.Records.SealSlow(memory, token, f.Number, d.values[j].header, w.slowKey(i, f), v.Value)
		} else {
			memory, err = w.Records.SealAs(memory, token, f.Number, d.values[j].header, v.Value)
		}
		if err != nil {
			return memory, err
		}
		c.Fields = append(c.Fields, command.Field{Token: token, Record: memory[from:len(memory):len(memory)]})
	}
	if d.replacesAll && !adds {
		for _, number := range w.rules.Declared {
			if !d.dropped.Has(number) {
				continue
			}
			token, err := tokenOf(number)
			if err != nil {
				return memory, err
			}
			c.Fields = append(c.Fields, command.Field{Token: token})
			d.cleared.Add(number)
		}
	}
	if w.person != nil {
		if memory, err = w.encryptLinks(w.person, c, memory); err != nil {
			return memory, err
		}
	}
	c.SortFields()
	return memory, nil
}

// draftSecondary adapts the put of item i if its id is a secondary pseudonym. The records stay in the target's domain.
// The put must not recreate a target that has gone, because the secondary pseudonym has then gone too.
func (w *write) draftSecondary(i int) {
	if main, secondary := w.targets[i]; secondary {
		c := &w.drafts[i].command
		c.Domain = main.Record.Domain
		c.Flags |= command.ReplaceOnly
	}
}

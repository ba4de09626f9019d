package write

import (
	"context"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/subjects/internal/store"
)

// headerTimeout is how long a batch waits for the old headers from a shard. The rest of the request's time is
// left for writing to the other shards.
const headerTimeout = 6 * time.Second

// headerScratch is the working memory of [write.readOldHeaders].
type headerScratch struct {
	tokens  [cloakroom.MaxShards][]cloakroom.RecordToken
	parts   []cluster.Part
	records command.Records
}

// replaces reports whether item i may replace stored values.
func (w *write) replaces(i int) bool {
	if w.person != nil {
		return w.person.Known && !w.person.now.Lives
	}
	return w.items[i].HasID && !w.IfAbsent && w.pending(i)
}

// readOldHeaders reads the headers of the values that a write replaces, which say when they were collected. It also
// reads their subject records, which say whether the write changes a stored person.
// In a batch, a shard that does not answer fails only its own items.
func (w *write) readOldHeaders(ctx context.Context) error {
	w.unread = nil
	m, _ := w.workspaces.headers.Get().(*headerScratch)
	if m == nil {
		m = new(headerScratch)
	}
	defer w.workspaces.headers.Put(m)
	if err := m.ask(w); err != nil || len(m.parts) == 0 {
		return err
	}
	if w.Batch {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, headerTimeout)
		defer cancel()
	}
	w.Cluster.ReadParts(ctx, w.req.Level, m.parts, &m.records)
	var next [cloakroom.MaxShards]int // position in the records
	at := 0
	for _, p := range m.parts {
		next[p.Shard] = at
		at += len(p.Tokens)
		if p.Err != nil {
			w.noteUnread(p.Shard, p.Err)
		}
	}
	for i := range w.drafts {
		if d := &w.drafts[i]; w.replaces(i) {
			w.noteHead(i, m.records.At(next[d.shard]), m.records.Time)
			next[d.shard]++
			for j := range d.values {
				v := &d.values[j]
				v.header, v.replaces = v.field.LiveHeader(m.records.At(next[d.shard]), m.records.Time)
				if v.replaces && w.recordsCleared(d) {
					d.hadValue.Add(v.field.Number)
				}
				next[d.shard]++
			}
			for number := range w.droppedToRecord(d) {
				if m.records.At(next[d.shard]) != nil {
					d.hadValue.Add(number)
				}
				next[d.shard]++
			}
		}
	}
	return nil
}

// noteHead notes what the subject record of item i says about the write. The record was read at the shard time now.
func (w *write) noteHead(i int, record []byte, now uint64) {
	head := w.base
	if w.Action != actions.Update {
		var err error
		if record == nil {
			return
		}
		if head, err = command.DecodeSubject(record); err != nil {
			return
		}
	}
	if w.person != nil && head.Expiry == store.PlaceholderExpiry { // an earlier login has got no further
		w.person.returns = true
	}
	d := &w.drafts[i]
	d.wroteLast = w.wroteLast(head.KeyTag)
	d.changes = w.changes(i, &head, now)
}

// ask lays out the record tokens of all subjects and values that may be replaced, shard by shard.
func (m *headerScratch) ask(w *write) error {
	shards := m.tokens[:len(w.rules.View.Shards)]
	total := 0
	for shard := range shards {
		shards[shard] = shards[shard][:0]
	}
	for i := range w.drafts {
		d := &w.drafts[i]
		d.changes = false
		if w.replaces(i) {
			token, err := w.space.token(w.Records, cloakroom.SubjectField, i)
			if err != nil {
				return err
			}
			shards[d.shard] = append(shards[d.shard], token)
			total++
		}
		for j := range d.values {
			d.values[j].replaces = false
			if !w.replaces(i) {
				continue
			}
			token, err := w.space.token(w.Records, d.values[j].field.Number, i)
			if err != nil {
				return err
			}
			shards[d.shard] = append(shards[d.shard], token)
			total++
		}
		if !w.replaces(i) {
			continue
		}
		for number := range w.droppedToRecord(d) {
			token, err := w.space.token(w.Records, number, i)
			if err != nil {
				return err
			}
			shards[d.shard] = append(shards[d.shard], token)
			total++
		}
	}
	m.records.Reset()
	m.parts = m.parts[:0]
	spans := m.records.Extend(total)
	for shard, tokens := range shards {
		if len(tokens) > 0 {
			wait := store.IndexOf(w.waits, cloakroom.ShardID(shard))
			m.parts = append(m.parts, cluster.Part{Shard: cloakroom.ShardID(shard),
				Index: wait.Index, Generation: wait.Generation, Tokens: tokens, Spans: spans[:len(tokens)]})
			spans = spans[len(tokens):]
		}
	}
	return nil
}

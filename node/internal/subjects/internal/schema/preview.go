package schema

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/store"
)

// censusTimeout is how long a census counts. It estimates the rest.
const censusTimeout = 2 * time.Second

// census counts the stored values that a schema change affects.
type census struct {
	Fields     []censusField     `json:"fields"`
	Longer     []longerField     `json:"longer,omitempty"`
	Retired    []retiringField   `json:"retired,omitempty"`
	Restorable []restorableField `json:"restorable,omitempty"`
	Estimated  bool              `json:"estimated"`
	Index      indexEstimate     `json:"index,omitzero"`

	batch store.Batch // reads only the affected fields, under the current rules
}

type censusField struct {
	Name      string    `json:"name"`
	From      time.Time `json:"from"`
	Stored    int       `json:"stored"`
	Shortened int       `json:"shortened"`
	Hidden    int       `json:"hidden"`

	after access.Field
	kept  int    // the values that end before the new retention would end them
	first uint32 // when the first of those ends
}

// longerField is a field whose retention the change makes longer. Its stored values keep their expiry.
type longerField struct {
	Name      string    `json:"name"`
	Purposes  []string  `json:"purposes,omitempty"` // a renewal reads with one of them
	Kept      int       `json:"kept"`
	First     time.Time `json:"first,omitzero"`
	Uncounted bool      `json:"uncounted,omitzero"`
	TTL       string    `json:"ttl,omitempty"` // the ttl that a renewal needs
}

// retiringField is a live field that the change retires.
type retiringField struct {
	Name         string    `json:"name"`
	Stored       int       `json:"stored"`
	RestoreUntil time.Time `json:"restore_until,omitzero"`
}

// restorableField is a retired field that could be restored now, and that the change does not restore.
type restorableField struct {
	Name         string                `json:"name"`
	Number       cloakroom.FieldNumber `json:"number"`
	RestoreUntil time.Time             `json:"restore_until"`
	Reused       bool                  `json:"reused,omitzero"` // the change gives its name to another field
}

// Preview reports how many stored values a schema would expire early, retire, or leave with their old expiry. It changes nothing.
func (s *Manager) Preview(ctx context.Context, req *api.Request, body []byte) ([]byte, error) {
	entry := req.NewEntry(string(actions.SchemaWrite))
	if err := s.Access.AuthorizeAction(&entry, req.Caller, actions.SchemaWrite); err != nil {
		return nil, err
	}
	entry.Action = "schema-preview"
	var c census
	change, err := s.parse(ctx, body)
	if err == nil {
		err = c.take(ctx, s, change)
	}
	if err != nil {
		return nil, s.Access.Refuse(entry, err)
	}
	c.Index = s.estimateIndex(ctx, change)
	if err := s.Gate.Record(ctx, &entry, nil, nil); err != nil {
		return nil, err
	}
	return json.Marshal(&c)
}

// indexEstimate is the least record memory that a change adds to the search index.
type indexEstimate struct {
	Bytes  int64    `json:"bytes"`             // on the node with the most replicas
	NoRoom []string `json:"no_room,omitempty"` // the nodes that have less left than they need
}

// estimateIndex asks the nodes for their subjects and their memory. Subjects are spread at random, so all shards count alike.
func (s *Manager) estimateIndex(ctx context.Context, change *directory.SetSchema) (e indexEstimate) {
	view := s.Cluster.Directory()
	after, before := view.SchemaAfter(change), search.BytesPerSubject(view.Schema)
	if after == nil || search.BytesPerSubject(after) <= before {
		return e
	}
	states, subjects, replicas := s.Cluster.States(ctx), int64(0), map[string]int64{}
	for _, state := range states {
		subjects += int64(state.Usage.Subjects)
	}
	for i := range view.Shards {
		for _, r := range view.Shards[i].Replicas {
			replicas[r.Node]++
		}
	}
	for node, count := range replicas {
		bytes := (search.BytesPerSubject(after) - before) * subjects * count / int64(len(view.Shards))
		old := before * subjects / int64(len(view.Shards)) // a shard keeps its old index while it builds the new one
		e.Bytes = max(e.Bytes, bytes)
		state := states[node]
		room := state.Memory + state.Reclaimable + state.ReadReplicaBytes // read replicas give way
		if state.Limit > 0 && room < bytes+old {
			e.NoRoom = append(e.NoRoom, node)
		}
	}
	slices.Sort(e.NoRoom)
	return e
}

// take counts the values of each field that the change retires or keeps longer, or that has a pending retention cut after it.
func (c *census) take(ctx context.Context, manager *Manager, change *directory.SetSchema) error {
	manager.timestamp(change)
	view := manager.Cluster.Directory()
	after := view.SchemaAfter(change)
	if after == nil || change.ExpectedEpoch != view.Schema.Epoch {
		return errOtherEpoch
	}
	present := &access.Rules{View: view}
	c.Fields, c.batch.Rules = []censusField{}, present
	losesValues := false
	for _, f := range after.Fields {
		old := view.Schema.Number(f.Number)
		if old == nil {
			continue
		}
		if f.Retired && old.Restorable(change.At) {
			c.Restorable = append(c.Restorable, restorableField{f.Name, f.Number, dates.FromUnix(old.RestoreUntil), f.RestoreUntil == 0})
		}
		from := f.Pending(change.At)
		loses := from != 0 || (f.Retired && !old.Retired)
		losesValues = losesValues || loses
		if loses || keepsLonger(old, &f) {
			present.Declared = append(present.Declared, f.Number)
			present.ByNumber[f.Number] = &access.Field{Field: directory.WithoutPending(*old, change.At)}
			c.Fields = append(c.Fields, censusField{Name: f.Name, From: time.Unix(int64(from), 0).UTC(), after: access.Field{Field: f}})
		}
	}
	if !losesValues { // a longer retention may undo a mistake, so a shard that is down must not block it
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, censusTimeout+time.Second)
		defer cancel()
	}
	err := c.countShards(ctx, manager, view)
	if err != nil && losesValues {
		return err
	}
	for _, f := range c.Fields {
		old := view.Schema.Number(f.after.Number)
		if keepsLonger(old, &f.after.Field) {
			c.Longer = append(c.Longer, f.asLonger(old, err == nil))
		}
		if f.after.Retired && !old.Retired {
			c.Retired = append(c.Retired, retiringField{f.Name, f.Stored, dates.FromUnix(f.after.RestoreUntil)})
		}
	}
	c.Fields = slices.DeleteFunc(c.Fields, func(f censusField) bool { return f.after.Pending(change.At) == 0 })
	return nil
}

// keepsLonger reports whether f keeps some values longer than old, its previous definition.
func keepsLonger(old, f *directory.Field) bool {
	startsLater := old.RetentionFrom == directory.Collection && f.RetentionFrom != directory.Collection
	return !f.Retired && (f.MaxRetention > old.MaxRetention || startsLater)
}

// asLonger describes a field that keeps values longer than old. counted says whether every shard has answered.
func (f *censusField) asLonger(old *directory.Field, counted bool) longerField {
	longer := longerField{Name: f.Name, Purposes: f.after.Purposes, Uncounted: !counted}
	if counted && f.kept > 0 {
		longer.Kept = f.kept
		longer.First = dates.FromUnix(f.first)
	}
	// An expiry in seconds looks like a ttl, which a correction without a ttl does not undo.
	if f.after.RetentionFrom == directory.Collection && old.MaxRetention < 2*dates.Day {
		longer.TTL = dates.FormatDuration(f.after.MaxRetention)
	}
	return longer
}

func (c *census) countShards(ctx context.Context, manager *Manager, view *directory.View) error {
	if len(c.Fields) == 0 {
		return nil
	}
	for i := range view.Shards {
		until := manager.Uptime() + censusTimeout/time.Duration(len(view.Shards))
		if err := c.countShard(ctx, manager, view.Shards[i].ID, until); err != nil {
			return err
		}
	}
	return nil
}

// countShard counts the values of one shard until the given uptime, and estimates the rest. Record tokens are
// random, so the subjects seen by then are a fair sample, and the last token tells which fraction they are.
func (c *census) countShard(ctx context.Context, manager *Manager, shard cloakroom.ShardID, until time.Duration) error {
	const leastSample = 2048
	before, seen := slices.Clone(c.Fields), 0
	var last cloakroom.RecordToken
	for {
		tokens, err := manager.Cluster.ListLiving(ctx, shard, last)
		if err != nil || len(tokens) == 0 {
			return err
		}
		for some := range slices.Chunk(tokens, store.BatchSize) {
			if seen >= leastSample && manager.Uptime() > until {
				c.extrapolate(before, last)
				return nil
			}
			if err := c.batch.Read(ctx, manager.Store, shard, cloakroom.Lease, some); err != nil {
				return err
			}
			for i := range some {
				c.count(i)
			}
			last, seen = some[len(some)-1], seen+len(some)
		}
	}
}

// count adds the unexpired values of subject i of the batch.
func (c *census) count(i int) {
	for v := range c.batch.Values(i) {
		if v.EndedBy(c.batch.Now()) {
			continue
		}
		at, _ := slices.BinarySearch(c.batch.Rules.Declared, v.Field.Number)
		f := &c.Fields[at]
		f.Stored++
		end := f.after.ExpiryOf(&v.Header)
		if f.after.EndsEarly(&v.Header) {
			f.kept++
			f.first = min(cmp.Or(f.first, end), end)
		}
		if !v.EndedBy(end) {
			f.Shortened++
			if int64(end) <= f.From.Unix() {
				f.Hidden++
			}
		}
	}
}

// extrapolate scales the counts added since before, which cover the tokens up to last, to the whole shard.
func (c *census) extrapolate(before []censusField, last cloakroom.RecordToken) {
	share := partUpTo(last)
	scale := func(from, to int) int { return from + int(float64(to-from)/share) }
	for i, b := range before {
		f := &c.Fields[i]
		f.Stored, f.Shortened, f.Hidden = scale(b.Stored, f.Stored), scale(b.Shortened, f.Shortened), scale(b.Hidden, f.Hidden)
		f.kept = scale(b.kept, f.kept)
	}
	c.Estimated = true
}

// describeReach tells an approver how many values a change affects. A shard that is down does not block the
// change, because the change may be needed to revert a mistake.
func (s *Manager) describeReach(ctx context.Context, change *directory.SetSchema) (lines []string) {
	ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	var c census
	if c.take(ctx, s, change) != nil {
		return []string{"The stored values that this ends earlier or retires could not be counted. Try 'cloakroom schema preview' before you approve."}
	}
	about := ""
	if c.Estimated {
		about = "about "
	}
	for _, f := range c.Fields {
		lines = append(lines, fmt.Sprintf("The field %s has %s%d values. %d expire earlier, %d of them 24 hours after the change.",
			f.Name, about, f.Stored, f.Shortened, f.Hidden))
	}
	for _, f := range c.Longer {
		if f.Kept > 0 {
			lines = append(lines, fmt.Sprintf("Values of the field %s that keep their expiry until they are written again: %s%d.", f.Name, about, f.Kept))
		}
	}
	for _, f := range c.Retired {
		lines = append(lines, fmt.Sprintf("The field %s has %s%d values that reads will no longer show.", f.Name, about, f.Stored))
	}
	return lines
}

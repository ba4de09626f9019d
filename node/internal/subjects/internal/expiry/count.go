package expiry

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/subjects/internal/store"
)

const (
	notice     = 30 * 24 * 3600 // how far a count looks ahead, in seconds
	countEvery = 6 * time.Hour  // time between counts if nobody asks for one
	// After a count, the counter pauses that long for each subject, and at most an hour. The duration of the count
	// would be a bad measure, because it may have waited for a shard.
	pausePerSubject = time.Millisecond
	// maxIndexWait is how long a count waits for the search index. Logins need that, and a count would take a third
	// of the processor.
	maxIndexWait = 10 * time.Minute
)

// Counter counts the values that expire soon and the people who wait for a claim, in all shards. It reads only the headers of records.
type Counter struct {
	Config
	indexing func() bool // the node is building its search index
	asked    chan struct{}
	outdated chan struct{} // ends the pause after a count, because the schema has changed
	last     atomic.Pointer[sysapi.Expiring]

	// Only Run uses these.
	pacer    wait.Pacer
	subjects int // in the latest count
}

// NewCounter returns a Counter. It counts only while [Counter.Run] is running, and lets a search index be built first.
func NewCounter(cfg Config, indexing func() bool) *Counter {
	c := &Counter{Config: cfg, indexing: indexing, asked: make(chan struct{}), outdated: make(chan struct{})}
	c.last.Store(new(sysapi.Expiring))
	return c
}

// Latest returns the last complete count. If the counter is idle, it starts a new one, and waits up to timeout for that.
// After a change of the schema, it does not wait for the end of the counter's pause.
func (c *Counter) Latest(timeout time.Duration) *sysapi.Expiring {
	before := c.last.Load()
	var outdated chan struct{}
	if !before.Counted.IsZero() && before.Schema != c.Access.Rules().View.Schema.Epoch {
		outdated = c.outdated
	}
	select {
	case c.asked <- struct{}{}:
	case outdated <- struct{}{}:
	default:
		return before
	}
	wait.Until(context.Background(), timeout, func() bool { return c.last.Load() != before })
	return c.last.Load()
}

// Run counts until ctx ends.
func (c *Counter) Run(ctx context.Context) {
	for pause := time.Duration(0); c.awaitTurn(ctx, pause); {
		wait.Until(ctx, maxIndexWait, func() bool { return !c.indexing() })
		result, err := c.count(ctx)
		if err != nil { // a shard does not answer, which the status shows
			_ = wait.For(ctx, time.Minute) // the loop checks ctx
			pause = 0
			continue
		}
		c.last.Store(result)
		pause = min(time.Duration(c.subjects)*pausePerSubject, time.Hour)
	}
}

// awaitTurn pauses, and then waits until the next count is wanted. It returns false if ctx has ended.
func (c *Counter) awaitTurn(ctx context.Context, pause time.Duration) bool {
	if pause > 0 {
		select {
		case <-ctx.Done():
			return false
		case <-c.outdated:
			return true
		case <-time.After(pause):
		}
	}
	select {
	case <-ctx.Done():
		return false
	case <-c.asked:
	case <-time.After(countEvery):
	}
	return true
}

func (c *Counter) count(ctx context.Context) (*sysapi.Expiring, error) {
	k, counted := store.Batch{Rules: c.Access.Rules()}, c.Cluster.Now().UTC().Truncate(time.Second)
	c.pacer = wait.Pacer{Reads: c.Reads}
	c.subjects = 0
	fields := make([]sysapi.ExpiringField, len(k.Rules.ByNumber))
	people := &signUps{days: map[cloakroom.Domain]*[signUpDays]signUpDay{}}
	for _, shard := range k.Rules.View.Shards {
		after, err := c.countSome(ctx, &k, shard.ID, cloakroom.RecordToken{}, fields, people)
		for err == nil && after != (cloakroom.RecordToken{}) {
			after, err = c.countSome(ctx, &k, shard.ID, after, fields, people)
		}
		if err != nil {
			return nil, err
		}
	}
	fields = slices.DeleteFunc(fields, func(f sysapi.ExpiringField) bool { return f.Values == 0 })
	return &sysapi.Expiring{Counted: counted, Fields: fields, Schema: k.Rules.View.Schema.Epoch, Unclaimed: people.result()}, nil
}

// countSome adds the next subjects of a shard to fields and people. It returns the last one's record token, or zero if none was left.
func (c *Counter) countSome(ctx context.Context, k *store.Batch, shard cloakroom.ShardID, after cloakroom.RecordToken, fields []sysapi.ExpiringField, people *signUps) (last cloakroom.RecordToken, err error) {
	ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	c.pacer.Yield()
	tokens, err := c.Cluster.ListLiving(ctx, shard, after)
	if err != nil || len(tokens) == 0 {
		return last, err
	}
	c.subjects += len(tokens)
	for some := range slices.Chunk(tokens, store.BatchSize) {
		c.pacer.Yield()
		if err := k.Read(ctx, c.Store, shard, cloakroom.Lease, some); err != nil {
			return last, err
		}
		for i := range some {
			head, there := k.Subject(i)
			if !there {
				continue
			}
			people.add(k, i, &head)
			if !head.IsProvisional() {
				countSubject(k, i, fields)
			}
		}
	}
	return tokens[len(tokens)-1], ctx.Err()
}

// countSubject adds the values of subject i to fields, which has an element for each field number.
func countSubject(k *store.Batch, i int, fields []sysapi.ExpiringField) {
	for v := range k.Values(i) {
		if v.Field.Retired || v.EndedBy(k.Now()) || !v.EndedBy(k.Now()+notice) {
			continue
		}
		f, end := &fields[v.Field.Number], dates.FromUnix(v.Field.ExpiryOf(&v.Header))
		if f.Values == 0 || end.Before(f.First) {
			f.Field, f.First = v.Field.Name, end
		}
		f.Values++
		if v.Field.Outdated(&v.Header) {
			f.Outdated++
		}
		if from := v.Field.Pending(k.Now()); from != 0 && isShortened(&v, k.Now()) {
			f.Shortened++
			f.From = dates.FromUnix(from)
		}
	}
}

// isShortened reports whether the pending cut of its field ends a value earlier.
func isShortened(v *store.Value, now uint32) bool {
	before := directory.WithoutPending(v.Field.Field, now)
	h := &v.Header
	return before.End(h.Expiry, h.Collected, h.Written) != v.Field.ExpiryOf(h)
}

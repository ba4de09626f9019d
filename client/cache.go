package client

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/internal/wait"
)

// CacheConfig makes [Client.Resolve] keep what it was answered and answer it
// again, for as long as a stream of changes says that it still holds.
//
// An erased value is served no longer than Silence after its erasure was
// acknowledged, whatever happens to the stream, the network or the server;
// normally for half a second. For a value that was replaced the length of a
// read lease comes on top (3 s), as for any read with the level lease. A value
// whose time is over is served no longer than MaxAge. Reads that are linearizable,
// or that name an index in [Query.After], are never answered from the cache, and
// this client sees its own writes immediately. Values are kept in this process, in clear.
type CacheConfig struct {
	// Bytes is the most that the cache holds on the heap, bookkeeping included;
	// 32 MiB. A cache of under 320 KiB can exceed it by up to 160 KiB.
	Bytes int64
	// MaxAge is how long an answer is kept; 1 min.
	MaxAge time.Duration
	// Silence is how long the cache goes on after the last moment for which the
	// server vouched; 5 s, at least 2 s. Then all of it is dropped.
	Silence time.Duration
	// Required makes [New] fail if the cluster refuses the stream of changes. New
	// then waits for the answer, for twice Silence at most. It succeeds if none comes.
	Required bool
}

const (
	defaultCacheBytes = 32 << 20
	defaultMaxAge     = time.Minute
	minCacheBytes     = 200
	// fixedBytes is what an empty cache takes, mostly for the times of events.
	fixedBytes = 8*buckets + 32<<10
)

// withDefaults returns the configuration filled up, and every fault in it.
func (cfg CacheConfig) withDefaults() (CacheConfig, error) {
	if cfg.Bytes == 0 {
		cfg.Bytes = defaultCacheBytes
	}
	if cfg.MaxAge == 0 {
		cfg.MaxAge = defaultMaxAge
	}
	if cfg.Silence == 0 {
		cfg.Silence = defaultSilence
	}
	var faults []error
	if cfg.Bytes < minCacheBytes || cfg.MaxAge < 0 {
		faults = append(faults, errors.New("the cache's size or age is too small"))
	}
	if cfg.Silence < minSilence {
		faults = append(faults, fmt.Errorf("the cache's silence is under %v", minSilence))
	}
	return cfg, errors.Join(faults...)
}

// buckets is how many times of events are kept, by pseudonym: those that share
// one lose an answer now and then.
const buckets = 1 << 14

// cache keeps answers. Whether one still holds is decided when it is looked up,
// by times alone; what stands in the store may be as old as it likes. DESIGN.md
// has the argument.
type cache struct {
	cfg  CacheConfig
	base time.Time // of the times below, which are ns since

	known  atomic.Pointer[moment] // every erasure acknowledged before has been told
	hold   atomic.Int64           // how long after an event a read may still be answered from before
	reset  atomic.Int64           // the last gap
	events [buckets]atomic.Int64  // the last event of a pseudonym of the bucket

	store  store
	seed   maphash.Seed
	hits   atomic.Uint64
	misses atomic.Uint64

	refusal  atomic.Pointer[error] // why the cluster refuses the stream; nil: it does not
	answered chan struct{}         // closed when it first grants or refuses it

	cancel context.CancelFunc
	done   sync.WaitGroup
}

// CacheStats are the counters of a cache.
type CacheStats struct {
	Hits, Misses uint64 // ids
	Live         bool   // the stream says that what is kept holds
}

// CacheStats returns the counters, zero without a cache.
func (c *Client) CacheStats() CacheStats {
	if c.cache == nil {
		return CacheStats{}
	}
	return CacheStats{Hits: c.cache.hits.Load(), Misses: c.cache.misses.Load(), Live: c.cache.live(time.Now())}
}

// CacheErr returns why the cluster refuses the cache its stream of changes, or nil.
// The error matches [cloakroom.ErrDenied] if the grant lacks the action "events".
func (c *Client) CacheErr() error {
	if c.cache == nil {
		return nil
	}
	return c.cache.err()
}

func (k *cache) err() error {
	if err := k.refusal.Load(); err != nil {
		return *err
	}
	return nil
}

// awaitStream waits until the cluster grants or refuses the stream, and returns
// the refusal. A cluster that is down must not keep a program from starting.
func (k *cache) awaitStream() error {
	select {
	case <-k.answered:
	case <-time.After(2 * k.cfg.Silence): // enough to get past one vanished node
	}
	return k.err()
}

// startCache begins to follow the stream of changes. [Client.Close] ends it.
func (c *Client) startCache(cfg CacheConfig) *cache {
	ctx, cancel := context.WithCancel(context.Background())
	// A minute back, so that a time of 0 lies before everything.
	k := &cache{cfg: cfg, base: time.Now().Add(-time.Minute), answered: make(chan struct{}), seed: maphash.MakeSeed(), cancel: cancel}
	k.store.limit = max(cfg.Bytes-fixedBytes, cfg.Bytes/2)
	k.done.Go(func() { k.follow(ctx, c) }) // close stops both
	k.done.Go(func() { k.guard(ctx) })
	return k
}

func (k *cache) close() {
	k.cancel()
	k.done.Wait()
	k.known.Store(nil) // nothing more is kept
	k.store.clear()
}

// refused is how long the cache waits after the server said that it may not
// watch, or not any more: a grant may be mended.
const refused = 10 * time.Second

// follow takes in the stream. It warns once each time that the cluster begins
// to refuse it.
func (k *cache) follow(ctx context.Context, c *Client) {
	answered := sync.OnceFunc(func() { close(k.answered) })
	for ctx.Err() == nil {
		err := c.watch(ctx, Watch{Silence: k.cfg.Silence}, func(e *Event) error {
			k.refusal.Store(nil)
			answered()
			return k.take(e)
		})
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, cloakroom.ErrDenied) {
			err = fmt.Errorf(`the token's grant needs the action "events": %w`, err)
		}
		err = fmt.Errorf("start cache: %w", err)
		if k.refusal.Swap(&err) == nil {
			c.cfg.Logger.Warn("cloakroom: the cache is off, so every resolve asks the cluster", "error", err)
		}
		answered()
		wait.For(ctx, refused) //nolint:errcheck // ends with ctx
	}
}

// guard frees the answers that are too old, and all of them when the stream has
// been silent for too long. They would not be served, but must not stay in memory.
func (k *cache) guard(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			if k.live(now) {
				k.store.expire(k.since(now) - int64(k.cfg.MaxAge))
			} else {
				k.store.clear()
			}
		}
	}
}

// take takes one event in. What it tells of is noted before Known is.
func (k *cache) take(e *Event) error {
	now := k.since(time.Now())
	if e.hello {
		// Twice the lease, since clocks may go at different rates.
		k.hold.Store(max(k.hold.Load(), int64(2*e.lease)))
	}
	if e.Reset {
		k.reset.Store(now)
		k.store.clear()
	}
	for _, list := range [...][]cloakroom.Pseudonym{e.Erased, e.Changed} {
		for _, id := range list {
			k.events[bucket(id)].Store(now)
		}
	}
	if !e.Known.IsZero() {
		m := k.moment(e.Known)
		k.known.Store(&m)
	}
	return nil
}

// moment is a time by two clocks, in ns: the monotonic one stands still while
// the machine sleeps, the wall clock can be set.
type moment struct{ monotonic, wall int64 }

func (k *cache) moment(t time.Time) moment { return moment{k.since(t), t.UnixNano()} }

func bucket(id cloakroom.Pseudonym) int { return int(binary.LittleEndian.Uint16(id[:]) % buckets) }

func (k *cache) since(t time.Time) int64 { return int64(t.Sub(k.base)) }

// live reports whether the stream vouched for a moment that is not too long
// ago, by either clock.
func (k *cache) live(now time.Time) bool {
	known, at, silence := k.known.Load(), k.moment(now), int64(k.cfg.Silence)
	return known != nil && at.monotonic-known.monotonic < silence && at.wall-known.wall < silence
}

// holds reports whether an answer that was asked for at begun still holds for
// id, or may be kept: no event about it came later, nor so shortly before that
// another node could still have answered from before.
func (k *cache) holds(id cloakroom.Pseudonym, begun, now int64) bool {
	hold := k.hold.Load()
	return now-begun < int64(k.cfg.MaxAge) && begun > k.reset.Load()+hold && begun > k.events[bucket(id)].Load()+hold
}

// forget has the next read of id ask the server: this client has just written
// it, and its event may take a moment.
func (c *Client) forget(id cloakroom.Pseudonym) {
	if k := c.cache; k != nil {
		k.events[bucket(id)].Store(k.since(time.Now()))
	}
}

// key names what is asked of a subject. The actor, which has no zero byte, goes before it.
func (q *Query) key() string {
	return "\x00" + q.Form + "\x00" + q.Purpose + "\x00" + strings.Join(q.Fields, "\x00")
}

// cacheable reports whether an answer may be as old as the cache's.
func (q *Query) cacheable() bool { return q.Level == cloakroom.Lease && q.After == "" }

func (k *cache) slot(id cloakroom.Pseudonym, query string) uint64 {
	var h maphash.Hash
	h.SetSeed(k.seed)
	h.Write(id[:])
	h.WriteString(query)
	return h.Sum64()
}

// lookup moves the ids that the cache can answer into the result and returns
// the others, in the same memory.
func (k *cache) lookup(ids []cloakroom.Pseudonym, query string, result *Resolved) []cloakroom.Pseudonym {
	now := time.Now()
	if !k.live(now) {
		k.misses.Add(uint64(len(ids)))
		return ids
	}
	at := k.since(now)
	rest := ids[:0]
	for _, id := range ids {
		if e := k.store.get(k.slot(id, query)); e != nil && e.id == id && e.query == query && k.holds(id, e.begun, at) {
			result.Subjects[id] = e.unpack()
		} else {
			rest = append(rest, id)
		}
	}
	k.hits.Add(uint64(len(ids) - len(rest)))
	k.misses.Add(uint64(len(rest)))
	return rest
}

// keep takes the subjects of an answer in that was asked for at begun. What is
// missing is not kept: nobody tells when it comes about.
func (k *cache) keep(asked []cloakroom.Pseudonym, query string, begun time.Time, result *Resolved) {
	now := time.Now()
	if !k.live(now) {
		return
	}
	at, since := k.since(now), k.since(begun)
	for _, id := range asked {
		fields, found := result.Subjects[id]
		if !found || !k.holds(id, since, at) {
			continue
		}
		k.store.put(&kept{id: id, query: query, begun: since, fields: pack(fields), slot: k.slot(id, query)})
	}
}

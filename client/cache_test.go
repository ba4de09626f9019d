package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
)

// cached is a client with a cache, its event stream, and the value that the fake server returns.
type cached struct {
	t      *testing.T
	client *Client
	server *fakeServer
	stream *io.PipeWriter
	begun  time.Time

	mu    sync.Mutex
	value string // the server returns it for every subject
	asked int    // number of ids that the server was asked for
	slow  chan struct{}
}

// withCache runs a test in a bubble with a stream that has begun and is alive.
func withCache(t *testing.T, cfg CacheConfig, test func(*cached)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cached{t: t, server: newFakeServer(), value: "Ada", begun: time.Now()}
		c.server.resolve = func(ids []string) string {
			c.mu.Lock()
			c.asked += len(ids)
			value, slow := c.value, c.slow
			c.mu.Unlock()
			if slow != nil {
				<-slow
			}
			var subjects []string
			for _, id := range ids {
				subjects = append(subjects, fmt.Sprintf(`%q:{"name":%q}`, id, value))
			}
			return `{"subjects":{` + strings.Join(subjects, ",") + `},"missing":[]}`
		}
		c.client = c.server.client(t, &cfg)
		defer c.client.Close()
		c.stream = <-c.server.streams
		c.say(hello + reset + alive(0))
		c.pass(7 * time.Second) // the cache stores nothing for a while after a reset
		test(c)
	})
}

func (c *cached) say(text string) {
	io.WriteString(c.stream, text)
	synctest.Wait()
}

// pass advances time while the server sends an "alive" event every second.
func (c *cached) pass(d time.Duration) {
	for ; d > 0; d -= time.Second {
		<-time.After(min(d, time.Second))
		c.say(alive(time.Since(c.begun)))
	}
}

// silent advances time while the server sends nothing.
func (c *cached) silent(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

var nameQuery = Query{Fields: []string{"name"}}

// resolve returns the value of a subject and whether the server was asked.
func (c *cached) resolve(id string, q Query) (value string, asked bool) {
	c.t.Helper()
	c.mu.Lock()
	before := c.asked
	c.mu.Unlock()
	got, err := c.client.Resolve(c.t.Context(), []cloakroom.Pseudonym{parse(c.t, id)}, q)
	if err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return got.Subjects[parse(c.t, id)]["name"].Text(), c.asked > before
}

// want resolves a subject, and checks the value and whether the server was asked.
func (c *cached) want(what, id, value string, asked bool) {
	c.t.Helper()
	if got, was := c.resolve(id, nameQuery); got != value || was != asked {
		c.t.Errorf("%s: got %q, server asked %v; want %q, %v", what, got, was, value, asked)
	}
}

// held returns the number of bytes in the cache.
func (c *cached) held() int64 {
	s := &c.client.cache.store
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.bytes
}

// set changes the value that the server returns.
func (c *cached) set(value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.value = value
}

func TestTheCacheAnswersOnlyARepeatOfTheSameSubjectAndQuery(t *testing.T) {
	withCache(t, CacheConfig{}, func(c *cached) {
		c.want("first", adaID, "Ada", true)
		c.set("other")
		c.want("again", adaID, "Ada", false)
		c.want("another subject", graceID, "other", true)
		for name, q := range map[string]Query{
			"other fields": {Fields: []string{"name", "email"}}, "another form": {Fields: []string{"name"}, Form: "masked"},
			"another purpose": {Fields: []string{"name"}, Purpose: "support"},
			"linearizable":    {Fields: []string{"name"}, Level: cloakroom.Linearizable},
			"after a write":   {Fields: []string{"name"}, After: "index"},
		} {
			if got, asked := c.resolve(adaID, q); !asked || got != "other" {
				t.Errorf("%s: answered from the cache", name)
			}
		}
		if got, want := c.client.CacheStats(), (CacheStats{Hits: 1, Misses: 5, Live: true}); got != want {
			t.Errorf("stats %+v, want %+v", got, want)
		}
	})
}

// A caller that modifies an answer does not change what other callers get.
func TestCachedAnswersAreCopies(t *testing.T) {
	withCache(t, CacheConfig{}, func(c *cached) {
		id := parse(t, adaID)
		for range 3 {
			got, err := c.client.Resolve(c.t.Context(), []cloakroom.Pseudonym{id}, nameQuery)
			if err != nil || got.Subjects[id]["name"].Text() != "Ada" {
				t.Fatalf("got %v, %v", got.Subjects[id]["name"].Text(), err)
			}
			got.Subjects[id]["name"] = Text("mine")
		}
	})
}

func TestAChangeEventStopsTheCacheFromServingASubjectForTwoLeases(t *testing.T) {
	for name, event := range map[string]string{
		"changed": changes("c1", nil, []string{graceID, adaID}),
		"erased":  changes("c1", []string{adaID}, nil),
		"reset":   reset,
	} {
		t.Run(name, func(t *testing.T) {
			withCache(t, CacheConfig{}, func(c *cached) {
				c.want("before", adaID, "Ada", true)
				c.say(event)
				c.set("new")
				c.want("after", adaID, "new", true)
				// For two lease lengths another node may still return the old value, so nothing read in that time is cached.
				c.want("immediately again", adaID, "new", true)
				c.pass(5 * time.Second)
				c.want("within two leases", adaID, "new", true)
				c.pass(2 * time.Second)
				c.want("later", adaID, "new", true)
				c.want("later again", adaID, "new", false)
			})
		})
	}
}

func TestAnAnswerIsNotReusedIfItsSubjectWasErasedDuringTheRequest(t *testing.T) {
	withCache(t, CacheConfig{}, func(c *cached) {
		c.slow = make(chan struct{})
		done := make(chan string)
		go func() {
			got, _ := c.resolve(adaID, nameQuery)
			done <- got
		}()
		synctest.Wait()
		c.say(changes("c1", []string{adaID}, nil))
		close(c.slow)
		<-done
		c.set("new")
		c.want("after", adaID, "new", true)
	})
}

func TestTheCacheIsEmptiedWhenTheEventStreamStaysSilent(t *testing.T) {
	withCache(t, CacheConfig{Silence: 3 * time.Second}, func(c *cached) {
		c.want("before", adaID, "Ada", true)
		c.silent(2900 * time.Millisecond)
		c.want("within the silence", adaID, "Ada", false)
		c.set("new")
		c.silent(100 * time.Millisecond)
		c.want("after it", adaID, "new", true)
		c.silent(2 * time.Second)
		if n := c.held(); n != 0 {
			t.Errorf("%d bytes of values stay in memory", n)
		}
		if c.client.CacheStats().Live {
			t.Error("still live")
		}
	})
}

// A delayed "alive" event counts from when the server sent it, not from when it arrived.
func TestTheCacheDatesADelayedAliveEventFromWhenItWasSent(t *testing.T) {
	withCache(t, CacheConfig{Silence: 3 * time.Second}, func(c *cached) {
		c.want("before", adaID, "Ada", true)
		c.set("new")
		said := time.Since(c.begun)
		c.silent(2 * time.Second)
		c.say(alive(said))
		c.silent(1500 * time.Millisecond)
		c.want("after 3.5 s", adaID, "new", true)
	})
}

func TestTheCacheDropsAnswersAfterMaxAge(t *testing.T) {
	withCache(t, CacheConfig{MaxAge: 10 * time.Second}, func(c *cached) {
		c.want("first", adaID, "Ada", true)
		c.set("new")
		c.pass(9 * time.Second)
		c.want("young", adaID, "Ada", false)
		c.pass(time.Second)
		c.want("old", adaID, "new", true)
		c.pass(2 * time.Second)
		c.want("after the old answer was freed", adaID, "new", false)
		c.pass(10 * time.Second)
		if n := c.held(); n != 0 {
			t.Errorf("%d bytes of values stay in memory", n)
		}
	})
}

func TestAClientSeesItsOwnWrites(t *testing.T) {
	withCache(t, CacheConfig{}, func(c *cached) {
		c.want("first", adaID, "Ada", true)
		c.set("new")
		c.client.invalidate(parse(t, adaID))
		c.want("after a write", adaID, "new", true)
	})
}

func TestACacheIsBypassedIfItsEventStreamIsDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeServer()
		f.refuse = func(int) (int, string) { return 403, "denied" }
		f.resolve = func(ids []string) string { return `{"subjects":{"` + ids[0] + `":{}},"missing":[]}` }
		client := f.client(t, &CacheConfig{})
		defer client.Close()
		<-time.After(25 * time.Second)
		for range 2 {
			if _, err := client.Resolve(t.Context(), []cloakroom.Pseudonym{parse(t, adaID)}, nameQuery); err != nil {
				t.Fatal(err)
			}
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if got := client.CacheStats(); got != (CacheStats{Misses: 2}) || len(f.cursors) != 3 {
			t.Errorf("stats %+v after %d tries, want 2 misses after 3", got, len(f.cursors))
		}
	})
}

func TestARefusedCacheWarnsOnceAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeServer()
		f.refuse = func(n int) (int, string) {
			if n > 3 {
				return 0, ""
			}
			return 403, "denied"
		}
		var log strings.Builder
		c, err := New(Config{Addr: "localhost:1", Transport: f, Cache: &CacheConfig{}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		stream := <-f.streams
		if err := c.CacheErr(); !errors.Is(err, cloakroom.ErrDenied) || strings.Count(log.String(), "events") != 1 {
			t.Errorf("got %v, and the log %q", err, &log)
		}
		io.WriteString(stream, hello)
		synctest.Wait()
		if err := c.CacheErr(); err != nil {
			t.Errorf("with the right: %v", err)
		}
	})
}

func TestARequiredCacheFailsNewOnlyIfRefused(t *testing.T) {
	for status, want := range map[int]error{403: cloakroom.ErrDenied, 401: cloakroom.ErrUnauthenticated, 503: nil, 0: nil} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeServer()
			f.refuse = func(int) (int, string) { return status, "other" }
			if status == 0 {
				go func() { io.WriteString(<-f.streams, hello) }()
			}
			begun := time.Now()
			c, err := New(Config{Addr: "localhost:1", Transport: f, Cache: &CacheConfig{Required: true}, Logger: slog.New(slog.DiscardHandler)})
			if waited := time.Since(begun); !errors.Is(err, want) || (waited > 0) != (status == 503) {
				t.Errorf("status %d: got %v after %v, want %v", status, err, waited, want)
			}
			if err == nil {
				c.Close()
			}
		})
	}
}

// While a machine sleeps its monotonic clock may stand still.
func TestTheCacheIsBypassedAfterTheMachineWasSuspended(t *testing.T) {
	withCache(t, CacheConfig{}, func(c *cached) {
		c.want("before", adaID, "Ada", true)
		c.set("new")
		known := *c.client.cache.known.Load()
		known.wall -= int64(time.Minute)
		c.client.cache.known.Store(&known)
		c.want("after", adaID, "new", true)
	})
}

// Two subjects whose keys collide are told apart.
func TestAKeyCollisionDoesNotReturnAnotherSubjectsAnswer(t *testing.T) {
	withCache(t, CacheConfig{}, func(c *cached) {
		c.want("first", adaID, "Ada", true)
		c.set("Grace")
		k, key := c.client.cache, nameQuery.key()
		e := k.store.get(k.slots(key, parse(t, adaID))...)[0]
		for _, query := range []string{key, "other"} {
			k.store.put(&cacheEntry{id: e.id, query: e.query, begun: e.begun, fields: e.fields, slot: k.slots(query, parse(t, graceID))[0]})
		}
		c.want("another subject", graceID, "Grace", true)
	})
}

func TestNewReportsEveryFaultOfABadCacheConfig(t *testing.T) {
	_, err := New(Config{Addr: "localhost:1", Transport: newFakeServer(), Cache: &CacheConfig{Bytes: 1, Silence: time.Second, MaxAge: -1}})
	if err == nil || !strings.Contains(err.Error(), "size or age") || !strings.Contains(err.Error(), "silence") {
		t.Errorf("got %v", err)
	}
}

// simCluster simulates two nodes: events come from one that applies writes immediately, reads from one that is up to a lease behind. Each
// subject's value is a number that only grows; at records when a value was acknowledged.
type simCluster struct {
	mu     sync.Mutex
	ids    []string
	values []int
	behind []int // what the other node answers
	acked  [][]time.Time
	log    []string // erased or changed
	said   int      // how many log entries the client has received
}

// Whatever the network does to the event stream, no read returns a value whose replacement was acknowledged more than
// CacheConfig.Silence ago.
func TestNoReplacedValueIsServedForLong(t *testing.T) {
	seed := rand.Uint64()
	hits := uint64(0)
	for run := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			hits += serveFromCache(t, rand.New(rand.NewPCG(seed, run)))
			if t.Failed() {
				t.Fatalf("seed %d, run %d", seed, run)
			}
		})
	}
	if hits == 0 {
		t.Errorf("seed %d: the cache never answered", seed)
	}
}

func serveFromCache(t *testing.T, rng *rand.Rand) (hits uint64) {
	const lease, silence, subjects = 3 * time.Second, 4 * time.Second, 8
	w := &simCluster{}
	for i := range subjects {
		w.ids = append(w.ids, fmt.Sprintf("%08x-8c3f-4a1e-9d7a-0f6f3c1b2a4d", i<<8|i))
		w.values, w.behind, w.acked = append(w.values, 0), append(w.behind, 0), append(w.acked, []time.Time{time.Now()})
	}
	f := newFakeServer()
	f.resolve = w.read
	down := time.Now()
	f.refuse = func(int) (int, string) {
		if time.Now().Before(down) {
			return 503, "starting"
		}
		return 0, ""
	}
	client := f.client(t, &CacheConfig{Silence: silence, Bytes: 1 << 16})
	defer func() {
		client.Close()
		<-time.After(10 * time.Second) // streams find out, writes end
	}()
	for range 400 {
		select {
		case s := <-f.streams:
			go w.sendEvents(s, rand.New(rand.NewPCG(rng.Uint64(), 0)))
		default:
		}
		<-time.After(time.Duration(rng.IntN(400)) * time.Millisecond)
		if rng.IntN(12) == 0 {
			go w.write(rng.IntN(subjects), time.Duration(rng.IntN(int(lease))))
		}
		w.check(t, client, rng.IntN(subjects), silence)
		if rng.IntN(100) == 0 {
			f.mu.Lock()
			down = time.Now().Add(20 * time.Second)
			f.mu.Unlock()
		}
	}
	return client.CacheStats().Hits
}

// read answers from the node that is behind.
func (w *simCluster) read(ids []string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var subjects []string
	for _, id := range ids {
		for i := range w.ids {
			if w.ids[i] == id {
				subjects = append(subjects, fmt.Sprintf(`%q:{"name":"%d"}`, id, w.behind[i]))
			}
		}
	}
	return `{"subjects":{` + strings.Join(subjects, ",") + `},"missing":[]}`
}

// write replaces a value: first on the node that sends events, then on the other node. Then it acknowledges the write.
func (w *simCluster) write(i int, lag time.Duration) {
	w.mu.Lock()
	w.values[i]++
	value := w.values[i]
	w.acked[i] = append(w.acked[i], time.Time{})
	w.log = append(w.log, w.ids[i])
	w.mu.Unlock()
	<-time.After(lag)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.behind[i] = max(w.behind[i], value)
	w.acked[i][value] = time.Now()
}

// sendEvents sends one event stream over a network that delays events and sometimes drops the connection. Events that the client missed
// are sent again on the next stream.
func (w *simCluster) sendEvents(s *io.PipeWriter, rng *rand.Rand) {
	defer s.Close()
	begun := time.Now()
	text := hello
	w.mu.Lock()
	if rng.IntN(2) == 0 {
		text, w.said = text+reset, len(w.log)
	}
	upTo := w.said
	w.mu.Unlock()
	bad := rng.IntN(2) == 0
	for range 5 + rng.IntN(100) {
		if bad || rng.IntN(20) == 0 {
			<-time.After(time.Duration(rng.IntN(4500)) * time.Millisecond)
		}
		if _, err := io.WriteString(s, text); err != nil {
			return
		}
		<-time.After(500 * time.Millisecond)
		w.mu.Lock()
		w.said = max(w.said, upTo)
		text = ""
		if changed := w.log[upTo:]; len(changed) > 0 {
			text = changes("c", changed, nil)
		}
		text, upTo = text+alive(time.Since(begun)), len(w.log)
		w.mu.Unlock()
	}
}

func (w *simCluster) check(t *testing.T, client *Client, i int, silence time.Duration) {
	got, err := client.Resolve(t.Context(), []cloakroom.Pseudonym{parse(t, w.ids[i])}, nameQuery)
	if err != nil {
		t.Fatal(err)
	}
	var value int
	fmt.Sscan(got.Subjects[parse(t, w.ids[i])]["name"].Text(), &value)
	w.mu.Lock()
	defer w.mu.Unlock()
	if value+1 >= len(w.acked[i]) {
		return
	}
	if at := w.acked[i][value+1]; !at.IsZero() && time.Since(at) > silence {
		t.Errorf("a value that was replaced %v ago", time.Since(at))
	}
}

func TestTheCacheServesOnlyTheTokenOfItsStream(t *testing.T) {
	type callerKey struct{}
	synctest.Test(t, func(t *testing.T) {
		c := &cached{t: t, server: newFakeServer(), begun: time.Now()}
		c.server.resolve = func(ids []string) string {
			c.asked++
			return fmt.Sprintf(`{"subjects":{%q:{"name":"Ada"}},"missing":[]}`, ids[0])
		}
		var own atomic.Value
		own.Store("staff")
		client, err := New(Config{Addr: "localhost:1", Transport: c.server, Cache: &CacheConfig{}, TokenFunc: func(ctx context.Context) (Token, error) {
			return NewToken([]byte(cmp.Or(ctx.Value(callerKey{}), own.Load()).(string)))
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		connect := func() {
			c.stream, c.begun = <-c.server.streams, time.Now()
			c.say(hello + reset + alive(0))
			c.pass(7 * time.Second)
		}
		readTwice := func(caller any, wantRequests int) {
			t.Helper()
			c.asked = 0
			for range 2 {
				_, _ = client.Names(context.WithValue(t.Context(), callerKey{}, caller), []string{"0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b"}, "name", "", Query{})
			}
			if c.asked != wantRequests {
				t.Errorf("as %v: got %d requests, want %d", caller, c.asked, wantRequests)
			}
		}
		connect()
		readTwice(nil, 1)
		readTwice("kiosk", 2)
		c.pass(time.Second)
		readTwice("staff", 0)

		own.Store("rotated")
		readTwice(nil, 2)
		c.pass(time.Second)
		connect()
		readTwice(nil, 1)
	})
}

package node_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/cluster/peer"
	"cloakroom/internal/test/ports"
	"cloakroom/internal/test/simnet"
)

// bubble runs a test in parallel with others, on a fake clock and a network in memory. Files are real.
//
// The clock moves only while every goroutine waits. Each message takes 100 to 300 µs, so requests that race still overlap.
// Outside a bubble, the same helpers use the real clock and TCP.
func bubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	sequentialBubble(t, test)
}

// runBubble runs a subtest in a bubble, because a bubble cannot have subtests.
func runBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { bubble(t, test) })
}

func sequentialBubble(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		<-time.After(time.Until(bubbleStart))
		memory := must[*simnet.Net](t)(simnet.New(simnet.Config{Seed: 1}))
		networks.Store(t, must[*simnet.Host](t)(memory.Start("127.0.0.1")))
		t.Cleanup(func() {
			networks.Delete(t)
			<-time.After(time.Minute) // memberlist does not wait for its last probes
		})
		test(t)
	})
}

// bubbleStart is later than the golden backup. A node takes the year 2000, in which bubbles begin, for a wrong clock.
var bubbleStart = time.Date(2027, 3, 10, 12, 10, 0, 0, time.UTC)

// networks maps the *testing.T of each bubble to its network.
var networks sync.Map

func inBubble(t *testing.T) bool {
	_, ok := networks.Load(t)
	return ok
}

// network returns the network on which the test's nodes and callers meet.
func network(t *testing.T) peer.Carrier {
	if memory, ok := networks.Load(t); ok {
		return memory.(peer.Carrier)
	}
	return peer.TCP()
}

var portCounter atomic.Uint32

// freePort returns an unused address.
func freePort(t *testing.T) string {
	t.Helper()
	if inBubble(t) {
		return fmt.Sprint("127.0.0.1:", 10_000+portCounter.Add(1)%50_000)
	}
	return must[[]string](t)(ports.Free(1))[0]
}

// serve starts a server on a free port, and returns its address.
func serve(t *testing.T, start func(net.Listener) error) string {
	t.Helper()
	address := freePort(t)
	if err := start(must[net.Listener](t)(network(t).Listen(address))); err != nil {
		t.Fatal(err)
	}
	return address
}

// dial returns a connection that ends with the test.
func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	conn := must[net.Conn](t)(network(t).Dial(t.Context(), address))
	t.Cleanup(func() { conn.Close() })
	return conn
}

func httpClient(t *testing.T, conf *tls.Config) *http.Client {
	carrier := network(t)
	client := &http.Client{Transport: &http.Transport{
		DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return carrier.Dial(ctx, address) },
		TLSClientConfig: conf, MaxIdleConnsPerHost: 32,
	}}
	t.Cleanup(client.CloseIdleConnections)
	return client
}

// await polls a condition every few milliseconds, for at most a minute.
func await(t *testing.T, what string, met func() bool) {
	t.Helper()
	awaitEvery(t, 5*time.Millisecond, what, met)
}

// awaitSlowly is [await] for a condition that is costly to check, and that lasts once it is met.
func awaitSlowly(t *testing.T, what string, met func() bool) {
	t.Helper()
	awaitEvery(t, slowPoll, what, met)
}

const slowPoll = 200 * time.Millisecond

func awaitEvery(t *testing.T, pause time.Duration, what string, met func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !met(); <-time.After(pause) {
		if time.Now().After(end) {
			t.Fatalf("gave up waiting until %s", what)
		}
	}
}

// clock is a wall clock that a test sets wrong, or moves forward without the timers in between.
type clock struct{ ahead atomic.Int64 }

func (c *clock) now() time.Time          { return time.Now().Add(time.Duration(c.ahead.Load())) }
func (c *clock) set(ahead time.Duration) { c.ahead.Store(int64(ahead)) }
func (c *clock) advance(d time.Duration) { c.ahead.Add(int64(d)) }

// uptime is a monotonic clock that only the test advances.
type uptime struct{ ahead atomic.Int64 }

func (u *uptime) now() time.Duration      { return time.Hour + time.Duration(u.ahead.Load()) }
func (u *uptime) advance(d time.Duration) { u.ahead.Add(int64(d)) }

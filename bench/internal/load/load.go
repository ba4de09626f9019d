// Package load is the benchmark's load generator. It sends HTTP/1.1 or Redis requests over a
// fixed number of keep-alive connections. It parses just enough of a reply to find its end, and
// checks a sample of the replies in full. It is kept lean because it shares the machine with the
// server that it measures.
//
// [Dial] a [Generator], and give a [Plan] to [Generator.Closed], [Generator.Open] or
// [Generator.Once]. A Generator is not safe for concurrent use.
//
// One thread drives all connections with epoll, as wrk and redis-benchmark do, so Dial fails on
// systems other than Linux.
package load

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Framer returns the length of the reply at the start of b, or 0 if the reply is incomplete.
// It returns an error if the reply reports a failure.
type Framer func(b []byte) (size int, err error)

// Plan holds the requests of a run. They are sent in order, and start over after the last one.
// Each connection takes the next request when it becomes free.
type Plan struct {
	Requests [][]byte
	// Build, if set, replaces Requests. It appends request number n to dst just before
	// that is sent, and is never called concurrently.
	Build func(dst []byte, n int) []byte
	Count int // number of requests that Build can build; 0: unlimited
	Items int // ids or subjects in one request
	Frame Framer
	// Check checks the whole reply to request number i. It may be nil.
	Check func(i int, reply []byte) error

	next int // the next run starts with this request, so that runs do not repeat themselves
}

// Len returns the number of requests, or 0 if it is unlimited.
func (p *Plan) Len() int {
	if p.Build != nil {
		return p.Count
	}
	return len(p.Requests)
}

// request returns the number and the bytes of the request that is sent after n others.
// It may use and grow *buf.
func (p *Plan) request(buf *[]byte, n int) (int, []byte) {
	if p.Len() > 0 {
		n %= p.Len()
	}
	if p.Build == nil {
		return n, p.Requests[n]
	}
	*buf = p.Build((*buf)[:0], n)
	return n, *buf
}

// ErrBusy means that the server could not answer just now. It may do so later.
var ErrBusy = errors.New("the server is busy")

// Config says where a generator connects to.
type Config struct {
	Addr        string
	Connections int         // default 32
	TLS         *tls.Config // nil: plain TCP
	CheckEvery  int         // check one in this many replies; default 64
}

// MaxConnections bounds Config.Connections.
const MaxConnections = 1024

func (c *Config) complete() error {
	if c.Connections == 0 {
		c.Connections = 32
	}
	if c.CheckEvery == 0 {
		c.CheckEvery = 64
	}
	var faults []error
	if c.Addr == "" {
		faults = append(faults, errors.New("no address"))
	}
	if c.Connections < 0 || c.Connections > MaxConnections {
		faults = append(faults, fmt.Errorf("%d connections, want 1 to %d", c.Connections, MaxConnections))
	}
	if c.CheckEvery < 0 {
		faults = append(faults, fmt.Errorf("check one in %d", c.CheckEvery))
	}
	return errors.Join(faults...)
}

// Result holds the measurements of one run.
type Result struct {
	Requests int64
	Items    int64
	Elapsed  time.Duration
	Checked  int64
	// Latency is in nanoseconds. In an open run it counts from the intended start of each
	// request, so that a stall shows in every request that it delays.
	Latency *hdrhistogram.Histogram

	sent int // requests, with those of the warm-up
}

// ItemsPerSecond returns the rate of the run.
func (r Result) ItemsPerSecond() float64 { return float64(r.Items) / r.Elapsed.Seconds() }

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(int64(time.Microsecond), int64(time.Minute), 3)
}

// drainTime is how long replies may take after the last request.
const drainTime = 10 * time.Second

// schedule says when the requests of one run start.
type schedule struct {
	first    int           // number of the first request
	start    time.Time     // when the run began
	measure  time.Time     // end of the warm-up
	stop     time.Time     // no request starts after it
	interval time.Duration // time between intended starts; 0: closed loop
	every    int           // check one in this many replies
	limit    int           // requests to send at most; 0: until stop
	ended    *atomic.Bool  // if not nil, setting it moves stop to the present
}

// Generator holds the connections to one server.
type Generator struct {
	cfg    Config
	driver *driver
}

// Dial connects to the server. The caller closes the generator.
func Dial(ctx context.Context, cfg Config) (*Generator, error) {
	if err := cfg.complete(); err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	d, err := newDriver(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", cfg.Addr, err)
	}
	return &Generator{cfg: cfg, driver: d}, nil
}

// Close closes the connections.
func (g *Generator) Close() { g.driver.close() }

// Closed keeps every connection busy for d after a warm-up that is not
// counted. A failed request ends the run with an error.
func (g *Generator) Closed(ctx context.Context, plan *Plan, warmUp, d time.Duration) (Result, error) {
	return g.run(ctx, plan, warmUp, d, schedule{first: plan.next})
}

// Open sends rate requests a second, evenly spaced, whether or not the server
// keeps up; a request that finds no free connection waits for one, and the
// wait counts.
func (g *Generator) Open(ctx context.Context, plan *Plan, warmUp, d time.Duration, rate float64) (Result, error) {
	if rate <= 0 {
		return Result{}, fmt.Errorf("open run: rate %v", rate)
	}
	return g.run(ctx, plan, warmUp, d, schedule{first: plan.next, interval: time.Duration(float64(time.Second) / rate)})
}

// OpenDuring is [Generator.Open] for as long as work takes, and returns its error too.
func (g *Generator) OpenDuring(ctx context.Context, plan *Plan, rate float64, work func() error) (Result, error) {
	ended, failed := new(atomic.Bool), make(chan error, 1)
	go func() { // ends before OpenDuring returns
		defer ended.Store(true)
		failed <- work()
	}()
	res, err := g.run(ctx, plan, 0, time.Hour, schedule{first: plan.next, interval: time.Duration(float64(time.Second) / rate), ended: ended})
	return res, errors.Join(err, <-failed)
}

// Once sends every request of the plan once, as fast as the connections take them. A failed
// request ends the run with an error.
func (g *Generator) Once(ctx context.Context, plan *Plan) (Result, error) {
	if plan.Len() == 0 {
		return Result{}, errors.New("run: empty plan")
	}
	// The number of requests ends the run. The time limit only ends a run that hangs.
	return g.run(ctx, plan, 0, time.Hour, schedule{limit: plan.Len()})
}

// run completes the schedule p with its times, and carries it out.
func (g *Generator) run(ctx context.Context, plan *Plan, warmUp, d time.Duration, p schedule) (Result, error) {
	if len(plan.Requests) == 0 && plan.Build == nil || plan.Frame == nil {
		return Result{}, errors.New("run: empty plan")
	}
	start := time.Now()
	p.start, p.measure, p.stop, p.every = start, start.Add(warmUp), start.Add(warmUp+d), g.cfg.CheckEvery
	res, err := g.driver.run(ctx, plan, p)
	if err != nil {
		return Result{}, fmt.Errorf("run: %w", err)
	}
	plan.next += res.sent
	if res.Requests == 0 {
		return Result{}, fmt.Errorf("run: not one reply in time: %w", ErrBusy)
	}
	return res, nil
}

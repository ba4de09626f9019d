// Package simnet is a network in memory, for tests that run in bubbles of testing/synctest.
//
// Create a network with [New] and a [Host] for each process with [Net.Start]. Connections deliver
// bytes in order, with a delay drawn from a seed. A test can then inject faults: [Net.SetCut]
// holds or drops bytes in one direction, [Net.SetRule] closes a port, [Net.Break] resets connections, and
// [Host.Crash] and [Net.Pause] stop a host.
//
// The package starts no goroutine. Callers wait only on channels and timers of the bubble,
// so the bubble's clock keeps moving. It is safe for concurrent use. Only tests import it.
package simnet

import (
	"bytes"
	"errors"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Delay is how long bytes travel over a link: Base, and up to Jitter more,
// drawn for each write. Order is kept.
type Delay struct{ Base, Jitter time.Duration }

// Config configures a network.
type Config struct {
	Seed   uint64
	Delay  Delay  // delay of every link until [Net.SetDelay]; default 100 to 300 µs
	Window int    // bytes in flight per direction before a write blocks; default 256 KiB
	Canary []byte // must never cross the network in clear; see [Net.Leaks]
}

const (
	defaultWindow = 256 << 10
	backlog       = 128 // connections that wait to be accepted
)

// Net is a network. It creates each link on first use.
type Net struct {
	cfg Config

	mu      sync.Mutex // guards the fields below, and all hosts, links and connections
	hosts   map[string]*machine
	links   map[route]*link
	changed bell // signalled when a fault begins or ends
	leaks   []string
	stats   Stats
}

// Stats counts what happened on a network.
type Stats struct {
	Dials, Connections, Broken int
	Bytes                      int64 // bytes written
}

// route is one direction between two hosts.
type route struct{ from, to string }

// machine is the state of a host name that outlasts its incarnations.
type machine struct {
	name    string
	paused  bool
	current *Host // nil: never started, or crashed
	silent  bool  // nothing answers there, not even with a refusal
}

// New returns a network without hosts.
func New(cfg Config) (*Net, error) {
	if cfg.Delay == (Delay{}) {
		cfg.Delay = Delay{Base: 100 * time.Microsecond, Jitter: 200 * time.Microsecond}
	}
	if cfg.Window == 0 {
		cfg.Window = defaultWindow
	}
	if cfg.Delay.Base < 0 || cfg.Delay.Jitter < 0 || cfg.Window < 0 {
		return nil, errors.New("simnet: delay and window must not be negative")
	}
	return &Net{cfg: cfg, hosts: make(map[string]*machine), links: make(map[route]*link)}, nil
}

// Stats returns the counters.
func (n *Net) Stats() Stats {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.stats
}

// Leaks returns the routes on which the canary was seen.
func (n *Net) Leaks() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.leaks)
}

// machine returns the machine with that name, and creates it if necessary. The caller holds mu.
func (n *Net) machine(name string) *machine {
	p := n.hosts[name]
	if p == nil {
		p = &machine{name: name}
		n.hosts[name] = p
	}
	return p
}

// link returns the link of a route. The caller holds mu.
func (n *Net) link(from, to string) *link {
	r := route{from, to}
	l := n.links[r]
	if l == nil {
		l = &link{from: n.machine(from), to: n.machine(to), delay: n.cfg.Delay}
		n.links[r] = l
	}
	return l
}

// source returns the random generator for the next connection over l. It depends only on the
// seed, the route and the number of earlier connections on it, and not on the scheduling of other
// goroutines. The caller holds mu.
func (n *Net) source(l *link) *rand.Rand {
	l.serial++
	h := fnv.New64a()
	h.Write([]byte(l.from.name + ">" + l.to.name))
	return rand.New(rand.NewPCG(n.cfg.Seed, h.Sum64()+l.serial))
}

// inspect searches the bytes of h for the canary, also across writes. The caller holds mu.
func (n *Net) inspect(h *half, p []byte) {
	canary := n.cfg.Canary
	if len(canary) == 0 {
		return
	}
	h.tail = append(h.tail, p[:min(len(p), len(canary)-1)]...)
	if bytes.Contains(p, canary) || bytes.Contains(h.tail, canary) {
		n.leaks = append(n.leaks, h.link.from.name+" to "+h.link.to.name)
	}
	h.tail = append(h.tail, p...)
	h.tail = append(h.tail[:0], h.tail[max(0, len(h.tail)-len(canary)+1):]...)
}

// bell wakes all its waiters, like the Broadcast of a sync.Cond. Net.mu guards it.
type bell struct{ ch chan struct{} }

func (b *bell) ring() {
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// await releases mu until one of the bells rings, done is closed, or moment has come. A zero
// moment never comes.
func (n *Net) await(moment time.Time, done <-chan struct{}, a, b *bell) {
	for _, each := range []*bell{a, b} {
		if each.ch == nil {
			each.ch = make(chan struct{})
		}
	}
	first, second := a.ch, b.ch
	var alarm <-chan time.Time
	if !moment.IsZero() {
		timer := time.NewTimer(time.Until(moment))
		defer timer.Stop()
		alarm = timer.C
	}
	n.mu.Unlock()
	defer n.mu.Lock()
	select {
	case <-first:
	case <-second:
	case <-done:
	case <-alarm:
	}
}

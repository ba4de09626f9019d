package client

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	refreshEvery   = 10 * time.Second // how often a client in use repeats its DNS lookups and rebalances
	staleAfter     = 30 * time.Second // after so long without a refresh, a call waits for the lookup
	probeTimeout   = 2 * time.Second
	connectTimeout = 1500 * time.Millisecond // for one address of a name while others are untried; TCP resends after 1 s
	maxReroutes    = 16                      // limit for one call, because every DNS answer may contain new addresses

	// A call waits for a DNS lookup until that has run for lookupWait, or for shortLookupWait if the call has other nodes to try.
	lookupWait      = time.Second
	shortLookupWait = 50 * time.Millisecond
)

// route returns the known addresses and the one to ask first. It starts a refresh if one is due.
func (c *Client) route(ctx context.Context, now time.Time) (ring, *endpoint) {
	if last := c.refreshed.Load(); c.transport != nil && (last == nil || now.Sub(*last) >= refreshEvery) {
		if last == nil || now.Sub(*last) >= staleAfter {
			c.lookUp(ctx, lookupWait)
		}
		if c.refreshed.CompareAndSwap(last, new(now)) && last != nil {
			c.rebalancing.start(c.rebalance)
		}
	}
	first := c.current.Load()
	nodes := *c.known.Load()
	if !slices.Contains(nodes, first) {
		c.current.CompareAndSwap(first, nodes[0])
		first = nodes[0]
	}
	return nodes, first
}

// reroute repeats the DNS lookups for a call whose attempts have brought no answer. It returns nodes with any new addresses
// inserted after latest, so that they are asked next.
func (c *Client) reroute(ctx context.Context, call *call, nodes ring, latest *endpoint, attempts int) ring {
	switch {
	case attempts > maxReroutes, call.trial != nil: // a trial begins with a lookup
		return nodes
	case attempts < len(nodes):
		c.lookUp(ctx, shortLookupWait)
	default:
		c.lookUp(ctx, lookupWait)
	}
	added := slices.DeleteFunc(slices.Clone(*c.known.Load()), func(e *endpoint) bool { return slices.Contains(nodes, e) })
	return slices.Insert(slices.Clone(nodes), slices.Index(nodes, latest)+1, added...)
}

// rebalance makes new calls start at the ready node with the lowest rank, so that clients spread out again after a failover.
func (c *Client) rebalance(ctx context.Context) {
	c.lookUp(ctx, lookupWait)
	for _, e := range slices.SortedFunc(slices.Values(*c.known.Load()), byRank) {
		if c.cfg.KeepOrder || e == c.current.Load() {
			return
		}
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		_, err := c.exchange(probe, e, &call{method: http.MethodGet, path: "/readyz", begun: time.Now()})
		cancel()
		if err == nil {
			c.current.Store(e)
			return
		}
	}
}

func byRank(a, b *endpoint) int { return cmp.Compare(a.rank, b.rank) }

// lookUp starts a DNS lookup unless one is running, and waits until it has ended or has run for limit. It waits for at most half
// of the call's timeout, or of the time left in ctx.
func (c *Client) lookUp(ctx context.Context, limit time.Duration) {
	if !slices.ContainsFunc(*c.known.Load(), c.hasName) {
		return
	}
	done, begun := c.lookingUp.start(c.updateAddresses)
	limit = min(limit-time.Since(begun), cmp.Or(c.cfg.Total, c.cfg.Timeout)/2)
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(limit):
	}
}

// hasName reports whether the client looks up the host of e. A proxy or the caller's transport does
// that itself, and the addresses of localhost are one machine.
func (c *Client) hasName(e *endpoint) bool {
	if _, err := netip.ParseAddr(e.base.Hostname()); err == nil || c.transport == nil || isLoopback(e.base.Host) {
		return false
	}
	proxy, err := c.transport.Proxy(&http.Request{URL: e.base})
	return proxy == nil && err == nil
}

// updateAddresses looks all names up. A name without an answer keeps its addresses.
func (c *Client) updateAddresses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, staleAfter)
	defer cancel()
	before, found := *c.known.Load(), make([]ring, len(c.nodes))
	var lookups sync.WaitGroup
	for i := range c.nodes {
		name := &c.nodes[i]
		found[i] = slices.DeleteFunc(slices.Clone(before), func(e *endpoint) bool { return e.base != name.base })
		if c.hasName(name) {
			lookups.Go(func() { found[i] = c.addressesOf(ctx, name, found[i]) }) // ends with ctx
		}
	}
	lookups.Wait()
	after := slices.Concat(found...)
	c.known.Store(&after)
	for _, e := range before {
		if !slices.Contains(after, e) {
			e.closeIdle()
		}
	}
}

// addressesOf returns an endpoint for each address of a name. It reuses those in before.
func (c *Client) addressesOf(ctx context.Context, name *endpoint, before ring) (after ring) {
	ips, err := c.cfg.LookupHost(ctx, name.base.Hostname())
	if err != nil || len(ips) == 0 {
		return before
	}
	for _, ip := range ips {
		hasIP := func(e *endpoint) bool { return e.ip == ip }
		switch i := slices.IndexFunc(before, hasIP); {
		case slices.ContainsFunc(after, hasIP):
		case i >= 0:
			after = append(after, before[i])
		default:
			after = append(after, c.endpointAt(name, ip))
		}
	}
	if !c.cfg.KeepOrder {
		slices.SortFunc(after, byRank)
	}
	return after
}

// endpointAt returns an endpoint that connects to ip. Its URL keeps the name, for the Host header and for TLS.
func (c *Client) endpointAt(name *endpoint, ip string) *endpoint {
	transport, addr := c.transport.Clone(), net.JoinHostPort(ip, cmp.Or(name.base.Port(), "443"))
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return c.transport.DialContext(ctx, network, addr)
	}
	e := &endpoint{base: name.base, ip: ip, transport: transport, rank: rand.Float64()}
	if strings.Contains(ip, ":") {
		e.rank++ // IPv4 comes first, because a broken route for IPv6 is common and often silent
	}
	return e
}

// task runs one function at a time in the background.
type task struct {
	mu     sync.Mutex
	done   chan struct{} // nil while nothing runs
	begun  time.Time
	cancel context.CancelFunc
}

// start runs f unless a run is under way. It returns a channel that is closed when the run ends, and the time when it began.
func (t *task) start(f func(context.Context)) (done <-chan struct{}, begun time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.done == nil {
		ctx, cancel := context.WithCancel(context.Background())
		t.done, t.begun, t.cancel = make(chan struct{}), time.Now(), cancel
		go func() { // stop ends it
			defer cancel()
			f(ctx)
			t.mu.Lock()
			defer t.mu.Unlock()
			close(t.done)
			t.done = nil
		}()
	}
	return t.done, t.begun
}

// stop cancels the present run, and waits for it.
func (t *task) stop() {
	t.mu.Lock()
	done, cancel := t.done, t.cancel
	t.mu.Unlock()
	if done != nil {
		cancel()
		<-done
	}
}

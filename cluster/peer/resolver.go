package peer

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// lookupTimeout bounds a look-up. It is longer than a dial, because a resolver waits 5 s
	// for a dead name server before it asks the next one.
	lookupTimeout = 20 * time.Second
	// lookupFallbackDelay is how long a dial waits for a look-up before it uses the last answer.
	lookupFallbackDelay = 250 * time.Millisecond
	// maxCachedHosts bounds the host names whose last answer is kept.
	maxCachedHosts = 1024
)

// resolver resolves host names. It starts a look-up for every dial, and uses the last answer while
// the name servers fail or are slow. A stale answer does no harm, because the handshake
// verifies the peer's identity.
type resolver struct {
	lookup func(ctx context.Context, host string) ([]string, error)

	mu    sync.Mutex
	hosts map[string]*hostEntry
}

// hostEntry holds the look-up state of one host name. resolver.mu guards it.
type hostEntry struct {
	ips     []string
	err     error         // error of the last look-up
	pending chan struct{} // closed when the running look-up ends; nil: none runs
}

// resolve returns at least one IP address of a host, or an error.
func (n *resolver) resolve(ctx context.Context, host string) ([]string, error) {
	a, done, known := n.startLookup(host)
	var fallback <-chan time.Time
	if known {
		timer := time.NewTimer(lookupFallbackDelay)
		defer timer.Stop()
		fallback = timer.C
	}
	select {
	case <-done:
	case <-fallback:
	case <-ctx.Done():
		return nil, &net.DNSError{Name: host, Err: "no answer in time", IsTimeout: true, UnwrapErr: ctx.Err()}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(a.ips) == 0 {
		return nil, a.err
	}
	return a.ips, nil
}

// startLookup starts a look-up of host unless one is running. done is closed when the look-up ends.
// known reports whether an earlier look-up found addresses.
func (n *resolver) startLookup(host string) (a *hostEntry, done <-chan struct{}, known bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if a = n.hosts[host]; a == nil {
		if n.hosts == nil || len(n.hosts) >= maxCachedHosts {
			n.hosts = map[string]*hostEntry{}
		}
		a = new(hostEntry)
		n.hosts[host] = a
	}
	if a.pending == nil {
		a.pending = make(chan struct{})
		go n.refresh(host, a) // ends within lookupTimeout; Close need not wait, as it uses no port state
	}
	return a, a.pending, len(a.ips) > 0
}

func (n *resolver) refresh(host string, a *hostEntry) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ips, err := n.lookup(ctx, host)
	if err == nil && len(ips) == 0 {
		err = &net.DNSError{Name: host, Err: "no address", IsNotFound: true}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if refusal, ok := errors.AsType[*net.DNSError](err); err == nil || ok && refusal.IsNotFound {
		a.ips = ips
	}
	close(a.pending)
	a.err, a.pending = err, nil
}

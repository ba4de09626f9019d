package membership

import (
	"context"
	"fmt"
	"iter"
	"net"
	"slices"
	"sync"
	"time"
)

// lookupTimeout bounds the DNS lookup of one name.
const lookupTimeout = 5 * time.Second

// addresses yields the addresses at which to present a join token: first those in the token, and then every
// address of the cluster's DNS names. It yields an error with an address that is not worth asking.
func (c *JoinClient) addresses(ctx context.Context, token *JoinToken) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		if !c.probe(ctx, token.Pin, token.Addresses, yield) {
			return
		}
		for _, name := range c.names {
			addrs, err := lookUp(ctx, name)
			if err != nil && !yield(name, err) {
				return
			}
			addrs = slices.DeleteFunc(addrs, func(addr string) bool { return slices.Contains(token.Addresses, addr) })
			if !c.probe(ctx, token.Pin, addrs, yield) {
				return
			}
		}
	}
}

// lookUp returns an address for each IP address of the host in name, which is host:port. Dialling the name itself
// would always reach the first node that accepts connections, even if it is sealed.
func lookUp(ctx context.Context, name string) ([]string, error) {
	host, port, err := net.SplitHostPort(name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addrs, err := net.DefaultResolver.LookupHost(ctx, host)
	for i, ip := range addrs {
		addrs[i] = net.JoinHostPort(ip, port)
	}
	return addrs, err
}

// probe yields addrs in order, with an error for each that stays silent, and reports whether yield wants more.
// It asks all of them for the time at once, so that any number of dead machines costs one short timeout.
func (c *JoinClient) probe(ctx context.Context, pin [32]byte, addrs []string, yield func(string, error) bool) bool {
	if len(addrs) == 1 && len(c.names) == 0 {
		return yield(addrs[0], nil) // there is no other address to try instead
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	results := make([]chan error, len(addrs))
	for i, addr := range addrs {
		results[i] = make(chan error, 1)
		probes.Go(func() { // ends with ctx
			defer close(results[i])
			_, err := ask(ctx, c.node, addr, pin)
			timedOut := err != nil && !time.Now().Before(deadline)
			if timedOut {
				results[i] <- fmt.Errorf("no answer within %v: %w", clockTimeout, err)
			}
		})
	}
	for i, addr := range addrs {
		if !yield(addr, <-results[i]) {
			return false
		}
	}
	return true
}

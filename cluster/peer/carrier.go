package peer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"
)

// Carrier is the network between nodes. Its connections must be safe for concurrent use, and their
// Close must unblock pending reads and writes.
type Carrier interface {
	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// TCP returns the carrier of real clusters.
func TCP() Carrier {
	var dial net.Dialer // with keep-alive probes and no delay of small writes
	return &tcp{connect: dial.DialContext, resolver: resolver{lookup: net.DefaultResolver.LookupHost}}
}

type tcp struct {
	connect  func(ctx context.Context, network, addr string) (net.Conn, error)
	resolver resolver
}

func (*tcp) Listen(addr string) (net.Listener, error) {
	var listen net.ListenConfig // with keep-alive probes
	return listen.Listen(context.Background(), "tcp", addr)
}

func (t *tcp) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(addr)
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return t.connect(ctx, "tcp", addr)
	}
	ips, err := t.resolver.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	return t.race(ctx, ips, port)
}

// headStart is how long one IP address is tried before the next one is dialled too.
const headStart = 250 * time.Millisecond

// race returns the first connection to any of the addresses. net.Dialer gives each address
// of a family at least 2 s, so a dead one would use up the whole handshake.
func (t *tcp) race(ctx context.Context, ips []string, port string) (won net.Conn, faults error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results, next := make(chan result), time.NewTicker(headStart)
	defer next.Stop()
	for running := 0; running > 0 || len(ips) > 0; {
		if len(ips) > 0 {
			addr := net.JoinHostPort(ips[0], port)
			ips, running = ips[1:], running+1
			go func() { // ends with ctx, and the loop waits for it
				conn, err := t.connect(ctx, "tcp", addr)
				results <- result{conn, err}
			}()
		}
		select {
		case <-next.C:
		case r := <-results:
			switch running--; {
			case r.err != nil:
				faults = errors.Join(faults, r.err)
			case won != nil:
				r.conn.Close()
			default:
				won, ips = r.conn, nil
				cancel()
			}
		}
	}
	if won == nil {
		return nil, faults
	}
	return won, nil
}

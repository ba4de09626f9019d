package connect

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"cloakroom/client"
	"cloakroom/internal/sysapi"
)

const (
	lookupTimeout = 2 * time.Second
	readyTimeout  = 700 * time.Millisecond // less than a client waits for its first lookup
)

// nodeAddresses returns the IP addresses of host:port if the host is a name for several nodes, and otherwise nil.
// One address of each IP version is one node.
func nodeAddresses(addr string) []string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil || IsPlain(addr) || IsLoopback(addr) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupHost(ctx, host) // the request reports a failure
	slices.Sort(ips)
	ips = slices.Compact(ips)
	if len(ips) < 2 || len(ips) == 2 && strings.Contains(ips[0], ":") != strings.Contains(ips[1], ":") {
		return nil
	}
	return ips
}

// keepOrder makes a client try the addresses of a name in sorted order, starting at index first, with ready nodes
// before the others. Consecutive commands then reach the same node, so each sees the changes of the previous one.
func keepOrder(cfg *client.Config, first int) {
	addr := Host(cfg.Addr)
	cfg.KeepOrder = true
	cfg.LookupHost = func(ctx context.Context, host string) ([]string, error) {
		_, port, _ := net.SplitHostPort(addr) // "" for a list
		return orderedAddresses(ctx, host, port, first)
	}
}

func orderedAddresses(ctx context.Context, host, port string, first int) ([]string, error) {
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if len(ips) < 2 || port == "" {
		return ips, err
	}
	slices.Sort(ips)
	ips = slices.Concat(ips[first%len(ips):], ips[:first%len(ips)])
	ranks := make([]int, len(ips))
	var probes sync.WaitGroup
	for i, ip := range ips {
		probes.Go(func() { ranks[i] = probe(ctx, host, net.JoinHostPort(ip, port)) }) // ends after readyTimeout
	}
	probes.Wait()
	return slices.SortedStableFunc(slices.Values(ips), func(a, b string) int {
		return cmp.Compare(ranks[slices.Index(ips, b)], ranks[slices.Index(ips, a)])
	}), nil
}

// These are the ranks of nodes that cannot serve. The rank of a ready node is the highest level that its
// program supports, because a newer program knows more calls.
const (
	notReady    = -1
	unreachable = -2
)

// probe returns the rank of the server at addr, by its /readyz.
// It sends no token and verifies nothing, because the answer only sets an order.
func probe(ctx context.Context, host, addr string) int {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+addr+"/readyz", nil)
	if err != nil {
		return unreachable
	}
	transport := &http.Transport{TLSClientConfig: client.PeerTLS(host, anyPeer), TLSHandshakeTimeout: readyTimeout, DisableKeepAlives: true}
	req.Host, transport.TLSClientConfig.ServerName = host, host
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return unreachable
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return notReady
	}
	level, _ := strconv.Atoi(resp.Header.Get(sysapi.LevelHeader)) // 0 without the header
	return level
}

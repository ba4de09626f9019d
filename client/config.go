package client

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"cloakroom/client/sealed"
	"cloakroom/internal/wait"
)

// Config says how to reach a cluster. Only Addr is required.
type Config struct {
	// Addr is "https://host:port", "http://host:port", "host:port", or
	// "unix:/path" for a socket on this machine. Without a scheme it is https
	// if CACert or Peer is set or the host is not a loopback address. Plain
	// http is refused beyond the loopback interface.
	//
	// The host may be a DNS name with an address for each node, and Addr may list several nodes of
	// one cluster, separated by commas. A call that cannot connect to one node tries the next. So does
	// a call that loses its answer, if it is safe to repeat. With Peer, Addr must not be a list.
	Addr string
	// KeepOrder makes the client ask the nodes in the order of Addr and LookupHost, and leave one
	// only when it fails. Otherwise each client prefers a random node, so that clients spread.
	KeepOrder bool
	// LookupHost returns the IP addresses of a name in Addr, and must return when ctx ends. It runs every
	// 10 s while the client is in use, and when a node fails. The default is that of [net.DefaultResolver].
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Token authenticates every call; the zero Token sends none, for a proxy that adds it.
	Token Token
	// TokenFile names a file that holds the token, instead of Token. The client reads it
	// again after a second, and after a 401. While the file is empty or missing, the client
	// uses the last good token.
	TokenFile string
	// TokenFunc returns the current token, instead of Token. It runs for every request, on any
	// goroutine, and must return when ctx ends. While it fails, the client uses the last good token.
	// So it is meant for rotation: create one client for each principal. The cache serves only the calls
	// that have the token of its event stream. In an outage, it also runs after a page has returned, with the
	// values of that page's context.
	TokenFunc func(ctx context.Context) (Token, error)
	// Actor says on whose behalf the client calls, for a program that serves one person.
	// A server uses [WithActor].
	Actor string
	// PartialBudget makes a resolve that exceeds the budget return the people who
	// fit, and list the others in OverBudget. Otherwise [Client.Resolve] fails as a whole,
	// and [Client.Names] and [Client.ResolveText] return an error beside the people who fit.
	PartialBudget bool
	// Purpose says why the client calls. A grant that lists purposes needs one for
	// writes and erasures too. [Query.Purpose] overrides it for one read.
	Purpose string
	// CACert is a PEM file with the certificates to trust instead of the
	// system's, such as the cluster's own, which `cloakroom nodes ca` prints.
	CACert string
	// Peer, if not nil, accepts or refuses the server by its fingerprint and that of its cluster.
	// cluster is "" unless the server also sent the cluster's CA certificate, and that CA has signed
	// the server's certificate for the host of Addr. No other CA is consulted. See [Pin].
	Peer func(node, cluster string) error
	// Timeout bounds one attempt, from the dial to the last byte. The default is 30 s.
	//
	// With several addresses, the time left of the context and of Total is divided among the
	// nodes. If a node has not answered in its part of that time, a call that is safe to repeat
	// asks the next node too. If Timeout is zero, the default of 30 s is divided in the same way,
	// and a resolve of up to 200 ids asks the next node after 300 ms, or later if the last such resolve
	// was slow.
	Timeout time.Duration
	// Total bounds one call with all its attempts. Zero sets no such bound. The client starts no
	// retry that Total would probably cut off, because its outcome would be unknown.
	Total time.Duration
	// Slow, if not nil, is called once when a call has lasted a second, on its own goroutine.
	Slow func()
	// Progress, if not nil, lets [Client.SetSchema] and [Client.Duplicates] last for as long as the node is alive,
	// because they may take minutes in a large cluster. Timeout and Total then bound only how long the node may be
	// silent. Progress is called every two seconds, in place of Slow. It gets a zero value if the token lacks the
	// action "status".
	Progress func(Progress)
	// Retries bounds how often one call is retried. The default is 4, plus one for each
	// address after the first. A negative number disables retries, but a call still tries the
	// addresses of a name until it gets a connection.
	Retries int
	// Cache, if not nil, makes Resolve cache its answers. The token's grant then needs the
	// action "events" besides "resolve".
	Cache *CacheConfig
	// Sealed names the fields that the client seals on every write and opens on every read. The
	// client never takes this from the schema, which a node could change. Do not modify it after New.
	Sealed map[string]SealedField
	// PrivateKeys open sealed values. A value that none of them opens has a [Value.Err].
	PrivateKeys []*sealed.PrivateKey
	// Transport replaces the transport; CACert is ignored then. The client leaves names to that
	// transport, and keeps the order of Addr.
	Transport http.RoundTripper
	// Rand is the source of idempotency keys and jitter. The default is crypto/rand.
	Rand io.Reader
	// Sleep waits between attempts. Tests replace it.
	Sleep func(ctx context.Context, d time.Duration) error
	// Logger gets a warning if the cache cannot work, or a read has an unknown Level. The default is [slog.Default].
	Logger *slog.Logger
}

// withDefaults returns cfg with the defaults filled in, the base URLs of the nodes, and an
// error that lists all faults of cfg.
func (cfg Config) withDefaults() (Config, []*url.URL, error) {
	faults := []error{cfg.checkSealed()}
	if cfg.Timeout == 0 {
		cfg.Timeout = 30 * time.Second
	}
	if cfg.Timeout < 0 || cfg.Total < 0 {
		faults = append(faults, fmt.Errorf("a timeout is negative: Timeout is %v, and Total is %v", cfg.Timeout, cfg.Total))
	}
	if cfg.Retries == 0 {
		cfg.Retries = 4 + strings.Count(cfg.Addr, ",")
	}
	if cfg.LookupHost == nil {
		cfg.LookupHost = net.DefaultResolver.LookupHost
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	if cfg.Rand == nil {
		cfg.Rand = rand.Reader
	}
	if cfg.Sleep == nil {
		cfg.Sleep = wait.For
	}
	if cfg.Cache != nil {
		filled, err := cfg.Cache.withDefaults()
		faults = append(faults, err)
		cfg.Cache = &filled
	}
	if cfg.Actor != "" {
		faults = append(faults, checkActor(cfg.Actor))
	}
	if cfg.CACert != "" && cfg.Peer != nil {
		faults = append(faults, errors.New("give CACert or Peer, not both"))
	}
	bases, socket, err := parseAddrs(cfg.Addr, cfg.CACert != "" || cfg.Peer != nil)
	if err != nil {
		faults = append(faults, err)
	}
	if cfg.Peer != nil && len(bases) > 1 {
		faults = append(faults, errors.New("give Peer one address: it recognises one server"))
	}
	if cfg.Transport == nil {
		transport, err := newTransport(&cfg, bases, socket)
		if err != nil {
			faults = append(faults, err)
		}
		cfg.Transport = transport
	}
	return cfg, bases, errors.Join(faults...)
}

// parseAddrs returns the base URLs for [Config.Addr], and the path of the socket if it names one.
func parseAddrs(addrs string, secure bool) (bases []*url.URL, socket string, err error) {
	if path, is := strings.CutPrefix(addrs, "unix:"); is {
		if !strings.HasPrefix(path, "/") {
			return nil, "", fmt.Errorf("the path of the socket has to begin with /, but is %q", path)
		}
		return []*url.URL{{Scheme: "http", Host: "localhost"}}, path, nil
	}
	for addr := range strings.SplitSeq(addrs, ",") {
		base, err := parseURL(strings.TrimSpace(addr), secure)
		if err != nil {
			if strings.Contains(addrs, ",") { // give the position, because a malformed address may hold a password
				err = fmt.Errorf("address %d of the list: %w", len(bases)+1, err)
			}
			return nil, "", err
		}
		bases = append(bases, base)
	}
	return bases, "", nil
}

func parseURL(addr string, secure bool) (*url.URL, error) {
	if addr == "" {
		return nil, errors.New("no address: want https://host:port or host:port")
	}
	scheme, rest, found := strings.Cut(addr, "://")
	if !found {
		scheme, rest = "https", addr
		if !secure && isLoopback(addr) {
			scheme = "http"
		}
	}
	base, err := url.Parse(scheme + "://" + strings.TrimSuffix(rest, "/"))
	if err != nil || base.Hostname() == "" || base.Path != "" || base.RawQuery != "" || base.Fragment != "" || base.User != nil {
		return nil, errors.New("the address is not https://host:port or host:port")
	}
	switch {
	case scheme == "https":
	case scheme != "http":
		return nil, fmt.Errorf("the address is neither http:// nor https://, but %s", base)
	case !isLoopback(base.Host):
		return nil, fmt.Errorf("plain http beyond the loopback interface would send token and values in clear: use https://%s", base.Host)
	}
	return base, nil
}

// isLoopback reports whether host, with or without a port, is this machine.
func isLoopback(host string) bool {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	host = strings.Trim(host, "[]")
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// newTransport returns a new transport. It speaks HTTP/1.1, as the API port does, and keeps
// enough idle connections for many callers. Compression is off, because compressed lengths would
// leak information about values.
func newTransport(cfg *Config, bases []*url.URL, socket string) (http.RoundTripper, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS13}
	if cfg.Peer != nil && len(bases) == 1 {
		config = PeerTLS(bases[0].Hostname(), cfg.Peer)
	}
	if cfg.CACert != "" {
		pem, err := os.ReadFile(cfg.CACert)
		if err != nil {
			return nil, fmt.Errorf("read CA certificate: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("read CA certificate: no PEM certificate in %s", cfg.CACert)
		}
	}
	dialer := &net.Dialer{Timeout: 5 * time.Second, KeepAlive: 30 * time.Second}
	dial := dialer.DialContext
	proxy := http.ProxyFromEnvironment
	if socket != "" {
		proxy = nil
		dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", socket)
		}
	}
	return &http.Transport{
		Proxy:                 proxy,
		DialContext:           dialJoining(dial),
		TLSClientConfig:       config,
		TLSHandshakeTimeout:   5 * time.Second,
		MaxIdleConns:          64,
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       90 * time.Second,
		ExpectContinueTimeout: time.Second,
		DisableCompression:    true,
		WriteBufferSize:       64 << 10,
		ReadBufferSize:        16 << 10,
	}, nil
}

package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

// defaultOperator is where a node on this machine listens for operators.
const defaultOperator = "127.0.0.1:8201"

// atOperator has a command, and those below it, go to the operator listener.
func atOperator(c *cobra.Command) *cobra.Command {
	c.PersistentFlags().String("addr", cmp.Or(os.Getenv("CLOAKROOM_OPERATOR_ADDR"), defaultOperator),
		"address of the operator listener (CLOAKROOM_OPERATOR_ADDR)")
	return through(c, operatorDoor)
}

// atEither is atOperator for what a process of `cloakroom dev` is asked, too.
func atEither(c *cobra.Command) *cobra.Command {
	c.PersistentFlags().String("addr", cmp.Or(os.Getenv("CLOAKROOM_OPERATOR_ADDR"), os.Getenv("CLOAKROOM_ADDR"), defaultOperator),
		"address of the operator listener, or of dev (CLOAKROOM_OPERATOR_ADDR, CLOAKROOM_ADDR)")
	return through(c, eitherDoor)
}

// operator returns a client for the operator listener. It recognises the
// server by its fingerprint: given, known from before, or, at a terminal,
// confirmed by whoever sits there.
func (a *app) operator(ctx context.Context) (*client.Client, error) {
	var token client.Token
	if a.tokenFile != "" {
		var err error
		if token, err = a.readToken(); err != nil {
			return nil, err
		}
	}
	return a.operatorFor(ctx, token)
}

// operatorFor is operator for whoever has that token, or none.
func (a *app) operatorFor(ctx context.Context, token client.Token) (*client.Client, error) {
	addr := a.addr
	cfg := client.Config{Addr: addr, Token: token, Timeout: a.timeout, Total: a.timeout}
	switch {
	case a.caCert != "":
		cfg.CACert = a.caCert
	case isPlain(addr):
	default:
		if err := a.recognise(ctx, &cfg); err != nil {
			return nil, err
		}
	}
	server, err := client.New(cfg)
	if err != nil {
		return nil, usage(err)
	}
	return server, nil
}

// withOperator runs a command with a client for the operator listener.
func (a *app) withOperator(ctx context.Context, run func(*client.Client) error) error {
	server, err := a.operator(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	return a.orOlder(ctx, run(server))
}

// olderError means that a node runs a version without the call that was made.
type olderError struct {
	host, version string
	err           error
}

func (e *olderError) Error() string {
	return fmt.Sprintf("the node at %s is older than this command, and has no such call: it runs version %s", e.host, e.version)
}
func (e *olderError) Unwrap() error { return e.err }

// orOlder finds out what it means that a server has no such call: an operator listener
// tells anybody the stage of its node, and no other port does.
func (a *app) orOlder(ctx context.Context, err error) error {
	var p *client.Problem
	if !errors.As(err, &p) || p.Name() != "no-route" {
		return err
	}
	server, unknown := a.operatorFor(ctx, client.Token{})
	if unknown != nil {
		return err
	}
	defer server.Close()
	node, unknown := server.PublicStatus(ctx)
	if unknown != nil || node.Stage == "" {
		return err
	}
	return &olderError{hostOf(a.addr), node.Version, err}
}

// isPlain reports whether no TLS is spoken at addr: a socket, or http://.
func isPlain(addr string) bool {
	return strings.HasPrefix(addr, "unix:") || strings.HasPrefix(addr, "http://")
}

var errAddressList = usagef("this command talks to one node: give --addr one address, not a list")

// recognise makes a client take the right server for what it is and no other.
func (a *app) recognise(ctx context.Context, cfg *client.Config) error {
	if strings.Contains(cfg.Addr, ",") {
		return errAddressList
	}
	if a.fingerprint != "" {
		if err := client.CheckFingerprint(a.fingerprint); err != nil {
			return usagef("--fingerprint: %w", err)
		}
	} else if cfg.Peer = localPeer(hostOf(cfg.Addr)); cfg.Peer != nil {
		return nil
	}
	servers, err := readKnown()
	if err != nil {
		return err
	}
	host := hostOf(cfg.Addr)
	cfg.Peer = servers.peer(host, a.fingerprint)
	if a.fingerprint != "" || servers.has(host) {
		return nil
	}
	return a.firstContact(ctx, cfg, servers, host)
}

// pinFrontDoor holds the API of a node to a fingerprint, if one is given or the
// cluster on that host is known: with `api.tls: internal` its certificate is of
// the cluster's own authority. Other certificates are checked in the usual way.
func (a *app) pinFrontDoor(cfg *client.Config) error {
	host := hostOf(cfg.Addr)
	if cfg.CACert != "" || isPlain(cfg.Addr) {
		return nil
	}
	if a.fingerprint != "" {
		return a.recognise(context.Background(), cfg)
	}
	if cfg.Peer = localPeer(host); cfg.Peer != nil || cfg.Addr == host && isLoopback(host) {
		return nil
	}
	servers, err := readKnown()
	if err != nil {
		return err // who was known may be in it
	}
	if servers.has(host) || !isLoopback(host) && servers.hasHost(host) {
		cfg.Peer = servers.peer(host, "")
	}
	return nil // what is not known is checked by its name and authority
}

// plainError means that a server speaks no TLS where an operator listener would.
type plainError struct{ host string }

func (e *plainError) Error() string {
	return e.host + " speaks no TLS, so it is not the operator listener of a node"
}

// firstContact looks at a server that is not known, before anything is sent to
// it. Where no TLS is spoken nothing is: any user of this machine can listen on
// a port that a node has left.
func (a *app) firstContact(ctx context.Context, cfg *client.Config, servers *known, host string) error {
	err := shake(ctx, host, cfg.Peer)
	var stranger *client.FingerprintError
	var notTLS tls.RecordHeaderError
	switch {
	case errors.As(err, &notTLS):
		return &plainError{host}
	case !errors.As(err, &stranger):
		return nil // the call itself will tell, or all is well
	case !isTerminal(a.in) || !isTerminal(a.err) || a.tokenFile == "-":
		return err
	}
	fmt.Fprintf(a.err, "%s is not known yet. It shows the fingerprint\n\n  %s\n\nIs that the one that `node init`, or the log of that node, shows? (yes/no) ", printable(host), stranger.Node)
	answer, err := bufio.NewReader(io.LimitReader(a.stdin(), 64)).ReadString('\n')
	if err != nil || strings.TrimSpace(answer) != "yes" {
		return stranger
	}
	cfg.Peer = servers.peer(host, stranger.Node)
	return nil
}

// shake shakes hands with a server and hangs up.
func shake(ctx context.Context, host string, peer func(node, cluster string) error) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	name, _, err := net.SplitHostPort(host)
	if err != nil {
		return err
	}
	raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", host)
	if err != nil {
		return err
	}
	defer raw.Close() //nolint:errcheck // nothing was said
	return tls.Client(raw, client.PeerTLS(name, peer)).HandshakeContext(ctx)
}

// hostOf is host:port of an address.
func hostOf(addr string) string {
	return strings.TrimSuffix(strings.TrimPrefix(addr, "https://"), "/")
}

func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}

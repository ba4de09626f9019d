package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

// operator returns a client for the operator port. The client verifies the server by a fingerprint
// that was given as a flag, saved earlier, or confirmed by the user at a terminal.
func (a *app) operator(ctx context.Context) (*client.Client, error) {
	var token client.Token
	if a.tokenFile != "" {
		var err error
		if token, err = a.readToken(a.tokenFile); err != nil {
			return nil, err
		}
	}
	return a.operatorFor(ctx, token)
}

// operatorFor is like operator, but uses the given token, which may be empty.
func (a *app) operatorFor(ctx context.Context, token client.Token) (*client.Client, error) {
	addr := a.addr
	cfg := client.Config{Addr: addr, Token: token, Timeout: a.timeout, Total: a.timeout}
	switch {
	case a.caCert != "":
		cfg.CACert = a.caCert
	case isPlain(addr):
	default:
		if err := a.pinServer(ctx, &cfg); err != nil {
			return nil, err
		}
	}
	server, err := client.New(cfg)
	if err != nil {
		return nil, usage(err)
	}
	return server, nil
}

// withOperator calls run with a client for the operator port.
func (a *app) withOperator(ctx context.Context, run func(*client.Client) error) error {
	server, err := a.operator(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	return a.explainNoRoute(ctx, run(server))
}

// explainNoRoute replaces a "no-route" error from an operator port with one that calls the node too old.
// Only that port reports a node's stage without a token. Other errors are returned unchanged.
func (a *app) explainNoRoute(ctx context.Context, err error) error {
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
	older := fmt.Errorf("the node at %s is older than this command, and has no such call: it runs version %s", hostOf(a.addr), node.Version)
	return withHint(older, "Nothing was done. Update that node first (docs/operate/upgrade.md), or ask one that is updated: there, `cloakroom nodes list` shows each node's version.")
}

var errAddressList = usagef("this command talks to one node: give --addr one address, not a list")

// pinServer sets cfg.Peer, so that the client accepts only the server with the right fingerprint.
func (a *app) pinServer(ctx context.Context, cfg *client.Config) error {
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

// pinAPIServer pins the API server to a fingerprint if one is given, or if the server or the cluster
// on its host is known. With `api.tls: internal`, the certificate comes from the cluster's own CA.
// Other certificates get the usual TLS verification.
func (a *app) pinAPIServer(cfg *client.Config) error {
	host := hostOf(cfg.Addr)
	if cfg.CACert != "" || isPlain(cfg.Addr) {
		return nil
	}
	if a.fingerprint != "" {
		return a.pinServer(context.Background(), cfg)
	}
	if cfg.Peer = localPeer(host); cfg.Peer != nil || cfg.Addr == host && isLoopback(host) {
		return nil
	}
	servers, err := readKnown()
	if err != nil {
		return err // the unreadable file may hold a pin for this server
	}
	if servers.has(host) || !isLoopback(host) && servers.hasHost(host) {
		cfg.Peer = servers.peer(host, "")
	}
	return nil // an unknown server is verified by host name and CA
}

// noTLSError returns the error for a server that does not speak TLS, and so is not an operator port.
func noTLSError(host string) error {
	return withHint(errors.New(host+" speaks no TLS, so it is not the operator listener of a node"),
		"Nothing was sent. Name the operator listener of a node with --addr or CLOAKROOM_OPERATOR_ADDR. To reach your own `cloakroom dev` without TLS: --addr http://"+host)
}

// checkTLS returns an error if addr needs TLS, and the server there answers without it.
func checkTLS(ctx context.Context, addr string) error {
	if !isPlain(addr) && errors.As(handshake(ctx, hostOf(addr), anyPeer), new(tls.RecordHeaderError)) {
		return noTLSError(hostOf(addr))
	}
	return nil
}

// firstContact shakes hands with an unknown server before any request is sent. At a terminal it asks
// the user to confirm the fingerprint. It refuses a server without TLS, because any local user can
// listen on the port of a stopped node.
func (a *app) firstContact(ctx context.Context, cfg *client.Config, servers *knownServers, host string) error {
	err := handshake(ctx, host, cfg.Peer)
	var mismatch *client.FingerprintError
	var notTLS tls.RecordHeaderError
	switch {
	case errors.As(err, &notTLS):
		return noTLSError(host)
	case !errors.As(err, &mismatch):
		return nil // the server is accepted, or the request will report the error
	case !isTerminal(a.in) || !isTerminal(a.err) || a.tokenFile == "-":
		return err
	}
	fmt.Fprintf(a.err, "%s is not known yet. It shows the fingerprint\n\n  %s\n\nIs that the one that `node init`, or the log of that node, shows? (yes/no) ", printable(host), mismatch.Node)
	answer, err := bufio.NewReader(io.LimitReader(a.stdin(), 64)).ReadString('\n')
	if err != nil || strings.TrimSpace(answer) != "yes" {
		return mismatch
	}
	cfg.Peer = servers.peer(host, mismatch.Node)
	return nil
}

// handshake completes a TLS handshake with host, and closes the connection.
func handshake(ctx context.Context, host string, peer func(node, cluster string) error) error {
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
	defer raw.Close() //nolint:errcheck // no data was sent
	return tls.Client(raw, client.PeerTLS(name, peer)).HandshakeContext(ctx)
}

// probeConfig returns the configuration, without the token, of a client that never retries. A client
// that will send no token verifies the server only if --fingerprint or --cacert is given, and neither
// reads nor writes known.json.
func (a *app) probeConfig(ctx context.Context, withToken bool) (client.Config, error) {
	cfg := client.Config{Addr: a.addr, CACert: a.caCert, Timeout: a.timeout, Retries: -1}
	switch {
	case a.caCert != "" || isPlain(a.addr):
	case strings.Contains(a.addr, ","):
		return cfg, errAddressList
	case withToken:
		if err := a.pinServer(ctx, &cfg); err != nil {
			return cfg, err
		}
	case a.fingerprint == "":
		cfg.Peer = anyPeer
	default:
		if err := client.CheckFingerprint(a.fingerprint); err != nil {
			return cfg, usagef("--fingerprint: %w", err)
		}
		cfg.Peer = client.Pin(hostOf(a.addr), a.fingerprint)
	}
	return cfg, nil
}

func anyPeer(_, _ string) error { return nil }

// operatorRunE returns a cobra RunE function that calls run with a client for the operator port.
func (a *app) operatorRunE(run func(ctx context.Context, server *client.Client) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, _ []string) error {
		return a.withOperator(c.Context(), func(server *client.Client) error { return run(c.Context(), server) })
	}
}

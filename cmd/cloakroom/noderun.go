package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/cmd/cloakroom/nodefile"
	"cloakroom/node"
)

func (a *app) nodeRun() *cobra.Command {
	var path, joinToken string
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the node that a configuration file describes",
		Long: `Run starts a node and stays in the foreground until it gets SIGTERM or SIGINT.
It then hands its shards to other leaders and finishes its requests. On SIGHUP it
reads the configuration file again and applies certificates, limits, cluster.moved
and the log level. It logs the changes that need a restart.

The first run after node init founds the cluster. Every further node joins with
a token on its first run:

  cloakroom node run --config n2.yaml --join-token-file join.token

Once the node answers requests, "ready" and its addresses are printed. Until then
its operator listener says what it waits for: cloakroom status.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return a.runNode(c.Context(), path, joinToken) },
	}
	c.Flags().StringVar(&joinToken, "join-token-file", "", "file with a token to join with, - for standard input")
	return configFlag(c, &path)
}

// host is a node that runs in this process, and what it was made from.
type host struct {
	app   *app
	file  *nodefile.File
	log   *slog.Logger
	level *slog.LevelVar
	certs *certificates // nil: none of its own
	node  *node.Node

	running nodefile.File // what is in force; of the goroutine that reads it anew
}

func (a *app) runNode(ctx context.Context, path, joinToken string) error {
	hangup, stop := hangups()
	defer stop()
	file, err := readConfig(path)
	if err != nil {
		return err
	}
	if !a.keepDumpable {
		if err := quiet(); err != nil {
			return err
		}
	}
	h := &host{app: a, file: file, running: *file, level: new(slog.LevelVar)}
	h.log = newLog(a.err, file, h.level)
	cfg, err := h.config(h.neededToken(joinToken))
	if err != nil {
		return err
	}
	if h.node, err = node.Open(ctx, cfg); errors.Is(err, cloakroom.ErrJoinToken) {
		return usage(err)
	} else if err != nil {
		return err
	}
	if err := h.serve(ctx, hangup); err != nil {
		return errors.Join(err, h.node.Close())
	}
	return h.end()
}

// serve opens both doors, brings the node up and keeps it up until ctx ends.
func (h *host) serve(ctx context.Context, hangup <-chan os.Signal) error {
	doors, err := openDoors(h.file)
	if err != nil {
		return err
	}
	defer doors.close()
	if err := h.node.ServeOperators(doors.operator); err != nil {
		return err
	}
	doors.operator = nil
	if err := h.node.Serve(doors.api); err != nil {
		return err
	}
	doors.api = nil
	stop := h.onHangup(ctx, hangup)
	defer stop()
	h.log.Info("node started", "node", h.file.Node.Name, "version", node.Version(), "operators", h.file.Operator.Listen,
		"api", h.file.API.Listen, "cluster", h.file.Cluster.Listen, "fingerprint", h.node.Fingerprint())
	h.introduce()
	if err := h.node.Run(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // told to stop before it was up
		}
		return &startError{err: err, removed: h.node.Stage() == node.Removed, joining: h.node.Stage() == node.Joining}
	}
	h.introduce()
	h.log.Info("node ready", "node", h.file.Node.Name, "cluster_fingerprint", h.node.ClusterFingerprint())
	fmt.Fprintf(h.app.out, "ready %s\noperator %s\n", h.apiURL(), h.file.Operator.Listen)
	if err := tellSupervisor("READY=1"); err != nil {
		h.log.Warn("the supervisor could not be told", "error", err)
	}
	select {
	case <-ctx.Done():
		return nil
	case <-h.node.Gone():
		return &startError{err: h.node.WhyGone(), removed: true}
	}
}

// startError is why a node did not come up, or does not go on, for good. What it wraps is told,
// but is no answer to a caller.
type startError struct {
	err     error
	removed bool
	joining bool // it was in no cluster
}

func (e *startError) Error() string { return e.err.Error() }

// hint says what to do next.
func (e *startError) hint() string {
	if errors.Is(e.err, node.ErrSuperseded) {
		return "Repeat the erasures and revocations that only this node has seen. Then wipe its folder, and join it again with a token."
	}
	if e.joining && (errors.Is(e.err, node.ErrNotJoined) || errors.Is(e.err, cloakroom.ErrJoinToken)) {
		return "If this node was in the cluster before, its folder is elsewhere: see that its disk is mounted, and start it again. A new node needs a token: make one on a node of the cluster with `cloakroom join-token create`, and start this one with --join-token-file."
	}
	if e.removed || errors.Is(e.err, cloakroom.ErrJoinToken) {
		return "Make a token on a node of the cluster with `cloakroom join-token create`, and start this one again with --join-token-file."
	}
	return "The log above says how far the node got. It is safe to start it again."
}

// introduce has the commands that the same user gives on this machine know this
// node without being told its fingerprint. A service without a home has nobody
// to tell.
func (h *host) introduce() {
	servers, err := readKnown()
	addr := h.operatorAddr()
	if err == nil && addr != "" {
		err = servers.remember(addr, h.node.Fingerprint(), h.node.ClusterFingerprint())
	}
	if err != nil {
		h.log.Debug("own fingerprint not noted", "error", err)
	}
}

// operatorAddr is how the operator listener is reached on this machine; "" for
// a socket, which needs no fingerprint.
func (h *host) operatorAddr() string {
	host, port, err := net.SplitHostPort(h.file.Operator.Listen)
	if err != nil {
		return ""
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

// end stops the node in order.
func (h *host) end() error {
	tellSupervisor("STOPPING=1\nEXTEND_TIMEOUT_USEC=150000000") //nolint:errcheck // it will see
	waiting := time.AfterFunc(time.Second, func() {
		h.log.Info("node stays a moment longer: other nodes are copying what only this one has, or are away; a second signal ends it immediately")
	})
	lost := h.node.AwaitOthers(context.Background())
	waiting.Stop()
	if len(lost) > 0 {
		h.log.Warn("node stops though it is needed", "reasons", strings.Join(lost, "; "))
	}
	h.log.Info("node stopping: leads are handed over, requests end")
	h.node.Leave(h.file.API.Linger)
	err := h.node.Close()
	if err == nil {
		h.log.Info("node stopped")
	}
	return err
}

func (h *host) apiURL() string {
	scheme := "http://"
	if h.file.TLSFiles() || h.file.API.TLS != "" {
		scheme = "https://"
	}
	return scheme + h.file.API.Advertise
}

// config makes of the file what a node is made of.
func (h *host) config(joinToken string) (node.Config, error) {
	f := h.file
	cfg := node.Config{
		Name: f.Node.Name, Folder: f.Node.Data, Logger: h.log, KeepDumpable: h.app.keepDumpable,
		Network: &node.Network{Listen: f.Cluster.Listen, Advertise: f.Cluster.Advertise, Zone: f.Node.Zone, API: f.API.Advertise},
		OwnTLS:  f.API.TLS == "internal", Moved: f.Cluster.Moved,
	}
	cfg.LimitCallers(f.Limits.Connections, f.Limits.Requests, f.Limits.Streams, f.Limits.StreamsEach)
	if _, given := f.Given("recovery.mode"); given {
		cfg.RecoveryMode = f.Recovery.Mode
	}
	if _, given := f.Given("cluster.shards"); given {
		cfg.Shards = f.Cluster.Shards
	}
	if _, given := f.Given("cluster.replication"); given {
		cfg.Replication = f.Cluster.Replication
	}
	if _, given := f.Given("cluster.dead_after"); given {
		cfg.DeadAfter = f.Cluster.DeadAfter
	}
	if _, given := f.Given("cluster.handover_window"); given {
		cfg.HandoverWindow = f.Cluster.HandoverWindow
	}
	cfg.Installs = f.Cluster.Installs
	if err := cfg.LimitMemory(f.Memory.Lock, f.Memory.Limit); err != nil {
		return cfg, err
	}
	budget, err := node.FindBudget()
	if err == nil {
		if text := tooHigh(f.Memory.Limit, &budget); text != "" {
			h.log.Warn("memory.limit is too high", "reason", text)
		}
	}
	if f.Memory.Limit == 0 {
		if err != nil {
			return cfg, err
		}
		cfg.FitMemory(budget)
		h.log.Info("memory for records follows from what there is", "records_mib", budget.Records>>20, "of_mib", budget.Total>>20, "control_group", budget.Bounded)
	}
	if f.TLSFiles() {
		h.certs = &certificates{cert: f.API.Cert, key: f.API.Key}
		if err := h.certs.load(); err != nil {
			return cfg, err
		}
		if err := h.certs.check(); err != nil { // the cluster needs the node all the same
			h.log.Error("clients will refuse this node", "reason", err)
		}
		cfg.TLS = &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: h.certs.get}
	}
	if cfg.JoinToken, err = h.app.readJoinToken(joinToken); err != nil {
		return cfg, err
	}
	cfg.AuditMaxSize, cfg.AuditKeep = f.Audit.MaxSize, f.Audit.Keep
	cfg.Audit.CountRepeats = !f.Audit.EachRequest
	return cfg, cfg.RecordIn(f.Audit.File, f.Audit.OnFailure)
}

// neededToken returns path, or "" if the file is gone and the node has joined already.
// Operators delete a used token and keep the command line.
func (h *host) neededToken(path string) string {
	if _, err := os.Stat(path); path == "" || path == "-" || !errors.Is(err, os.ErrNotExist) {
		return path
	}
	if lacking, err := node.CheckFolder(h.file.Node.Data, h.file.Node.Name); lacking != nil || err != nil {
		return path
	}
	h.log.Info("the join token's file is gone; this node has joined and does not need it")
	return ""
}

// maxJoinToken bounds the text of a join token.
const maxJoinToken = 16 << 10

// readJoinToken reads the token to join with; none is named, none is returned.
func (a *app) readJoinToken(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	in, err := a.open(path, "join token")
	if err != nil {
		return nil, err
	}
	defer in.Close() //nolint:errcheck // it was read only
	text, err := io.ReadAll(io.LimitReader(in, maxJoinToken+1))
	switch text = bytes.TrimSpace(text); {
	case err != nil:
		return nil, fmt.Errorf("read join token: %w", err)
	case len(text) == 0:
		return nil, usagef("%s is empty: want a token of `cloakroom join-token create`", path)
	case len(text) > maxJoinToken || bytes.ContainsAny(text, " \n\t"):
		return nil, usagef("%s holds more than one token: each node joins with one of its own", path)
	}
	return text, nil
}

// doors are the listeners of a node until the node owns them.
type doors struct{ api, operator net.Listener }

func (d *doors) close() {
	for _, l := range []net.Listener{d.api, d.operator} {
		if l != nil {
			l.Close() //nolint:errcheck // nobody came in
		}
	}
}

// openDoors opens the ports for services and operators, and looks whether the
// third is free: it opens after the node has joined, and its token is spent then.
func openDoors(f *nodefile.File) (*doors, error) {
	third, err := net.Listen("tcp", f.Cluster.Listen)
	if err != nil {
		return nil, listenError("cluster.listen", err)
	}
	third.Close() //nolint:errcheck // nobody came in
	d := &doors{}
	if d.api, err = net.Listen("tcp", f.API.Listen); err != nil {
		return nil, listenError("api.listen", err)
	}
	if socket := f.OperatorSocket(); socket != "" {
		d.operator, err = listenSocket(socket)
	} else {
		d.operator, err = net.Listen("tcp", f.Operator.Listen)
	}
	if err != nil {
		d.close()
		return nil, listenError("operator.listen", err)
	}
	return d, nil
}

func listenError(key string, err error) error {
	return fmt.Errorf("open %s: %w (another process may be using it: name another address in the configuration file)", key, err)
}

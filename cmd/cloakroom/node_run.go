package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/cmd/cloakroom/nodefile"
	"cloakroom/cmd/cloakroom/systemd"
	"cloakroom/node"
)

// runFlags are the flags of node run.
type runFlags struct {
	config, joinToken string
	shares            []string
	quiet, wait       bool

	// Only up sets these.
	adjust func(*nodefile.File) error           // overrides settings of the configuration file
	ready  func(context.Context, *daemon) error // is called instead of printing "ready"
}

func (a *app) nodeRun() *cobra.Command {
	var f runFlags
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

Later runs need no token, and the file may be gone. With --wait, as in a
container, a node with an empty folder waits until you run node init or node join.

With enough shares in --share-file, a node comes back from a power cut without
people. Anybody who gets those files and the node's folder can read all its data.

Once the node answers requests, "ready" and its addresses are printed. Until then
its operator listener says what it waits for: cloakroom status.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return a.notifyFailure(a.runNode(c.Context(), f)) },
	}
	c.Flags().StringVar(&f.joinToken, "join-token-file", "", "file with a token to join with, - for standard input")
	c.Flags().StringArrayVar(&f.shares, "share-file", nil, "file with a share in clear, to unseal this node with; once for each share")
	c.Flags().BoolVar(&f.quiet, "quiet", false, "print nothing on standard output, for logs that merge it with standard error")
	c.Flags().BoolVar(&f.wait, "wait", false, "with an empty folder, wait for node init or node join instead of failing")
	return configFlag(c, &f.config)
}

// daemon is the node of `node run` or `up`, with its configuration and log.
type daemon struct {
	app   *app
	flags runFlags
	file  *nodefile.File
	log   *slog.Logger
	level *slog.LevelVar
	certs *certReloader // nil unless api.tls names files
	node  *node.Node

	browserCerts *certReloader // nil if browsers get the API's certificate

	noToken error         // why the join token file could not be read
	started atomic.Bool   // READY=1 was sent to systemd
	running nodefile.File // the configuration in force; only reload uses it after the start
}

func (a *app) runNode(ctx context.Context, flags runFlags) error {
	surviveBrokenPipes()
	hangup, stop := notifyHangup()
	defer stop()
	file, err := readConfig(flags.config)
	if err == nil && flags.adjust != nil {
		err = flags.adjust(file)
	}
	if err != nil {
		var faults nodefile.Faults
		errors.As(err, &faults)
		a.openLog(faults.LogFormat, slog.LevelInfo)
		return err
	}
	h := &daemon{app: a, flags: flags, file: file, running: *file, level: new(slog.LevelVar)}
	setLevel(h.level, file)
	h.log = a.openLog(file.Log.Format, h.level)
	if !a.keepDumpable {
		slog.SetDefault(h.log) // for libraries, also those that use package log
		if err := reexecWithoutPreemption(); err != nil {
			return err
		}
	}
	cfg, err := h.config()
	if err != nil {
		return err
	}
	if err := h.awaitFolder(ctx, &cfg); err != nil || ctx.Err() != nil {
		return err
	}
	if h.node, err = node.Open(ctx, cfg); errors.Is(err, cloakroom.ErrJoinToken) {
		return usage(err)
	} else if err != nil {
		return err
	}
	for _, text := range cfg.Exposed() {
		h.log.Warn("file permissions are too wide", "reason", text)
	}
	fingerprints := h.newFingerprintFile()
	defer fingerprints.remove() // removed last, so that commands reach a stopping node
	if err := h.serve(ctx, hangup, fingerprints); err != nil {
		return errors.Join(err, h.node.Close())
	}
	return h.shutdown()
}

// serve opens the ports, starts the node, and blocks until ctx ends or the node is removed.
func (h *daemon) serve(ctx context.Context, hangup <-chan os.Signal, fingerprints *fingerprintFile) error {
	listeners, err := openListeners(h.file)
	if err != nil {
		return err
	}
	defer listeners.close()
	fingerprints.update() // before the first handshake
	if err := h.node.ServeOperators(listeners.operator); err != nil {
		return err
	}
	listeners.operator = nil
	if err := h.node.Serve(listeners.api); err != nil {
		return err
	}
	listeners.api = nil
	if listeners.browser != nil {
		if err := h.node.ServeBrowsers(listeners.browser, node.Browser{TLS: h.browserCerts.config()}); err != nil {
			return err
		}
		listeners.browser = nil
		h.log.Info("serving browsers", "address", h.file.Browser.Listen)
	}
	stop := h.startReloader(ctx, hangup)
	defer stop()
	h.log.Info("node started", "node", h.file.Node.Name, "version", node.Version(), "operators", h.file.Operator.Listen,
		"api", h.file.API.Listen, "cluster", h.file.Cluster.Listen, "fingerprint", h.node.Fingerprint())
	defer h.startNotifier(ctx, fingerprints)()
	if err := h.node.Run(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // stopped by a signal before it was ready
		}
		if errors.As(err, new(*node.ShareFileError)) {
			return err
		}
		if h.node.Stage() == node.Removed {
			err = errors.Join(err, h.noToken)
		}
		return &startError{err: err, removed: h.node.Stage() == node.Removed, joining: h.node.Stage() == node.Joining}
	}
	fingerprints.update()
	h.log.Info("node ready", "node", h.file.Node.Name, "cluster_fingerprint", h.node.ClusterFingerprint())
	if h.flags.ready != nil {
		if err := h.flags.ready(ctx, h); err != nil && ctx.Err() == nil {
			return err
		}
	} else if !h.flags.quiet {
		fmt.Fprintf(h.app.out, "ready %s\noperator %s\n", h.apiURL(), h.file.Operator.Listen)
	}
	select {
	case <-ctx.Done():
		return nil
	case <-h.node.Gone():
		why := h.node.WhyGone() // ErrConflict means that the removal was refused
		return &startError{err: why, removed: !errors.Is(why, cloakroom.ErrConflict)}
	}
}

// shutdown stops the node gracefully.
func (h *daemon) shutdown() error {
	h.notify("STOPPING=1", "EXTEND_TIMEOUT_USEC=150000000", systemd.Status("Stopping: hands its work to other nodes"))
	waiting := time.AfterFunc(time.Second, func() {
		h.log.Info("node stays a moment longer: other nodes are copying what only this one has, or are away; a second signal ends it immediately")
	})
	lost := h.node.AwaitOthers(context.Background())
	waiting.Stop()
	standsAlone := h.flags.ready != nil && isLoopback(h.file.Cluster.Listen) // the single node of `up` is always needed
	if len(lost) > 0 && !standsAlone {
		h.log.Warn("node stops though it is needed", "reasons", strings.Join(lost, "; "))
	}
	h.log.Info("node stopping: leads are handed over, requests end")
	h.node.Leave(h.file.API.Linger)
	err := h.node.Close()
	if err == nil {
		h.log.Info("node stopped")
		h.notify(systemd.Status("Stopped"))
	}
	return err
}

func (h *daemon) apiURL() string { return h.scheme() + h.file.API.Advertise }

// localURL returns the URL by which this machine reaches the API.
func (h *daemon) localURL() string {
	if h.file.TLSFiles() {
		return h.scheme() + localAddress(h.file.API.Advertise) // the certificate names that host
	}
	return h.scheme() + localAddress(h.file.API.Listen)
}

// browserURL returns the URL by which this machine reaches the browser listener, or "" if it is off.
func (h *daemon) browserURL() string {
	switch b := h.file.Browser; {
	case b.Listen == "":
		return ""
	case b.Cert != "":
		return "https://" + localAddress(b.Listen)
	default:
		return h.scheme() + localAddress(b.Listen)
	}
}

func (h *daemon) scheme() string {
	if h.file.TLSFiles() || h.file.API.TLS != "" {
		return "https://"
	}
	return "http://"
}

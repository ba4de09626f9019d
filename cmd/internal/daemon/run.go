package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/cmd/internal/backupload"
	"cloakroom/internal/nodeexit"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
)

// Options configure [Run]. The first fields are the flags of `node run`.
type Options struct {
	Config, JoinToken     string
	Shares, ShareCommands []string
	quiet, wait           bool

	// OpenBucket opens an S3 prefix with backups. It is nil in cloakroom-node.
	OpenBucket func(url string) (backupload.Folder, error)

	// Only up sets these.
	Adjust               func(*nodefile.File) error            // overrides settings of the configuration file
	Ready                func(context.Context, *Running) error // is called instead of printing "ready"
	Stopping             func()                                // is called at an orderly stop, while the node still serves
	Advertised, Restored bool                                  // it was given --advertise, or --restore
	Setup                map[string]string                     // see [node.Config]
	Machine              sysapi.Machine                        // without Shares and ShareCommands
	ShareInFolder        string                                // see [node.Config]

	Backups    *backupload.Source    // overrides recovery.backups
	SaveBackup func(context.Context) // see [node.Node.AwaitBackup]
	// BackupPlaces has the folders and buckets that the only node compares its folder with, unless SkipAgeCheck is set.
	BackupPlaces []string
	SkipAgeCheck bool
	// See [node.Config].
	BackupsWereOff bool
	MemoryOnly     bool
	CompleteBackup string
}

// Running describes a node that has become ready.
type Running struct {
	Node *node.Node
	File *nodefile.File
	Log  *slog.Logger
	// The URLs by which this machine reaches the node. BrowserURL is "" if that listener is off.
	APIURL, BrowserURL string
}

// RunCommand returns the command `node run`, which is also all of the program cloakroom-node. See [Options] for openBucket.
func RunCommand(env *cli.Env, dialer *connect.Dialer, openBucket func(url string) (backupload.Folder, error)) *cobra.Command {
	f := Options{OpenBucket: openBucket}
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the node that a configuration file describes",
		Long: `Run starts a node and stays in the foreground until it gets SIGTERM or SIGINT. It then
transfers the leadership of its shards to other nodes and finishes its requests. On
SIGHUP it reads the configuration file again and applies certificates, limits,
cluster.moved and the log level. It logs the changes that need a restart.

The first run after node init starts the new cluster. Every further node joins with a
token on its first run:

  cloakroom node run --config n2.yaml --join-token-file join.token

Later runs need no token, and the file may be gone. With --wait, as in a
container, a node with an empty folder waits until you run node init or node join, or
until a token appears in --join-token-file. A node that was removed before its start
waits for another token too. A running node exits when it is removed, but a Kubernetes
pod waits then, and also if its token is refused.

With enough shares in --share-file, a node unseals itself after a power cut, without any
custodian. Anybody who gets those files and the node's folder can read all its data.
--share-command gets a share from a program instead, such as one that asks a TPM or an
HSM. It runs without a shell, and only when no other node gives the keys.

Once the node answers requests, "ready" and its addresses are printed. Until then,
'cloakroom status' shows what the node is waiting for.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return NotifyFailure(dialer, withUnitAdvice(c.Context(), dialer, &f, Run(c.Context(), env, f)))
		},
	}
	c.Flags().StringVar(&f.JoinToken, "join-token-file", "", "file with a token to join with, - for standard input")
	c.Flags().StringArrayVar(&f.Shares, "share-file", nil, "file with a share in clear, to unseal this node with; once for each share")
	c.Flags().StringArrayVar(&f.ShareCommands, "share-command", nil, "program, with its arguments, that prints a share; once for each share")
	c.Flags().BoolVar(&f.quiet, "quiet", false, "print nothing on standard output, for logs that merge it with standard error")
	c.Flags().BoolVar(&f.wait, "wait", false, "in no cluster, wait for node init, node join or a new join token instead of failing")
	return ConfigFlag(c, &f.Config)
}

// server is the node of `node run` or `up`, with its configuration and log.
type server struct {
	env   *cli.Env
	flags Options
	file  *nodefile.File
	log   *slog.Logger
	level *slog.LevelVar
	certs *certReloader // nil unless api.tls names files
	node  *node.Node

	browserCerts *certReloader // nil if browsers get the API's certificate

	token      []byte // the join token that the node was given
	tokenFault string // the last fault of the token's file that newToken has logged
	wasReady   bool

	noToken error         // why the join token file could not be read
	started atomic.Bool   // READY=1 was sent to systemd
	running nodefile.File // the configuration in force; only reload uses it after the start
}

// Run runs a node until ctx ends, or the node is removed. With --wait, a node that is in no cluster waits to be joined.
func Run(ctx context.Context, env *cli.Env, flags Options) error {
	cli.SurviveBrokenPipes()
	hangup, stop := NotifyHangup()
	defer stop()
	file, err := readConfig(flags.Config)
	if err == nil && flags.Adjust != nil {
		err = flags.Adjust(file)
	}
	if err != nil {
		var faults nodefile.Faults
		errors.As(err, &faults)
		OpenLog(env, faults.LogFormat, slog.LevelInfo)
		return err
	}
	s := &server{env: env, flags: flags, file: file, running: *file, level: new(slog.LevelVar)}
	setLogLevel(s.level, file)
	s.log = OpenLog(env, file.Log.Format, s.level)
	if !env.KeepDumpable {
		slog.SetDefault(s.log) // for libraries, also those that use package log
		if err := Reexec(); err != nil {
			return err
		}
	}
	for _, warning := range file.Warnings {
		s.log.Warn("check the configuration file", "line", warning.Line, "hint", warning.Text)
	}
	cfg, err := s.config()
	if err != nil {
		return err
	}
	s.token = cfg.JoinToken
	err = s.earlierRemoval()
	if err == nil {
		err = s.run(ctx, cfg, hangup)
	}
	if !flags.wait || !s.needsToken(err) {
		return err
	}
	if err := s.awaitToken(ctx, err); err != nil || ctx.Err() != nil {
		return err
	}
	if env.KeepDumpable {
		return Run(ctx, env, flags) // a test shares this process
	}
	return Restart()
}

// run opens the node, serves, and closes it.
func (s *server) run(ctx context.Context, cfg node.Config, hangup <-chan os.Signal) (err error) {
	s.restartWhenSealed(ctx, &cfg)
	if err := s.awaitFolder(ctx, &cfg); err != nil || ctx.Err() != nil {
		return err
	}
	if s.node, err = node.Open(ctx, cfg); errors.Is(err, cloakroom.ErrJoinToken) {
		return cli.UsageError(err)
	} else if err != nil {
		return err
	}
	for _, text := range cfg.Exposed() {
		s.log.Warn("file permissions are too wide", "reason", text)
	}
	fingerprints := s.newFingerprintFile()
	defer fingerprints.remove() // removed last, so that commands reach a stopping node
	err = s.serve(ctx, hangup, fingerprints)
	hasPeopleToSave := s.node.Stage() == node.Ready && s.node.MemoryOnly() && !errors.As(err, new(*nodeexit.Error))
	if err != nil && !hasPeopleToSave {
		return errors.Join(err, s.node.Close())
	}
	return errors.Join(err, s.shutdown())
}

// serve opens the ports, starts the node, and blocks until ctx ends or the node is removed.
func (s *server) serve(ctx context.Context, hangup <-chan os.Signal, fingerprints *fingerprintFile) error {
	listeners, err := openListeners(s.file)
	if err != nil {
		return err
	}
	defer listeners.close()
	fingerprints.update() // before the first handshake
	if err := s.node.ServeOperators(listeners.operator); err != nil {
		return err
	}
	listeners.operator = nil
	if err := s.node.Serve(listeners.api); err != nil {
		return err
	}
	listeners.api = nil
	if listeners.browser != nil {
		if err := s.node.ServeBrowsers(listeners.browser, node.Browser{TLS: s.browserCerts.config()}); err != nil {
			return err
		}
		listeners.browser = nil
		s.log.Info("serving browsers", "address", s.file.Browser.Listen)
	}
	stop := s.startReloader(ctx, hangup)
	defer stop()
	s.log.Info("node started", "node", s.file.Node.Name, "version", node.Version(), "operators", s.file.Operator.Listen,
		"api", s.file.API.Listen, "cluster", s.file.Cluster.Listen, "fingerprint", s.node.Fingerprint())
	defer s.startNotifier(ctx, fingerprints)()
	if err := s.startNode(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // stopped by a signal before it was ready
		}
		if errors.As(err, new(*node.ShareFileError)) {
			return err
		}
		if newer, ok := errors.AsType[*backupload.NewerError](err); ok {
			return cli.WithHint(&nodeexit.Error{Err: newer}, s.oldFolderHint(newer))
		}
		if s.node.Stage() == node.Removed {
			err = errors.Join(err, s.noToken)
		}
		return &nodeexit.Error{Err: err, Removed: s.node.Stage() == node.Removed, Joining: s.node.Stage() == node.Joining}
	}
	s.wasReady = true
	fingerprints.update()
	s.log.Info("node ready", "node", s.file.Node.Name, "cluster_fingerprint", s.node.ClusterFingerprint())
	if s.flags.Ready != nil {
		if err := s.flags.Ready(ctx, &Running{s.node, s.file, s.log, s.localURL(), s.browserURL()}); err != nil && ctx.Err() == nil {
			return err
		}
	} else if !s.flags.quiet {
		fmt.Fprintf(s.env.Out, "ready %s\noperator %s\n", s.apiURL(), s.file.Operator.Listen)
	}
	select {
	case <-ctx.Done():
		return nil
	case <-s.node.Gone():
		why := s.node.WhyGone() // ErrConflict means that the removal was refused
		removed := !errors.Is(why, cloakroom.ErrConflict)
		if s.flags.wait && cli.InPod() && removed && !errors.Is(why, node.ErrSuperseded) {
			s.noteRemoval()
		}
		return &nodeexit.Error{Err: why, Removed: removed}
	}
}

func (s *server) apiURL() string { return s.scheme() + s.file.API.Advertise }

// localURL returns the URL by which this machine reaches the API.
func (s *server) localURL() string {
	if s.file.TLSFiles() {
		return s.scheme() + connect.LocalAddress(s.file.API.Advertise) // the certificate names that host
	}
	return s.scheme() + connect.LocalAddress(s.file.API.Listen)
}

// browserURL returns the URL by which this machine reaches the browser listener, or "" if it is off.
func (s *server) browserURL() string {
	switch b := s.file.Browser; {
	case b.Listen == "":
		return ""
	case b.Cert != "":
		return "https://" + connect.LocalAddress(b.Listen)
	default:
		return s.scheme() + connect.LocalAddress(b.Listen)
	}
}

func (s *server) scheme() string {
	if s.file.TLSFiles() || s.file.API.TLS != "" {
		return "https://"
	}
	return "http://"
}

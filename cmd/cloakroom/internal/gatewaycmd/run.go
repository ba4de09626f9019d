package gatewaycmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/cmd/internal/daemon"
	"cloakroom/cmd/internal/systemd"
	"cloakroom/gateway"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// gatewayDrainTimeout is how long a stopping gateway waits for its requests.
const gatewayDrainTimeout = 20 * time.Second

func runCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return &cobra.Command{
		Use:   "run",
		Short: "Run the gateway that a configuration file describes",
		Long: `Run serves until it gets SIGTERM or SIGINT, and then finishes its requests. It prints
"ready" and its address, even while the cluster or a provider is unreachable. /readyz
reports whether the cluster answers.

It writes no file. It reads changed keys, tokens and certificates by itself, and
needs a restart for other changes. Several gateways with the same files can share
the work behind one proxy.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return daemon.NotifyFailure(dialer, runGateway(c.Context(), env, c.Flag("config").Value.String()))
		},
	}
}

func runGateway(ctx context.Context, env *cli.Env, path string) error {
	cli.SurviveBrokenPipes()
	_, stop := daemon.NotifyHangup() // a reload has nothing to do, but must not end the process
	defer stop()
	if !env.KeepDumpable {
		if err := disableDumps(); err != nil {
			return fmt.Errorf("disable core dumps: %w", err)
		}
	}
	cfg, err := gateway.ReadConfig(path)
	if err != nil {
		return cli.UsageError(err)
	}
	log := daemon.OpenLog(env, "text", slog.LevelInfo)
	server, err := gateway.New(cfg, log, time.Now)
	if errors.Is(err, fs.ErrNotExist) {
		return cli.UsageError(cli.WithHint(err, "`cloakroom gateway init` makes the keys and the tokens. Run it again after each change to the configuration."))
	} else if err != nil {
		return cli.UsageError(err)
	}
	defer server.Close()
	ports := &gatewayPorts{log: log, failed: make(chan error, 1)}
	defer ports.close()
	if err := ports.serveHTTP("", cfg.Listen, cfg.TLS, server.Handler()); err != nil {
		return err
	}
	if cfg.MetricsListen != "" {
		if err := ports.serveHTTP("metrics_", cfg.MetricsListen, gateway.TLS{}, server.MetricsHandler()); err != nil {
			return err
		}
	}
	address := cfg.URL
	if cfg.Mail != nil {
		address = cmp.Or(address, "smtp://"+cfg.Mail.Listen)
		if err := ports.serveMail(server, cfg.Mail); err != nil {
			return err
		}
	}
	_, _ = fmt.Fprintln(env.Out, "ready", address) // the gateway keeps serving if standard output is closed
	if err := systemd.Notify("READY=1", systemd.Status("Serving at "+address)); err != nil {
		log.Warn("the supervisor could not be told", "error", err)
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-ports.failed:
		return err
	}
}

// gatewayPorts are the listeners of a gateway.
type gatewayPorts struct {
	log    *slog.Logger
	failed chan error // gets the first error that ends a listener
	stops  []func(context.Context)
}

// certificate returns the configuration that presents the certificate of a section, or nil if it names none.
func (p *gatewayPorts) certificate(section string, files gateway.TLS) (*tls.Config, error) {
	if files.Cert == "" {
		return nil, nil
	}
	config, stop, err := daemon.WatchCertificate(p.log, section+"tls", files.Cert, files.Key)
	if err != nil {
		return nil, cli.UsageError(err)
	}
	p.stops = append(p.stops, func(context.Context) { stop() })
	return config, nil
}

func (p *gatewayPorts) serveHTTP(section, addr string, files gateway.TLS, handler http.Handler) error {
	config, err := p.certificate(section, files)
	if err != nil {
		return err
	}
	server := &http.Server{
		Handler: handler, TLSConfig: config, ErrorLog: slog.NewLogLogger(p.log.Handler(), slog.LevelDebug), // debug: it logs visitors' addresses
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
	}
	serve := server.Serve
	if config != nil {
		serve = func(l net.Listener) error { return server.ServeTLS(l, "", "") }
	}
	return p.serve(section, addr, serve, server)
}

func (p *gatewayPorts) serveMail(server *gateway.Server, cfg *gateway.Mail) error {
	config, err := p.certificate("mail.", cfg.TLS)
	if err != nil {
		return err
	}
	relay := server.NewRelay(config)
	return p.serve("mail.", cfg.Listen, relay.Serve, relay)
}

// drainer is a server that can wait for its requests, or cut them off.
type drainer interface {
	Shutdown(context.Context) error
	Close() error
}

func (p *gatewayPorts) serve(section, addr string, serve func(net.Listener) error, server drainer) error {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return fmt.Errorf("%slisten: %w", section, err)
	}
	join := daemon.InBackground(context.Background(), func(context.Context) {
		select {
		case p.failed <- serve(listener):
		default:
		}
	})
	p.stops = append(p.stops, func(ctx context.Context) {
		if server.Shutdown(ctx) != nil {
			p.log.Warn("some requests were cut off", "error", server.Close())
		}
		join()
	})
	return nil
}

func (p *gatewayPorts) close() {
	ctx, cancel := context.WithTimeout(context.Background(), gatewayDrainTimeout)
	defer cancel()
	for _, stop := range p.stops {
		stop(ctx)
	}
}

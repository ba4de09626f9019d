// Package uicmd has the command `ui`, which serves the console.
package uicmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/privacycmd"
	"cloakroom/cmd/internal/failure"
	"cloakroom/console"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// options are the flags of ui.
type options struct {
	listen, api string
	tokenFiles  fileList
}

// fileList is the value of --token-file. It has the type that this flag has in every command, and can be repeated.
type fileList []string

var _ pflag.SliceValue = (*fileList)(nil)

func (l *fileList) Type() string             { return "string" }
func (l *fileList) String() string           { return "" } // users may put the token itself there
func (l *fileList) GetSlice() []string       { return *l }
func (l *fileList) Set(path string) error    { return l.Append(path) }
func (l *fileList) Append(path string) error { return l.Replace(append(*l, path)) }

func (l *fileList) Replace(paths []string) error {
	*l = paths
	return nil
}

// Command returns the command `ui`.
func Command(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var opts options
	c := &cobra.Command{
		Use:   "ui",
		Short: "Serve the web console on this machine",
		Long: `Ui serves the console on loopback, and prints its address. In the console you can see
the cluster's state, add and remove nodes, approve requests, and look up who has read
whom.

It calls the nodes as the other commands do, and the browser gets no token. Give
--token-file once for each of your tokens. The page offers the actions that these tokens
allow.

  cloakroom ui --token-file operator.token --token-file auditor.token

If --addr lists several nodes, separated by commas, the console keeps working when one
of them is down. Each printed URL works once, and signs in one browser page. The command
then prints a new URL.`,
		Args: cli.WantArgs(0, "ui takes no arguments: name each token with --token-file"),
		RunE: func(c *cobra.Command, _ []string) error { return run(c.Context(), env, dialer, &opts) },
	}
	c.Flags().StringVar(&opts.listen, "listen", "127.0.0.1:0", "loopback address of the console; port 0 takes a free one")
	c.Flags().Var(&opts.tokenFiles, "token-file", "file with a token; may be given several times (CLOAKROOM_TOKEN_FILE)")
	c.Flags().StringVar(&opts.api, "api-addr", os.Getenv("CLOAKROOM_ADDR"), "addresses of the API, if not those that the nodes advertise (CLOAKROOM_ADDR)")
	return dialer.ActorFlag(connect.UseOperatorPort(c))[0]
}

func run(ctx context.Context, env *cli.Env, dialer *connect.Dialer, opts *options) error {
	cli.SurviveBrokenPipes()
	if len(opts.tokenFiles) == 0 && dialer.TokenFile != "" {
		opts.tokenFiles = []string{dialer.TokenFile}
	}
	if len(opts.tokenFiles) == 0 {
		return cli.WithHint(cli.Usagef("the console needs at least one token, and none was given"), connect.NoTokenHint())
	}
	dialer.Timeout = max(dialer.Timeout, minTimeout)
	cfg := console.Config{
		Listen: opts.listen,
		API: func(advertised []string) ([]client.Config, error) {
			return apiConfigs(ctx, dialer, opts.api, advertised)
		},
		ReportPage: privacycmd.WriteReportPage,
		Hint:       func(err error) string { return failure.Hint(dialer, err, cli.ExitFailed) },
		SignedIn: func(next string) {
			fmt.Fprintf(env.Out, "A page has signed in. To replace it, open:\n\n  %s\n\n", next)
		},
	}
	if dialer.CACert != "" {
		cfg.Flags = "--cacert " + cli.ShellQuote(dialer.CACert)
	}
	for _, file := range opts.tokenFiles {
		token, err := env.ReadToken(file)
		if err != nil {
			return err
		}
		cfg.Tokens = append(cfg.Tokens, console.TokenFile{File: file, Token: token})
	}
	var err error
	if cfg.Operators, err = operatorConfigs(ctx, dialer); err != nil {
		return err
	}
	server, err := console.Start(cfg)
	if errors.Is(err, console.ErrNotLoopback) {
		return cli.Usagef("--listen: %w", err)
	} else if err != nil {
		return err
	}
	fmt.Fprintf(env.Out, "console %s\n\nOpen that address in a browser. It works once. Ctrl-C ends the console.\n\n", server.URL())
	<-ctx.Done()
	return server.Close()
}

// minTimeout is the shortest timeout for the console's calls. It outlasts a revocation's wait for a node that is down.
const minTimeout = 45 * time.Second

func split(addresses string) []string {
	if strings.HasPrefix(addresses, "unix:") && !strings.Contains(addresses, ",unix:") {
		return []string{addresses}
	}
	return strings.Split(addresses, ",")
}

// operatorConfigs verifies each node that answers, and may ask the user about its fingerprint. A node that is
// down does not stop the console.
func operatorConfigs(ctx context.Context, dialer *connect.Dialer) (configs []client.Config, _ error) {
	one := *dialer
	for _, addr := range split(dialer.Addr) {
		one.Addr = strings.TrimSpace(addr)
		cfg, err := one.ProbeConfig(ctx, true)
		if err != nil {
			return nil, err
		}
		c, err := client.New(cfg)
		if err != nil {
			return nil, cli.UsageError(err)
		}
		first, cancel := context.WithTimeout(ctx, console.AskTimeout)
		_, err = c.PublicStatus(first)
		cancel()
		c.Close()
		if errors.As(err, new(*client.FingerprintError)) {
			return nil, err
		}
		if err == nil {
			one.Fingerprint = "" // the flag may name only this node; the others are verified by its cluster, which is now known
		}
		configs = append(configs, cfg)
	}
	return configs, nil
}

// apiConfigs returns the API ports that the user has named, or else those of the nodes, or else the default.
func apiConfigs(ctx context.Context, dialer *connect.Dialer, named string, advertised []string) (configs []client.Config, _ error) {
	one := *dialer
	one.Fingerprint = "" // operatorConfigs has saved the cluster's fingerprint, which verifies these ports too
	if named != "" || len(advertised) == 0 {
		advertised = split(cmp.Or(named, connect.DefaultAddress))
	}
	for _, addr := range advertised {
		one.Addr = strings.TrimSpace(addr)
		cfg, err := one.DetectAPI(ctx)
		if err != nil {
			return nil, err
		}
		configs = append(configs, cfg)
	}
	return configs, nil
}

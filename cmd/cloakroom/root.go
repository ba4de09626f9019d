package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

// app holds the state that all commands share: the streams and the common flags.
type app struct {
	streams
	started bool // flags and arguments were parsed, and a command is running
	// interrupted is closed by the first Ctrl-C.
	interrupted <-chan struct{}
	signals     chan os.Signal // the signals that end the command; nil in tests, which share the process
	shortLived  atomic.Bool    // the command is not a server

	addr, tokenFile, caCert string
	portKind                portKind // the kind of port that addr names
	fingerprint             string   // of the server
	purpose                 string   // of a write
	actor                   string   // on whose behalf a data command calls
	timeout                 time.Duration
	json                    bool
	hasBar                  bool   // the command shows its progress itself
	control                 string // socket of a dev process

	log     atomic.Pointer[slog.Logger] // of `node run`
	onlyLog bool                        // a program reads standard error, so the final error is written as a log line

	keepDumpable bool // do not harden or re-execute the process; for tests, which share it
}

const defaultAddr = "127.0.0.1:8200"

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "cloakroom",
		Short: "Keep personal data apart, under pseudonyms",
		Long: `Cloakroom takes personal data and hands out a random UUID, the pseudonym.
Everything else stores the pseudonym; only Cloakroom turns it back.

To try it out:

  cloakroom dev

To run one node that keeps its data:

  cloakroom up ./cloakroom-data

Exit codes: 0 done, 1 failed or the outcome is unknown, 2 wrong usage, 3 not now
(try again later).`,
		SilenceErrors: true,
		SilenceUsage:  true,
		PersistentPreRunE: func(c *cobra.Command, args []string) error {
			a.started = true
			normalizeArguments(c, args)
			if !slices.Contains([]string{"cloakroom node run", "cloakroom dev", "cloakroom up"}, c.CommandPath()) {
				a.stopOnHangup()
				a.out, a.err = escapeIfTerminal(a.out), escapeIfTerminal(a.err)
				c.SetErr(a.err)
			}
			a.addr, a.portKind = c.Flags().Lookup("addr").Value.String(), portKindOf(c) // a command's own --addr shadows the root's
			return checkPlatform(runtime.GOOS, c.CommandPath())
		},
	}
	flags := root.PersistentFlags()
	flags.StringVar(&a.addr, "addr", cmp.Or(os.Getenv("CLOAKROOM_ADDR"), defaultAddr), "address of the server (CLOAKROOM_ADDR)")
	flags.StringVar(&a.fingerprint, "fingerprint", os.Getenv("CLOAKROOM_FINGERPRINT"), "fingerprint of the node or of its cluster, for the first contact (CLOAKROOM_FINGERPRINT)")
	flags.StringVar(&a.tokenFile, "token-file", os.Getenv("CLOAKROOM_TOKEN_FILE"), "file with the token, - for standard input (CLOAKROOM_TOKEN_FILE)")
	flags.Lookup("token-file").DefValue = "" // users may put the token itself there, and the help would show it
	flags.StringVar(&a.caCert, "cacert", os.Getenv("CLOAKROOM_CACERT"), "file with the CA certificate to trust, PEM (CLOAKROOM_CACERT)")
	flags.DurationVar(&a.timeout, "timeout", 30*time.Second, "time limit for one request, including retries")
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), "{{if .Runnable}}", "{{if and .Runnable (not .Annotations.group)}}", 1))
	root.AddCommand(a.dev(), a.up(), a.purposeFlag(a.deposit()), a.resolve(), a.search(), a.get(), a.erase(), a.events(), a.purposeFlag(a.importCommand()), a.exportCommand(),
		a.node(), a.unseal(), a.recoverCommand(), a.nodes(), a.joinToken(), a.principals(), a.approvals(), a.domains(), a.settings(), a.audit(), a.canaries(), a.health(), a.status(), a.shards(), a.schema(), a.version(), a.man(root))
	root.AddCommand(a.rightsCommands()...)
	a.actorFlag(root)
	acceptDays(root)
	root.SetFlagErrorFunc(explainFlagError)
	return root
}

// group makes c a parent of commands. An unknown subcommand is an error, so that a script does not
// mistake the help text for a result.
func group(c *cobra.Command, commands ...*cobra.Command) *cobra.Command {
	c.Annotations = map[string]string{"group": "yes"}
	c.SuggestionsMinimumDistance = 2
	c.Args = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		text := fmt.Sprintf("unknown command %q for %q", args[0], c.CommandPath())
		if near := c.SuggestionsFor(args[0]); len(near) > 0 {
			text += ": did you mean " + strings.Join(near, " or ") + "?"
		}
		return errors.New(text)
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return c.Help() }
	c.AddCommand(commands...)
	return c
}

// jsonFlag adds --json to c.
func (a *app) jsonFlag(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&a.json, "json", false, "print JSON")
	return c
}

// purposeFlag adds --purpose to a command that writes subjects.
func (a *app) purposeFlag(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&a.purpose, "purpose", "", "what the values are for, if your grant lists purposes")
	return c
}

// actorFlag adds --actor to the commands that read or change subjects.
func (a *app) actorFlag(root *cobra.Command) {
	for _, c := range root.Commands() {
		switch c.Name() {
		case "deposit", "resolve", "search", "get", "erase", "import", "export", "report", "hold", "flags", "restrict", "object", "sources":
			c.PersistentFlags().StringVar(&a.actor, "actor", os.Getenv("CLOAKROOM_ACTOR"), "on whose behalf you call, for the audit log (CLOAKROOM_ACTOR)")
			c.PersistentFlags().Lookup("actor").DefValue = "" // help would show it
		}
	}
}

// client returns a client for the API port, configured by the flags.
func (a *app) client() (*client.Client, error) {
	cfg := client.Config{Addr: a.addr, CACert: a.caCert, Purpose: a.purpose, Actor: a.actor, Timeout: a.timeout, Total: a.timeout}
	if isTerminal(a.err) && !a.hasBar {
		var once sync.Once // per command, however many requests it sends
		cfg.Slow = func() { once.Do(func() { fmt.Fprintln(a.err, "No answer yet: waiting for a leader…") }) }
	}
	if a.tokenFile != "" {
		token, err := a.readToken()
		if err != nil {
			return nil, err
		}
		cfg.Token = token
	}
	if err := a.pinAPIServer(&cfg); err != nil {
		return nil, err
	}
	server, err := client.New(cfg)
	if err != nil {
		return nil, usage(err)
	}
	return server, nil
}

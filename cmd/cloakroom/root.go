package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/node"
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
	hasBar                  bool // the command shows its progress itself

	log     atomic.Pointer[slog.Logger] // of `node run`
	onlyLog bool                        // a program reads standard error, so the final error is written as a log line

	keepDumpable bool // do not harden or re-execute the process; for tests, which share it
}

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

func (a *app) version() *cobra.Command {
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if a.json {
				return printJSON(a.out, map[string]string{"version": node.Version(), "go": runtime.Version()})
			}
			_, err := fmt.Fprintf(a.out, "cloakroom %s (%s)\n", node.Version(), runtime.Version())
			return err
		},
	}
	return a.jsonFlag(c)
}

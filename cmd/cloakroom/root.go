package main

import (
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom/cmd/cloakroom/internal/accesscmd"
	"cloakroom/cmd/cloakroom/internal/auditcmd"
	"cloakroom/cmd/cloakroom/internal/backupcmd"
	"cloakroom/cmd/cloakroom/internal/clustercmd"
	"cloakroom/cmd/cloakroom/internal/datacmd"
	"cloakroom/cmd/cloakroom/internal/dev"
	"cloakroom/cmd/cloakroom/internal/gatewaycmd"
	"cloakroom/cmd/cloakroom/internal/keyscmd"
	"cloakroom/cmd/cloakroom/internal/nodecmd"
	"cloakroom/cmd/cloakroom/internal/privacycmd"
	"cloakroom/cmd/cloakroom/internal/schemacmd"
	"cloakroom/cmd/cloakroom/internal/uicmd"
	"cloakroom/cmd/cloakroom/internal/upcmd"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
)

// helpGroups are the sections of --help and of docs/reference/commands.md, in the order in which people need them.
// Each names its top-level commands. Cobra sorts those within a section of --help.
var helpGroups = []struct{ title, commands string }{
	{"Getting started", "dev up"},
	{"Application data", "deposit resolve get search reveal events import export schema sealed"},
	{"Daily operation", "ui health status backup settings"},
	{"Privacy", "erase receipts report restrict object hold flags duplicates sources"},
	{"Access and audit", "principals approvals platforms domains audit canaries"},
	{"Nodes and gateways", "node nodes shards join-token gateway"},
	{"Keys and recovery", "seal unseal recover keys"},
	{"Other", "version"},
}

// newRoot returns the tree of all commands.
func newRoot(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	root := &cobra.Command{
		Use:   "cloakroom",
		Short: "Store personal data separately, under pseudonyms",
		Long: `Cloakroom takes personal data and hands out a random UUID, the pseudonym. Your other
systems store only the pseudonym, and only Cloakroom can turn it back into the data.

To try it out:

  cloakroom dev

To run one node that keeps its data:

  cloakroom up ./cloakroom-data --share-file /mnt/keys/share --backup-to /mnt/backups

Exit codes: 0 done, 1 failed or the outcome is unknown, 2 wrong usage, 3 not now
(try again later).`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	dialer.AddFlags(root)
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), "{{if .Runnable}}", "{{if and .Runnable (not .Annotations.group)}}", 1))
	root.AddCommand(dev.Command(env, dialer), schemacmd.Command(env, dialer), backupcmd.Command(env, dialer), uicmd.Command(env, dialer),
		gatewaycmd.Command(env, dialer), versionCommand(env), manCommand(root))
	root.AddCommand(slices.Concat(
		datacmd.Commands(env, dialer),
		privacycmd.Commands(env, dialer),
		accesscmd.Commands(env, dialer),
		auditcmd.Commands(env, dialer),
		clustercmd.Commands(env, dialer),
		keyscmd.Commands(env, dialer),
	)...)
	root.AddCommand(nodecmd.Command(env, dialer), upcmd.Command(env, dialer))
	groupCommands(root)
	cli.AcceptDays(root)
	root.SetFlagErrorFunc(cli.ExplainFlagError)
	return root
}

// groupCommands puts the commands of root into their [helpGroups].
func groupCommands(root *cobra.Command) {
	for _, group := range helpGroups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title + ":"})
		for _, c := range root.Commands() {
			if slices.Contains(strings.Fields(group.commands), c.Name()) {
				c.GroupID = group.title
			}
		}
	}
	root.SetHelpCommandGroupID("Other")
	root.SetCompletionCommandGroupID("Other")
}

func versionCommand(env *cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if env.JSON {
				return cli.PrintJSON(env.Out, map[string]string{"version": node.Version(), "go": runtime.Version()})
			}
			_, err := fmt.Fprintf(env.Out, "cloakroom %s (%s)\n", node.Version(), runtime.Version())
			return err
		},
	}
	return env.JSONFlag(c)
}

// checkPlatform refuses a command that cannot work on that operating system. A node's folder
// needs the locks and the fsync of Linux. Windows also lacks the guarded memory that dev needs.
func checkPlatform(system, command string) error {
	switch {
	case system == "linux":
	case command == "cloakroom up", command == "cloakroom node init", command == "cloakroom node join", command == "cloakroom node run",
		command == "cloakroom gateway run", command == "cloakroom backup restore", command == "cloakroom dev" && system == "windows":
		return fmt.Errorf("`%s` needs Linux: run it in the container image, as docs/operate/containers.md shows, and use this program to call it", command)
	}
	return nil
}

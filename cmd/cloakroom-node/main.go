// Command cloakroom-node is `cloakroom node run` as a program of its own. The process that holds the keys then
// links none of the libraries of the other commands, such as an S3 client or a mail server. modules.txt lists
// those that it does link.
package main

import (
	"os"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"cloakroom/cmd/internal/daemon"
	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/kdf"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
)

const help = `This program is the command 'cloakroom node run' on its own, so that fewer libraries run
beside the keys. 'cloakroom node run --help' explains how a node starts and stops.

  cloakroom-node --config n2.yaml --join-token-file join.token

All other commands, such as 'node init' and 'status', are in the program cloakroom.`

func main() {
	kdf.Main()
	env := &cli.Env{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
	dialer, args := connect.NewDialer(env), os.Args[1:]
	if len(args) >= 2 && slices.Equal(args[:2], []string{"node", "run"}) {
		args = args[2:] // an operator's patch of the StatefulSet may still give the arguments of cloakroom
	}
	c, parsed := daemon.RunCommand(env, dialer, nil), false
	c.Use, c.Long, c.SilenceErrors, c.SilenceUsage = "cloakroom-node", help, true, true
	c.Version = node.Version() + " (" + runtime.Version() + ")"
	c.Args = cli.WantArgs(0, "cloakroom-node only runs a node, and takes no command: the program cloakroom has all commands")
	c.SetArgs(args)
	c.SetFlagErrorFunc(cli.ExplainFlagError)
	c.PreRun = func(c *cobra.Command, args []string) {
		parsed = true
		cli.NormalizeArguments(c, args)
	}
	err := c.ExecuteContext(env.UntilSignal())
	if err != nil && !parsed {
		err = cli.UsageError(err)
	}
	os.Exit(failure.Report(env, dialer, err))
}

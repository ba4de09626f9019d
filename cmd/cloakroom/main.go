// Command cloakroom is the one binary of Cloakroom. It runs nodes, operates clusters,
// and deposits, resolves, erases and imports subjects.
//
// This package only builds the tree of commands and runs one. The commands live in the packages
// under internal, by audience. A command checks its flags, gets a client from
// a [connect.Dialer], and prints to a [cli.Env]. [failure.Report] turns its error into a message,
// a hint and an exit code.
package main

import (
	"context"
	"os"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/kdf"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func main() {
	kdf.Main()
	env := &cli.Env{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}
	os.Exit(run(env.UntilSignal(), env, os.Args[1:]))
}

// run runs one command, prints its error, and returns the exit code.
func run(ctx context.Context, env *cli.Env, args []string) int {
	dialer := connect.NewDialer(env)
	return failure.Report(env, dialer, execute(ctx, env, dialer, args))
}

// execute parses args and runs the command that they name.
func execute(ctx context.Context, env *cli.Env, dialer *connect.Dialer, args []string) error {
	env.Interrupted = ctx.Done()
	root, parsed := newRoot(env, dialer), false
	root.SetArgs(args)
	root.SetIn(env.In)
	root.SetOut(env.Out)
	root.SetErr(env.Err)
	root.PersistentPreRunE = func(c *cobra.Command, args []string) error {
		parsed = true
		cli.NormalizeArguments(c, args)
		if servers := []string{"cloakroom node run", "cloakroom dev", "cloakroom up", "cloakroom gateway run"}; !slices.Contains(servers, c.CommandPath()) {
			env.StopOnHangup()
			env.Out, env.Err = cli.EscapeIfTerminal(env.Out), cli.Escape(env.Err)
			c.SetErr(env.Err)
		}
		dialer.Configure(c)
		return checkPlatform(runtime.GOOS, c.CommandPath())
	}
	err := root.ExecuteContext(ctx)
	if err != nil && !parsed {
		return cli.UsageError(err)
	}
	return err
}

package clustercmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/ui/probe"
)

// drainOptions holds the flags of `nodes drain`.
type drainOptions struct {
	leadersOnly  bool
	cancel       bool
	noWait       bool
	ifNotRemoved bool
}

func nodesDrainCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var opts drainOptions
	c := &cobra.Command{
		Use:   "drain NAME",
		Short: "Move all leaders and replicas off a node",
		Long: `Drain moves the leaders and replicas of a node to others and waits until it is empty.
Another node gets a copy of its audit log. Reads and writes continue meanwhile. It
names the shares, token files and backup job on that machine, which you must move
yourself.

If no other node can take the replicas, it moves only the leaders and exits with 3.
If the others lack room, it says how much, moves what fits, and exits with 3. In both
cases the drain stays in force, and continues as soon as a node has room.

With --leaders-only the replicas stay, which is enough before a restart. That ends a
full drain, whose command then exits with 3. Leaders that no other node may lead stay
too, and the command exits with 0. If other nodes could take them and do not, it says
why, and exits with 3.

The drain continues if you interrupt this command; --cancel ends it.`,
		Args: cli.WantArgs(1, cli.WantNodeName),
	}
	flags := c.Flags()
	flags.BoolVar(&opts.leadersOnly, "leaders-only", false, "move leaders only")
	flags.BoolVar(&opts.cancel, "cancel", false, "end a drain: the node may hold replicas again")
	flags.BoolVar(&opts.noWait, "no-wait", false, "do not wait until it is done")
	flags.BoolVar(&opts.ifNotRemoved, "if-not-removed", false,
		"succeed if the node was removed already, so that a script can run twice")
	c.RunE = func(c *cobra.Command, args []string) error {
		if opts.leadersOnly && opts.cancel {
			return cli.Usagef("give --leaders-only or --cancel, not both")
		}
		name := args[0]
		if !cloakroom.ValidName(name) {
			return cli.Usagef(cli.WantNodeName)
		}
		ctx := c.Context()
		return dialer.WithOperator(ctx, func(server *client.Client) error {
			return runDrain(ctx, env, server, name, opts)
		})
	}
	return c
}

// runDrain starts or cancels the drain of a node. After a start it prints warnings and advice, and waits for the end
// of the drain unless opts.noWait is set.
func runDrain(ctx context.Context, env *cli.Env, server *client.Client, name string, opts drainOptions) error {
	endsFullDrain := opts.leadersOnly && isEmptying(ctx, server, name)
	if !opts.leadersOnly && !opts.cancel {
		warnOfLoader(ctx, env, server, name)
	}
	if err := server.DrainNode(ctx, name, opts.leadersOnly, opts.cancel); err != nil {
		if opts.ifNotRemoved && isRemoved(ctx, server, name) {
			fmt.Fprintf(env.Out, "%s was removed already\n", name)
			return nil
		}
		return err
	}
	if opts.cancel {
		fmt.Fprintf(env.Out, "%s is a member like the others again\n", name)
		return nil
	}
	if endsFullDrain {
		fmt.Fprintf(env.Err, "warning: this has ended the full drain of %s, so it may get replicas again. "+
			"`cloakroom nodes drain %s` starts that drain again.\n", name, name)
	}
	if cluster, err := probe.ReadCluster(ctx, server); err == nil {
		warnOfSlowNodes(env, cluster.SlowWithout(name))
	}
	if !opts.leadersOnly {
		n, advice := inspectLeaving(ctx, server, name)
		warnOfShortage(env, n)
		printLeavingAdvice(env, name, advice)
	}
	if opts.noWait {
		fmt.Fprintf(env.Out, "%s is draining\n", name)
		return nil
	}
	return waitForDrain(ctx, env, server, name, opts.leadersOnly)
}

// warnOfShortage says at the start of a drain whether the other nodes lack room.
func warnOfShortage(env *cli.Env, n client.Node) {
	if n.Drain != nil && n.Drain.Shortage != nil {
		fmt.Fprintf(env.Err, "warning: %s\n", cli.Printable(n.Drain.Detail))
	}
}

// isEmptying reports whether a full drain of a node is in force.
func isEmptying(ctx context.Context, server *client.Client, name string) bool {
	n, err := server.Node(ctx, name)
	return err == nil && n.Drain != nil && !n.Drain.LeadersOnly
}

// isRemoved reports whether the cluster lists a node as removed. An unknown name is not, because it may be mistyped.
func isRemoved(ctx context.Context, server *client.Client, name string) bool {
	n, err := server.Node(ctx, name)
	return err == nil && n.State == "removed"
}

// saveAuditLog returns the advice on how to keep the audit log of a node that has not handed it over.
func saveAuditLog(node string) string {
	return "To keep its audit log by hand, copy the files into audit-removed/" + node +
		"/ beside another node's log, and its own audit-removed too. " +
		"If its disk is lost, the backup job returns the saved log after the removal."
}

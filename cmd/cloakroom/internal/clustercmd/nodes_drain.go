package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/cmd/internal/failure"
	"cloakroom/internal/cli"
	"cloakroom/internal/connect"
	"cloakroom/internal/probe"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

// errNoDrainTarget means that a drain has moved the leaders, but no node can take the replicas.
var errNoDrainTarget = cli.WithHint(
	cli.WithCode(cli.ExitNotNow, errors.New("there is no other node for the replicas: only its leaders were moved")),
	"Add a node and drain again, or move only the leaders with --leaders-only; `nodes drain NAME --cancel` ends it.")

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
		Long: `Drain moves the leaders and replicas of a node to others and waits until it can
be stopped or removed. Another node gets a copy of its audit log. Reads and writes
continue meanwhile. It names the shares, token files and backup job on that machine,
which you must move yourself.

If no other node can take the replicas, it moves only the leaders and exits with 3.
If the others lack room, it says how much, moves what fits, and exits with 3. In both
cases the drain stays in force, and continues as soon as a node has room.

Before a restart, --leaders-only is enough. The drain continues if you interrupt
this command; --cancel ends it.`,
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

// isRemoved reports whether the cluster lists a node as removed. An unknown name is not, because it may be mistyped.
func isRemoved(ctx context.Context, server *client.Client, name string) bool {
	n, err := server.Node(ctx, name)
	return err == nil && n.State == "removed"
}

// drainPoll is the pause between two checks of a drain. drainTimeout is how long temporary errors
// are tolerated, and stuckPoll how often the command checks whether the drain is stuck.
const (
	drainPoll    = 300 * time.Millisecond
	drainTimeout = 30 * time.Second
	stuckPoll    = 10 * time.Second
)

// waitForDrain waits until a drain is done, and shows its progress.
func waitForDrain(ctx context.Context, env *cli.Env, server *client.Client, name string, leadersOnly bool) error {
	what := "replicas"
	if leadersOnly {
		what = "leaders"
	}
	show := progressbar.New(env.Err, what+" moved")
	defer show(0, 0)
	interrupted := func(cause error) error {
		return fmt.Errorf("%w: the drain of %s goes on; `nodes drain %s --cancel` ends it", cause, name, name)
	}
	most := 0 // the most that was ever left to move
	answered := time.Now()
	checked := time.Now()
	for {
		n, err := server.Node(ctx, name)
		switch {
		case ctx.Err() != nil:
			return interrupted(context.Canceled)
		case err != nil:
			temporary := failure.ExitCode(err) == cli.ExitNotNow // perhaps an election
			if !temporary || time.Since(answered) > drainTimeout {
				return err
			}
		case n.Drain == nil:
			return fmt.Errorf("%s is not draining any more: somebody ended it", name)
		case n.Drain.SetAside != "" && !leadersOnly:
			return setAsideError(n)
		case n.Drain.Done:
			show(0, 0)
			return printDrained(env, n, leadersOnly)
		default:
			answered = time.Now()
			most = max(most, n.Drain.Left)
			show(most-n.Drain.Left, most)
		}
		if time.Since(checked) > stuckPoll {
			if err := checkDrainStuck(ctx, server, name); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			checked = time.Now()
		}
		if err := wait.For(ctx, drainPoll); err != nil {
			return interrupted(err)
		}
	}
}

// errDrainStuck means that a drain cannot finish until an operator acts.
var errDrainStuck = cli.WithHint(cli.WithCode(cli.ExitNotNow, errors.New("the drain cannot finish")),
	"A shard without a majority cannot move: `cloakroom health` says what to do. "+
		"The drain then continues by itself, unless you run `nodes drain NAME --cancel`.")

// errDrainDisk means that the node can neither delete its files nor hand its audit log over.
var errDrainDisk = cli.WithHint(
	cli.WithCode(cli.ExitNotNow, errors.New("the drain cannot finish, because the node's disk has failed")),
	"`cloakroom health` says what to do. Other nodes take over its replicas meanwhile, if they can.")

// checkDrainStuck returns an error if waiting for the drain cannot help.
func checkDrainStuck(ctx context.Context, server *client.Client, name string) error {
	cluster, err := probe.ReadCluster(ctx, server)
	switch {
	case err != nil:
		return nil // without the cluster's status, keep waiting
	case cluster.DiskFailed(name):
		return errDrainDisk
	case cluster.Stuck(name):
		return errDrainStuck
	}
	return nil
}

// printDrained prints the result of a finished drain, or returns why replicas have stayed.
func printDrained(env *cli.Env, n client.Node, leadersOnly bool) error {
	holds := "nothing"
	if n.Machine != nil && len(machineAdvice(n.Machine)) > 0 {
		holds = "no data"
	}
	switch audit := n.Drain.Audit; {
	case n.Drain.Shortage != nil:
		err := fmt.Errorf("%s still holds %d of its replicas, because the other nodes have no room",
			n.Name, n.Drain.Left)
		return cli.WithHint(cli.WithCode(cli.ExitNotNow, err),
			"Keep it running. The drain continues by itself when there is room, "+
				"and `cloakroom health` says how much is needed. `cloakroom nodes drain "+n.Name+" --cancel` ends it.")
	case n.Drain.Nowhere && !leadersOnly:
		return fmt.Errorf("%s: %w", n.Name, errNoDrainTarget)
	case leadersOnly:
		fmt.Fprintf(env.Out, "%s leads nothing any more, until `nodes drain %s --cancel`\n", n.Name, n.Name)
	case audit.State == sysapi.HandOverFailed:
		err := fmt.Errorf("%s has no replicas left, but its audit log was not copied: %s", n.Name, audit.Reason)
		return cli.WithHint(cli.WithCode(cli.ExitNotNow, err), "Fix that and drain again. "+saveAuditLog(n.Name))
	case audit.State == sysapi.HandOverDone:
		fmt.Fprintf(env.Out, "%s is drained: it holds %s and can be stopped, then removed; %s has its audit log\n",
			n.Name, holds, cli.Printable(audit.To))
	default:
		fmt.Fprintf(env.Out, "%s is drained: it holds %s but its audit log, and can be stopped, then removed\n",
			n.Name, holds)
		reason := cmp.Or(audit.Reason,
			"the node that was asked runs an older program: drain and remove it at an upgraded node, with --addr")
		fmt.Fprintf(env.Err, "Its audit log was not copied now, because %s. %s\n",
			cli.Printable(reason), saveAuditLog(n.Name))
	}
	return nil
}

// saveAuditLog returns the advice on how to keep the audit log of a node that has not handed it over.
func saveAuditLog(node string) string {
	return "To keep its audit log by hand, copy the files into audit-removed/" + node +
		"/ beside another node's log, and its own audit-removed too. " +
		"If its disk is lost, a backup job with --incremental-audit returns the saved log after the removal."
}

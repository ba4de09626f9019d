// Package clustercmd has the commands that operate a running cluster: health, status, nodes, shards,
// join-token and settings. They call the operator port.
package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/failure"
	"cloakroom/internal/wait"
)

// Commands returns the commands that operate a cluster.
func Commands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return []*cobra.Command{
		healthCommand(env, dialer),
		statusCommand(env, dialer),
		nodesCommand(env, dialer),
		shardsCommand(env, dialer),
		joinTokenCommand(env, dialer),
		settingsCommand(env, dialer),
	}
}

// nodesCommand returns the commands that manage the nodes of a cluster.
func nodesCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return connect.UseOperatorPort(cli.Group(&cobra.Command{Use: "nodes", Short: "List, admit, drain and remove the nodes of a cluster"},
		nodesListCommand(env, dialer),
		nodesAdmitCommand(env, dialer),
		nodesSetAddressCommand(env, dialer),
		nodesDrainCommand(env, dialer),
		nodesRemoveCommand(env, dialer),
		nodesWipedCommand(env, dialer),
		nodesSafeToStopCommand(env, dialer),
		nodesCACommand(env, dialer),
	))
}

// errNoDrainTarget means that a drain has moved the leaders, but no node can take the replicas.
var errNoDrainTarget = cli.WithHint(cli.WithCode(cli.ExitNotNow, errors.New("there is no other node for the replicas: only its leaders were moved")),
	"Add a node and drain again, or move only the leaders with --leaders-only; `nodes drain NAME --cancel` ends it.")

func nodesListCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return env.JSONFlag(&cobra.Command{
		Use:   "list",
		Short: "List the nodes of the cluster",
		Args:  cobra.NoArgs,
		RunE: dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
			list, err := server.Nodes(ctx)
			if err != nil {
				return err
			}
			return printNodeList(env, list)
		}),
	})
}

func printNodeList(env *cli.Env, list []client.Node) error {
	if env.JSON {
		if list == nil {
			list = []client.Node{}
		}
		return cli.PrintJSON(env.Out, map[string][]client.Node{"nodes": list})
	}
	rows := [][]string{{"node", "state", "heard", "zone", "cluster port", "api", "replicas", "leads", "fingerprint", "version", "level"}}
	var waiting []client.Node
	for _, n := range list {
		name := n.Name
		if n.Here {
			name += " *"
		}
		rows = append(rows, []string{name, nodeState(&n), yesNo(n.Alive), n.Zone, n.Address, n.API,
			fmt.Sprint(n.Replicas), fmt.Sprint(n.Leads), n.Fingerprint, n.Version, levelOf(&n)})
		if n.Waits {
			waiting = append(waiting, n)
		}
	}
	if err := cli.PrintTable(env.Out, rows); err != nil {
		return err
	}
	printMoveRequests(env, list)
	if len(waiting) == 0 {
		return nil
	}
	fmt.Fprint(env.Out, "\nWaiting for a custodian, who compares the fingerprint with the one that the node itself logs:\n\n")
	for _, n := range waiting {
		fmt.Fprintf(env.Out, "  cloakroom nodes admit %s %s\n", cli.Printable(n.Name), cli.Printable(n.Fingerprint))
	}
	return nil
}

func nodesAdmitCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "admit NAME FINGERPRINT",
		Short: "Give the cluster's keys to a waiting node",
		Long: `Admit gives the cluster's keys to a node that joined with a token, or that was away
for longer than cluster.handover_window. Take the fingerprint from that node's own
log: anyone who copied the join token could have put another node in its place.

You need a custodian's token, or the operator's in a single-person cluster.`,
		Args: cli.WantArgs(2, "want the name of the node and its fingerprint, as the node's log shows it"),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := client.CheckFingerprint(args[1]); err != nil {
			return cli.UsageError(err)
		}
		name := args[0]
		if !cloakroom.ValidName(name) {
			return cli.Usagef(cli.WantNodeName)
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			if err := server.AdmitNode(c.Context(), name, args[1]); err != nil {
				return err
			}
			fmt.Fprintf(env.Out, "%s is admitted\n", name)
			return nil
		})
	}
	return c
}

func nodesRemoveCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a node from the cluster permanently",
		Long: `Remove takes a drained node out of the cluster. With --dead it removes a node that
will not come back, and other nodes rebuild its replicas. If a removed node starts
again, it learns that it was removed and needs a new token to join.`,
		Args: cli.ValidArgs(cli.WantNodeName, cloakroom.ValidName),
	}
	dead := c.Flags().Bool("dead", false, "the node will not come back; data that only it held is lost")
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
		name := args[0]
		if err := server.RemoveNode(ctx, name, *dead); err != nil {
			return err
		}
		fmt.Fprintf(env.Out, "%s is removed\n", name)
		if *dead {
			fmt.Fprintf(env.Err, "Its disk may still hold encrypted files. Keep it until `cloakroom health` says to wipe it, then run `cloakroom nodes wiped %s`.\n", name)
		}
		return nil
	})
	return c
}

func nodesWipedCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return &cobra.Command{
		Use:   "wiped NAME",
		Short: "Record that the disk of a removed node is wiped or destroyed",
		Long: `A node that was removed as dead cannot report that its files are gone. Until you
confirm that with this command, no erasure gets its receipt about files. The audit
log records your confirmation.

After a recovery or a replacement, a running node may have the same name. The
command then means that node's earlier disk. Do not wipe the one that it uses now.`,
		Args: cli.ValidArgs(cli.WantNodeName, cloakroom.ValidName),
		RunE: dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
			if err := server.NoteWiped(ctx, args[0]); err != nil {
				return err
			}
			fmt.Fprintf(env.Out, "the old disk of %s counts as wiped\n", args[0])
			return nil
		}),
	}
}

func nodesDrainCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var leadersOnly, cancel, noWait bool
	c := &cobra.Command{
		Use:   "drain NAME",
		Short: "Move all leaders and replicas off a node",
		Long: `Drain moves the leaders and replicas of a node to others and waits until it can
be stopped or removed. Reads and writes continue meanwhile.

If no other node can take the replicas, it moves only the leaders and exits with 3.
Before a restart, --leaders-only is enough. The drain continues if you interrupt
this command; --cancel ends it.`,
		Args: cli.WantArgs(1, cli.WantNodeName),
	}
	flags := c.Flags()
	flags.BoolVar(&leadersOnly, "leaders-only", false, "move leaders only")
	flags.BoolVar(&cancel, "cancel", false, "end a drain: the node may hold replicas again")
	flags.BoolVar(&noWait, "no-wait", false, "do not wait until it is done")
	c.RunE = func(c *cobra.Command, args []string) error {
		if leadersOnly && cancel {
			return cli.Usagef("give --leaders-only or --cancel, not both")
		}
		ctx, name := c.Context(), args[0]
		if !cloakroom.ValidName(name) {
			return cli.Usagef(cli.WantNodeName)
		}
		return dialer.WithOperator(ctx, func(server *client.Client) error {
			if err := server.DrainNode(ctx, name, leadersOnly, cancel); err != nil {
				return err
			}
			switch {
			case cancel:
				fmt.Fprintf(env.Out, "%s is a member like the others again\n", name)
				return nil
			case noWait:
				fmt.Fprintf(env.Out, "%s is draining\n", name)
				return nil
			}
			return waitForDrain(ctx, env, server, name, leadersOnly)
		})
	}
	return c
}

// drainPoll is the pause between two checks of a drain. drainTimeout is how long temporary errors
// are tolerated, and also how often the command checks whether the drain is stuck.
const (
	drainPoll    = 300 * time.Millisecond
	drainTimeout = 30 * time.Second
)

// waitForDrain waits until a drain is done, and shows its progress.
func waitForDrain(ctx context.Context, env *cli.Env, server *client.Client, name string, leadersOnly bool) error {
	what := "replicas"
	if leadersOnly {
		what = "leaders"
	}
	show := cli.ProgressBar(env.Err, what+" moved")
	defer show(0, 0)
	most, answered, checked := 0, time.Now(), time.Now()
	for {
		n, err := server.Node(ctx, name)
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("%w: the drain of %s goes on; `nodes drain %s --cancel` ends it", context.Canceled, name, name)
		case err != nil && (failure.ExitCode(err) != cli.ExitNotNow || time.Since(answered) > drainTimeout):
			return err
		case err != nil: // temporary, perhaps an election
		case n.Drain == nil:
			return fmt.Errorf("%s is not draining any more: somebody ended it", name)
		case n.Drain.Done:
			show(0, 0)
			return printDrained(env, n, leadersOnly)
		default:
			answered = time.Now()
			most = max(most, n.Drain.Left)
			show(most-n.Drain.Left, most)
		}
		if time.Since(checked) > drainTimeout {
			if err := checkDrainStuck(ctx, server, name); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			checked = time.Now()
		}
		if err := wait.For(ctx, drainPoll); err != nil {
			return fmt.Errorf("%w: the drain of %s goes on; `nodes drain %s --cancel` ends it", err, name, name)
		}
	}
}

// errDrainStuck means that a drain cannot finish until an operator acts.
var errDrainStuck = cli.WithHint(cli.WithCode(cli.ExitNotNow, errors.New("the drain cannot finish")),
	"A shard without a majority cannot move: `cloakroom health` says what to do. The drain then continues by itself, unless you run `nodes drain NAME --cancel`.")

// checkDrainStuck returns errDrainStuck if waiting for the drain cannot help.
func checkDrainStuck(ctx context.Context, server *client.Client, name string) error {
	if cluster, err := ReadCluster(ctx, server); err == nil && cluster.Stuck(name) {
		return errDrainStuck
	}
	return nil
}

// printDrained prints the result of a finished drain, or returns errNoDrainTarget.
func printDrained(env *cli.Env, n client.Node, leadersOnly bool) error {
	switch {
	case n.Drain.Nowhere && !leadersOnly:
		return fmt.Errorf("%s: %w", n.Name, errNoDrainTarget)
	case leadersOnly:
		fmt.Fprintf(env.Out, "%s leads nothing any more, until `nodes drain %s --cancel`\n", n.Name, n.Name)
	default:
		fmt.Fprintf(env.Out, "%s is drained: it holds nothing and can be stopped, then removed\n", n.Name)
	}
	return nil
}

// levelOf returns the highest cluster level that a node supports, or "" if the node does not answer.
func levelOf(n *client.Node) string {
	if n.Version == "" {
		return ""
	}
	return fmt.Sprint(n.Level)
}

// nodeState returns the state of a node, with the progress of its drain.
func nodeState(n *client.Node) string {
	switch {
	case n.Waits && n.State != "pending":
		return n.State + ", waits for a custodian"
	case n.Drain == nil:
		return n.State
	case n.Drain.Nowhere:
		return n.State + ", nowhere to go"
	case n.Drain.Done:
		return n.State + ", done"
	}
	return fmt.Sprintf("%s, %d left", n.State, n.Drain.Left)
}

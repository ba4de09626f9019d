// Package clustercmd has the commands that operate a running cluster: health, status, nodes, shards,
// join-token and settings. They call the operator port.
package clustercmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/cli"
	"cloakroom/internal/connect"
	"cloakroom/internal/probe"
	"cloakroom/internal/sysapi"
)

// Commands returns the commands that operate a cluster.
func Commands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return []*cobra.Command{
		healthCommand(env, dialer),
		statusCommand(env, dialer),
		nodesCommand(env, dialer),
		shardsCommand(env, dialer),
		forOperators(dialer, joinTokenCommand(env, dialer)),
		settingsCommand(env, dialer),
	}
}

// nodesCommand returns the commands that manage the nodes of a cluster.
func nodesCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	parent := &cobra.Command{
		Use:   "nodes",
		Short: "List, admit, drain and remove the nodes of a cluster",
		Long: `List, admit, drain and remove the nodes of a cluster.

To add a node, make a join token, and copy it to the new machine:

  cloakroom join-token create --out join.token

Start the node there with one of these commands:

  cloakroom up cloakroom-data --advertise n2.example.org --join-token-file join.token
  cloakroom node run --config n2.yaml --join-token-file join.token

The second needs a file as in docs/operate/three-machines.md.

If 'cloakroom nodes list' shows that it waits for a custodian, admit it with the
fingerprint from its own log:

  cloakroom nodes admit n2 FINGERPRINT

Other machines reach a node that 'up' created only if it was given --advertise too.

To remove a node, keep it running until the others have taken over its replicas:

  cloakroom nodes drain n2
  cloakroom nodes remove n2

A drain needs three other nodes. If the node is down and will not come back, run:

  cloakroom nodes remove n2 --dead`,
	}
	group := cli.Group(parent,
		forOperators(dialer, nodesListCommand(env, dialer)),
		nodesAdmitCommand(env, dialer),
		nodesSetAddressCommand(env, dialer),
		forOperators(dialer, nodesDrainCommand(env, dialer)),
		forOperators(dialer, nodesRemoveCommand(env, dialer)),
		nodesWipedCommand(env, dialer),
		forOperators(dialer, nodesSafeToStopCommand(env, dialer)),
		nodesCACommand(env, dialer),
	)
	const steps = "`cloakroom nodes --help` shows the steps."
	const remove = "To remove a node, drain it, and run `cloakroom nodes remove NAME`. " + steps
	return connect.UseOperatorPort(cli.HintUnknown(group, map[string]string{
		"rm":     remove,
		"delete": remove,
		"add":    "To add a node, start it with a token from `cloakroom join-token create`. " + steps,
		"join":   "Run `cloakroom node join` on the new machine, or start the node there with a join token. " + steps,
	}))
}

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
	rows := [][]string{{
		"node", "state", "heard", "zone", "cluster port", "api",
		"replicas", "leads", "fingerprint", "version", "level", "memory",
	}}
	var waiting []client.Node
	for _, n := range list {
		name := n.Name
		if n.Here {
			name += " *"
		}
		memory := fillText(n.MemoryFree, n.MemoryRoom, n.MemoryReclaimable)
		rows = append(rows, []string{
			name, nodeState(&n), yesNo(n.Alive), n.Zone, n.Address, n.API,
			fmt.Sprint(n.Replicas), fmt.Sprint(n.Leads), n.Fingerprint, n.Version, levelOf(&n), memory,
		})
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
	fmt.Fprint(env.Out,
		"\nWaiting for a custodian, who compares the fingerprint with the one that the node itself logs:\n\n")
	for _, n := range waiting {
		fmt.Fprintf(env.Out, "  cloakroom nodes admit %s %s\n", cli.Printable(n.Name), cli.Printable(n.Fingerprint))
	}
	return nil
}

func nodesAdmitCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "admit NAME FINGERPRINT",
		Short: "Give the cluster's keys to a waiting node",
		Long: `Admit gives the cluster's keys to a node that joined with a token, or that was down for
longer than cluster.handover_window. Take the fingerprint from that node's own log:
anyone who copied the join token could have put another node in its place.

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
again, it learns that it was removed and needs a new token to join.

--dead never asks. If a shard has no majority without the node, the command names that
shard and the way back, and still exits with 0. So run 'cloakroom health' first, which
advises a removal only if no shard needs the node.`,
		Args: cli.ValidArgs(cli.WantNodeName, cloakroom.ValidName),
	}
	dead := c.Flags().Bool("dead", false, "the node will not come back; data that only it held is lost")
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
		name := args[0]
		before, advice := inspectLeaving(ctx, server, name)
		var stopped string
		if *dead {
			stopped = stoppedByRemoval(ctx, server, name)
		}
		if err := server.RemoveNode(ctx, name, *dead); err != nil {
			return err
		}
		fmt.Fprintf(env.Out, "%s is removed\n", name)
		if stopped != "" {
			fmt.Fprintf(env.Err, "warning: %s\n", cli.Printable(stopped))
		}
		printLeftBehind(env, name, before, *dead)
		if before.State != "removed" {
			printLeavingAdvice(env, name, advice)
		}
		return nil
	})
	return c
}

// stoppedByRemoval returns the warning about the shards that need a dead node, or "". It asks before the removal, because
// the logs that were in memory count as lost afterwards. A failed call must not stop the removal.
func stoppedByRemoval(ctx context.Context, server *client.Client, name string) string {
	cluster, err := probe.ReadCluster(ctx, server)
	if err != nil {
		return "The node gave no status, so check with `cloakroom health` that no shard has stopped."
	}
	return cluster.StoppedByRemoval(name)
}

// printLeftBehind says what is still on the disk of a node that has just been removed. n is that node before its removal.
func printLeftBehind(env *cli.Env, name string, n client.Node, dead bool) {
	replaced := n.State == "member" && !n.Alive && n.Boot > 0 // dead for so long that it held no replica any more
	switch {
	case dead || replaced:
		fmt.Fprintf(env.Err, "Its disk may still hold encrypted files. "+
			"Keep it until `cloakroom health` says to wipe it, then run `cloakroom nodes wiped %s`.\n%s\n",
			name, saveAuditLog(name))
	case n.Drain != nil:
		printAuditHandOver(env, n)
	}
}

// printAuditHandOver says whether another node has the audit log of n, a drained node as it was before its removal.
func printAuditHandOver(env *cli.Env, n client.Node) {
	switch {
	case n.Drain.Audit.State == sysapi.HandOverDone:
		fmt.Fprintf(env.Err, "%s has its audit log.\n", cli.Printable(n.Drain.Audit.To))
	case !n.Alive:
		fmt.Fprintf(env.Err, "It was down. Unless it had finished its drain and stopped in order, "+
			"the audit lacks its requests, so keep its disk while `cloakroom audit query` reports a gap. %s\n", saveAuditLog(n.Name))
	default:
		fmt.Fprintf(env.Err, "No node is known to have its audit log up to the last entry, "+
			"so check that `cloakroom audit query` reports no gap. %s\n", saveAuditLog(n.Name))
	}
}

func nodesWipedCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return &cobra.Command{
		Use:   "wiped NAME...",
		Short: "Record that the disk of a removed node is wiped or destroyed",
		Long: `A node that was removed as dead cannot report that its files are gone. Until you confirm
that with this command, the cluster issues no receipt which states that an erased person
is gone from the nodes' files. The audit log records your confirmation.

After a recovery or a replacement, a running node may have the same name. The command
then refers to the disk of the earlier node. Do not wipe the disk of the running node.`,
		Args: func(_ *cobra.Command, args []string) error {
			invalid := func(name string) bool { return !cloakroom.ValidName(name) }
			if len(args) == 0 || slices.ContainsFunc(args, invalid) {
				return cli.Usagef(cli.WantNodeName)
			}
			return nil
		},
		RunE: dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
			for _, name := range args {
				if err := server.NoteWiped(ctx, name); err != nil {
					return err
				}
				fmt.Fprintf(env.Out, "the old disk of %s counts as wiped\n", name)
			}
			return nil
		}),
	}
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
	case n.Drain.Done && n.Drain.LeadersOnly:
		return n.State + ", done (leaders only)"
	case n.Drain.Done:
		return n.State + ", done"
	}
	return fmt.Sprintf("%s, %d left", n.State, n.Drain.Left)
}

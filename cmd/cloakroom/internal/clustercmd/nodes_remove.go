package clustercmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/ui/probe"
)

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
		warnOfLoader(ctx, env, server, name)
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
			for i, name := range args {
				if err := server.NoteWiped(ctx, name); err != nil {
					return cli.StoppedAt(args, i, err)
				}
				fmt.Fprintf(env.Out, "the old disk of %s counts as wiped\n", name)
			}
			return nil
		}),
	}
}

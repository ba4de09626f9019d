package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/nodefile"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// settingsCommand returns the commands for cluster-wide settings.
func settingsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "settings",
		Short: "Show and change cluster-wide settings",
		Long: `The cluster itself stores these settings. The values in a node's configuration file
matter only when the node founds the cluster or joins it.`,
	}
	return connect.UseOperatorPort(cli.Group(c, settingsShowCommand(env, dialer), settingsSetCommand(env, dialer)))
}

// oneWay describes the settings that change in one direction only.
var oneWay = map[string]string{"level": "only raised", "cluster.handover_window": "only lowered", "recovery.mode": "only to continuous"}

func settingsShowCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{Use: "show", Short: "List the settings, and which can't be changed", Args: cobra.NoArgs}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
		list, err := server.Settings(ctx)
		if err != nil {
			return err
		}
		if env.JSON {
			return cli.PrintJSON(env.Out, map[string][]client.Setting{"settings": list})
		}
		rows := [][]string{{"SETTING", "VALUE", "CAN BE CHANGED"}}
		for _, s := range list {
			change := cmp.Or(oneWay[s.Name], "yes")
			if s.Fixed != "" {
				change = "no: " + s.Fixed
			}
			rows = append(rows, []string{s.Name, s.Value, change})
		}
		return cli.PrintTable(env.Out, rows)
	})
	return env.JSONFlag(c)
}

func settingsSetCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "set NAME VALUE",
		Short: "Change a setting of the running cluster",
		Long: `Set changes a setting on all nodes, without a restart.

"settings set level N" turns on the rules of a newer version now. Otherwise the level
rises by itself after a day. Every node must run that version. You cannot undo this: the
cluster then refuses older programs. A lower number changes nothing, and exits with 0.

"settings set recovery.mode continuous" moves the logs of all shards to disk while
the cluster keeps serving. "settings show" shows the progress. Until it is done,
stopping all nodes still loses all subjects. You cannot undo this either, so a
cluster that should keep people only in memory must not do it.

"settings set access.strict true" requires a second person's approval for changes that
cannot be undone. First run "status", which lists the principals that would lose rights.
Turning it off again needs a second person.

"settings set access.dual_control true" stops custodians from approving in place of a
principal with the action access. A canary that suspends its readers then also needs a
second person's approval. The setting needs access.strict, and turning it off again
needs a second person. In a single-person cluster it ends single-person mode
permanently. Read docs/govern/access.md first.

"settings set cluster.remove_dead true" removes each member that has been down for
cluster.dead_after, once other nodes have rebuilt its replicas.

"settings set cluster.read_replicas true" lets each node keep a replica of every shard,
as far as it has room, so that more nodes serve more pages. The further replicas have
no vote. The value "false" deletes them. Both are safe while the cluster serves.

"settings set keys.rotate_every 90d" rotates the data key every 90 days, and the value
"off" stops that. Each rotation ends the undo of earlier changes with "backup revert".
The first begins at once if the key is already that old.

cluster.handover_window can only be made shorter. If a node is down for longer, a
custodian must admit it when it restarts.`,
		Args: cli.WantArgs(2, "want the name of a setting and its new value; `cloakroom settings show` lists them"),
	}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
		return setSetting(ctx, env, server, client.Setting{Name: args[0], Value: args[1]})
	})
	return env.JSONFlag(c)
}

// setSetting changes a setting. It lists the settings first, to suggest a name for a misspelt one.
func setSetting(ctx context.Context, env *cli.Env, server *client.Client, to client.Setting) error {
	list, err := server.Settings(ctx)
	if err != nil {
		return err
	}
	names := make([]string, len(list))
	for i, s := range list {
		names[i] = s.Name
	}
	at := slices.Index(names, to.Name)
	if at < 0 {
		meant := nodefile.Meant(strings.ToLower(to.Name), names)
		return cli.Usagef("there is no setting called %q%s", to.Name, cmp.Or(meant, ": `cloakroom settings show` lists them"))
	}
	var before client.Public
	if to.Name == "access.dual_control" && to.Value == "true" {
		before, _ = server.PublicStatus(ctx) // only to note below that single-person mode has ended
	}
	if to.Name == "keys.rotate_every" && to.Value != "off" {
		fmt.Fprintln(env.Err, "Note:", cli.EndsUndo)
	}
	if to.Name == "recovery.mode" && to.Value == "continuous" && list[at].Value == "none" {
		fmt.Fprintln(env.Err, "warning: this cluster keeps people only in memory.",
			"With recovery.mode continuous, every node writes them to its disk, encrypted. That cannot be undone.")
	}
	if err := server.ChangeSetting(ctx, to.Name, to.Value); err != nil {
		if errors.Is(err, cloakroom.ErrMalformed) {
			return cli.UsageError(err) // the request held only the user's input
		}
		return err
	}
	if before.SinglePerson {
		fmt.Fprintln(env.Err, "Note: single-person mode has ended for good, but all shares and tokens still work. `cloakroom status` and docs/govern/access.md say what is left to do.")
	}
	if was := list[at]; lowersLevel(was, to) {
		fmt.Fprintln(env.Err, "Note: nothing changed, because the cluster is already at a higher level.")
		to.Value = was.Value
	}
	if env.JSON {
		return cli.PrintJSON(env.Out, to)
	}
	_, err = fmt.Fprintf(env.Out, "%s is %s\n", cli.Printable(to.Name), cli.Printable(to.Value))
	return err
}

// lowersLevel reports whether a change asks for a level below the present one.
func lowersLevel(was, to client.Setting) bool {
	present, _ := strconv.Atoi(was.Value)
	asked, _ := strconv.Atoi(to.Value) // the node refuses a level that is no number
	return to.Name == "level" && asked < present
}

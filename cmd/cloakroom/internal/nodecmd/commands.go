// Package nodecmd has the command that founds a cluster on this machine, `node init`. It also groups it
// with those of package daemon, which runs the node.
package nodecmd

import (
	"github.com/spf13/cobra"

	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// Command returns the commands that set up and run a node on this machine.
func Command(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	parent := &cobra.Command{
		Use:   "node",
		Short: "Make and run a node on this machine",
		Long: `Make and run a node on this machine.

To list, add or remove the nodes of a cluster, see 'cloakroom nodes --help'.`,
	}
	group := cli.Group(parent,
		initCommand(env),
		daemon.JoinCommand(env, dialer),
		daemon.RunCommand(env, dialer, backupstore.OpenForLoading),
		daemon.CheckConfigCommand(env),
	)
	return cli.HintUnknown(group, map[string]string{
		"list":   "To list the nodes of the cluster, run `cloakroom nodes list`.",
		"remove": "To remove a node, run `cloakroom nodes drain NAME`, and then `cloakroom nodes remove NAME`.",
	})
}

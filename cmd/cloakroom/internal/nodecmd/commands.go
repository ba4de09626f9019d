// Package nodecmd has the commands that set up a node on this machine: `node init` and `up`. It also groups them
// with those of package daemon, which runs the node.
package nodecmd

import (
	"github.com/spf13/cobra"

	"cloakroom/cmd/internal/daemon"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// Commands returns the commands `node` and `up`.
func Commands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return []*cobra.Command{nodeCommand(env, dialer), upCommand(env, dialer)}
}

// nodeCommand returns the commands that set up and run a node on this machine.
func nodeCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	parent := &cobra.Command{
		Use:   "node",
		Short: "Make and run a node on this machine",
		Long: `Make and run a node on this machine.

To list, add or remove the nodes of a cluster, see 'cloakroom nodes --help'.`,
	}
	group := cli.Group(parent,
		initCommand(env),
		daemon.JoinCommand(env, dialer),
		daemon.RunCommand(env, dialer),
		daemon.CheckConfigCommand(env),
	)
	return cli.HintUnknown(group, map[string]string{
		"list":   "To list the nodes of the cluster, run `cloakroom nodes list`.",
		"remove": "To remove a node, run `cloakroom nodes drain NAME`, and then `cloakroom nodes remove NAME`.",
	})
}

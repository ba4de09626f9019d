package clustercmd

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func nodesSetAddressCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return env.JSONFlag(&cobra.Command{
		Use:   "set-address NAME=HOST:PORT...",
		Short: "Tell the cluster the new addresses of nodes",
		Long: `Set-address allows nodes that have moved to get the keys at their new addresses. Give
each address exactly as in that node's cluster.advertise. Run the command at a node that
has the keys. If all nodes have moved, unseal one and run it there:

  cloakroom nodes set-address n2=10.1.0.2:8202 n3=10.1.0.3:8202

To the cluster, a stolen disk looks like a node that has moved. An operator and a
custodian must therefore both run the command, at the same node. In a single-person
cluster the operator is enough. The permission is valid for one start of each node,
within an hour. To withdraw it, run the command with the node's registered address.`,
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			addresses, err := parseAddresses(args)
			if err != nil {
				return err
			}
			return dialer.WithOperator(c.Context(), func(server *client.Client) error {
				moves, err := server.SetAddresses(c.Context(), addresses)
				if err != nil {
					return err
				}
				return printMoves(env, moves)
			})
		},
	})
}

// parseAddresses reads NAME=HOST:PORT for each node, or NAME HOST:PORT for one.
func parseAddresses(args []string) (map[string]string, error) {
	const want = "want NAME=HOST:PORT for each node that has moved, such as n2=10.1.0.2:8202 or n2=[fd00::2]:8202"
	if len(args) == 0 {
		return nil, cli.Usagef(want)
	}
	if len(args) == 2 && !strings.Contains(args[0], "=") && !strings.Contains(args[1], "=") {
		args = []string{args[0] + "=" + args[1]}
	}
	addresses := map[string]string{}
	for _, arg := range args {
		name, address, _ := strings.Cut(arg, "=")
		host, port, _ := net.SplitHostPort(address)
		if _, err := strconv.ParseUint(port, 10, 16); err != nil || host == "" || !cloakroom.ValidName(name) {
			return nil, cli.Usagef(want)
		}
		if addresses[name] != "" {
			return nil, cli.Usagef("%s is named twice", name)
		}
		addresses[name] = address
	}
	return addresses, nil
}

func printMoves(env *cli.Env, moves []client.Move) error {
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string][]client.Move{"moves": moves})
	}
	for _, m := range moves {
		line := fmt.Sprintf("%s may move from %s to %s", m.Node, m.Registered, m.Address)
		switch {
		case m.Address == m.Registered:
			line = fmt.Sprintf("%s stays at %s", m.Node, m.Address)
		case m.Needs == "operator":
			line += " once an operator has run the same command at this node"
		case m.Needs != "":
			line += " once a custodian has run the same command at this node"
		}
		fmt.Fprintln(env.Out, cli.Printable(line))
	}
	return nil
}

// printMoveRequests lists the nodes that ask for the keys from a new address.
func printMoveRequests(env *cli.Env, list []client.Node) {
	pairs := ""
	for _, n := range list {
		if n.AsksFrom != "" {
			pairs += " " + n.Name + "=" + n.AsksFrom
		}
	}
	if pairs != "" {
		fmt.Fprintf(env.Out, "\nThese nodes ask for the keys from a new address. If you moved them, run:\n\n  cloakroom nodes set-address%s\n", cli.Printable(pairs))
	}
	for _, n := range list {
		if n.MoveNeeds != "" {
			fmt.Fprintln(env.Out, cli.Printable("\nFor "+n.Name+", only the "+n.MoveNeeds+" has yet to run it."))
		}
	}
}

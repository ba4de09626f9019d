package keyscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
)

func sealCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var destroyData bool
	c := &cobra.Command{
		Use:   "seal",
		Short: "Wipe the keys on all nodes at once, until custodians unseal them",
		Long: `Seal stops the whole cluster in an emergency. Every node that the called node reaches
stops serving, wipes its keys, and comes back sealed. It takes the token of one
operator or custodian, and needs no majority.

Only custodians can start the cluster again, with 'cloakroom unseal'. Until then, nodes
do not use their --share-file or --share-command.

It lists every node, and exits with 1 unless all have answered this command that they
are sealed and have stored the order to seal. Repeat it to ask them again.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return dialer.WithOperator(c.Context(), func(server *client.Client) error {
				seal, err := orderSeal(c.Context(), server, destroyData)
				if err != nil {
					return err
				}
				return printSeal(env, seal)
			})
		},
	}
	c.Flags().BoolVar(&destroyData, "destroy-data", false, "seal although recovery.mode is none, which loses all stored data")
	return env.JSONFlag(connect.UseOperatorPort(c))
}

// slowNodeTimeout is how long the command waits for nodes that have not answered the first call in time.
// A sealed node calls the others at least every four seconds.
const slowNodeTimeout = 5 * time.Second

// orderSeal orders a seal. If the answer is incomplete or lost, or the node was sealed before, it reads the
// outcome from the status of the node, which keeps calling the others after its restart.
func orderSeal(ctx context.Context, server *client.Client, destroyData bool) (client.Seal, error) {
	began := time.Now()
	seal, err := server.SealCluster(ctx, destroyData)
	if err == nil && complete(seal) || err != nil && !errors.Is(err, cloakroom.ErrSealed) && !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		return seal, err
	}
	ctx, cancel := context.WithTimeout(ctx, slowNodeTimeout)
	defer cancel()
	for wait.For(ctx, 100*time.Millisecond) == nil {
		elapsed := time.Since(began)
		if status, failed := server.PublicStatus(ctx); failed == nil && status.Seal != nil {
			seal = mergeSeal(seal, *status.Seal, elapsed)
			err = nil
		}
		if err == nil && complete(seal) {
			break
		}
	}
	return seal, err
}

// mergeSeal adds the answers in now to those that the command has seen before. It ignores answers that are older than
// the command, which has run for elapsed: custodians may have unsealed those nodes since then.
func mergeSeal(before, now client.Seal, elapsed time.Duration) client.Seal {
	for i, n := range now.Nodes {
		isFresh := i == 0 || (n.AgeMillis > 0 && n.AgeMillis <= elapsed.Milliseconds())
		if isFresh && n.Reason != client.NotReached {
			continue
		}
		now.Nodes[i] = client.SealedNode{Name: n.Name, Reason: client.NotReached}
		if n.Sealed {
			now.Nodes[i].Reason = "it was sealed earlier, but has not confirmed that to this command"
		}
		if at := slices.IndexFunc(before.Nodes, func(b client.SealedNode) bool { return b.Name == n.Name }); at >= 0 {
			now.Nodes[i] = before.Nodes[at]
		}
	}
	return now
}

func complete(seal client.Seal) bool {
	return !slices.ContainsFunc(seal.Nodes, func(n client.SealedNode) bool { return !n.Sealed || !n.Stored })
}

func printSeal(env *cli.Env, seal client.Seal) (err error) {
	var rows [][]string
	var faults []error
	for _, n := range seal.Nodes {
		name, text := cli.Printable(n.Name), "sealed"
		switch {
		case !n.Sealed:
			text = "NOT SEALED: " + n.Reason
			faults = append(faults, fmt.Errorf("%s may still have the keys and serve: stop its process or its machine", name))
		case !n.Stored:
			text = "sealed, but the order is not on its disk"
			faults = append(faults, fmt.Errorf("%s may forget the order: take its share files and commands away before it starts again", name))
		}
		rows = append(rows, []string{n.Name, text})
	}
	if env.JSON {
		err = cli.PrintJSON(env.Out, seal)
	} else if err = cli.PrintTable(env.Out, rows); err == nil {
		_, err = fmt.Fprintln(env.Out, "\nCustodians open the cluster again with `cloakroom unseal`.")
	}
	return errors.Join(append(faults, err)...)
}

package privacycmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/datacmd"
	"cloakroom/cmd/cloakroom/internal/exit"
)

func eraseCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var yes bool
	var what client.Erasure
	c := &cobra.Command{
		Use:   "erase [ID…]",
		Short: "Erase subjects permanently and print the receipts",
		Long: `Erase removes every value of the subjects permanently and prints one JSON receipt
per line. Give the ids as arguments or one per line on standard input. At a
terminal it asks for confirmation, unless you pass --yes.

With --field it erases only those fields, and needs the action update. With
--block-source, later upserts for the person's sources are refused, so a nightly
sync cannot bring the person back. A legal hold refuses every erasure.`,
		RunE: func(c *cobra.Command, args []string) error {
			question := "Erase %d subject(s) for good?"
			if c.Flags().Changed("field") {
				if len(what.Fields) == 0 || what.BlockSource {
					return exit.Usagef("--field needs the name of a field, and does not go with --block-source")
				}
				question = "Erase these fields of %d subject(s) for good?"
			}
			ids, err := datacmd.ReadIDs(env, args)
			if err != nil {
				return err
			}
			if !yes && env.Interactive() && !env.Confirm(fmt.Sprintf(question, len(ids))) {
				return errors.New("nothing was erased")
			}
			return dialer.WithAPI(func(server *client.Client) error { return runErase(c.Context(), env, server, ids, what) })
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	c.Flags().StringSliceVar(&what.Fields, "field", nil, "erase only this field; may be given several times")
	c.Flags().BoolVar(&what.BlockSource, "block-source", false, "refuse later upserts for the person's sources")
	c.Flags().StringVar(&what.Purpose, "purpose", "", "purpose, if your grant needs one")
	return c
}

// runErase erases the subjects one by one, and continues after a failure.
func runErase(ctx context.Context, env *cli.Env, server *client.Client, ids []cloakroom.Pseudonym, what client.Erasure) error {
	cli.SurviveBrokenPipes()
	return forEachID(ctx, env, ids, "erased", func(id cloakroom.Pseudonym) error {
		receipt, err := server.EraseWith(ctx, id, what)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(env.Out, "%s\n", bytes.TrimSpace(receipt)); err != nil {
			return outputError{fmt.Errorf("the erasure is done, but its receipt is not written; erase again to get one: %w", err)}
		}
		return nil
	})
}

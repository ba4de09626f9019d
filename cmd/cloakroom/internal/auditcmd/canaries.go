package auditcmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/idtext"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// canariesCommand returns the commands that add, list and remove canaries.
func canariesCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "canaries",
		Short: "Mark invented people, so that reading one raises an alarm",
		Long: `A canary is an invented person whom nobody has a reason to read. Deposit the person like
any other, put the pseudonym into your database, and mark it here. A caller who reads it
gets the usual answer, and is reported or suspended. You need the action audit. With
access.dual_control, a canary that suspends its readers also needs a second person's
approval.`,
	}
	return connect.UseOperatorPort(cli.Group(c, canariesAddCommand(env, dialer), canariesListCommand(env, dialer), canariesRemoveCommand(env, dialer)))
}

// isCanaryName reports whether text can name a canary. A pseudonym or marker cannot, since lists and alerts would reveal it.
func isCanaryName(text string) bool {
	_, err := idtext.ParseTyped([]byte(text))
	return cloakroom.ValidName(text) && err != nil
}

func canariesAddCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	const want = "want a name for the canary (1 to 64 lower-case letters, digits, '_', '-' and '.'), then its pseudonym"
	var canary client.Canary
	c := &cobra.Command{Use: "add NAME ID", Short: "Mark a stored person as a canary, or change a canary's settings", Args: cli.WantArgs(2, want)}
	c.Flags().BoolVar(&canary.Suspend, "suspend", false, "also suspend a principal that reads it")
	c.Flags().StringArrayVar(&canary.Spare, "spare", nil, "`principal` that is reported but not suspended; can be repeated")
	c.RunE = func(c *cobra.Command, args []string) error {
		canary.Name = args[0]
		id, err := idtext.ParseTyped([]byte(args[1]))
		switch {
		case !isCanaryName(canary.Name):
			return cli.Usagef(want)
		case err != nil:
			return cli.Usagef("%s: %w", want, err)
		case len(canary.Spare) > 0 && !canary.Suspend:
			return cli.Usagef("--spare needs --suspend")
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			if err := server.AddCanary(c.Context(), id.String(), canary); err != nil {
				return err
			}
			_, err := fmt.Fprintf(env.Out, "Readers of %s are %s.\n", canary.Name, describeCanaryAction(canary))
			return err
		})
	}
	return c
}

func describeCanaryAction(c client.Canary) string {
	switch {
	case c.State == "unknown":
		c.State = ""
		return describeCanaryAction(c) + ", if the person is still stored: their shard does not answer"
	case c.State != "":
		return "not noticed, because the person is " + c.State + ": remove this canary, and add another"
	case !c.Suspend:
		return "reported"
	case len(c.Spare) == 0:
		return "reported and suspended"
	}
	return "reported, and suspended except for " + strings.Join(c.Spare, ", ")
}

func canariesListCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the canaries, without their pseudonyms", Args: cobra.NoArgs}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
		list, err := server.Canaries(ctx)
		if err != nil {
			return err
		}
		if env.JSON {
			return cli.PrintJSON(env.Out, map[string][]client.Canary{"canaries": list})
		}
		rows := [][]string{{"NAME", "READERS ARE"}}
		for _, canary := range list {
			rows = append(rows, []string{canary.Name, describeCanaryAction(canary)})
		}
		return cli.PrintTable(env.Out, rows)
	})
	return env.JSONFlag(c)
}

func canariesRemoveCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	const want = "want the name of the canary, as `canaries list` shows it"
	c := &cobra.Command{Use: "remove NAME", Short: "Stop treating a person as a canary; the person stays stored", Args: cli.ValidArgs(want, isCanaryName)}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
		if err := server.RemoveCanary(ctx, args[0]); err != nil {
			return err
		}
		_, err := fmt.Fprintf(env.Out, "%s is no longer a canary.\n", args[0])
		return err
	})
	return c
}

package accesscmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
)

func budgetCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var change client.BudgetChange
	c := &cobra.Command{
		Use:   "budget NAME BUDGET...",
		Short: "Change how many people a principal may read",
		Long: `Budget replaces all budgets of a principal. Each limits the distinct people that it
reads in any period of that length, in the whole cluster:

  cloakroom principals budget reception 100/1m 2000/24h
  cloakroom principals budget nightly-export none

You need the action access. A change that lets the principal read more also needs
a second person's approval. Principals list shows the budgets and what was used.`,
	}
	c.Flags().BoolVar(&change.Unblock, "unblock", false, "let it read again after a recovery has counted its budgets as used up")
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 || len(args) == 1 && !change.Unblock {
			return exit.Usagef("want the name of a principal and its budgets, such as 100/1m, or none")
		}
		if err := checkPrincipalName(args[0]); err != nil {
			return err
		}
		allowPropagation(dialer, c)
		change.Budgets = args[1:]
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			err := server.SetBudgets(c.Context(), args[0], change)
			if errors.Is(err, cloakroom.ErrSchema) {
				return exit.UsageError(err)
			}
			if err == nil {
				defer warnOfGrant(c.Context(), env, server, args[0])
				_, err = fmt.Fprintf(env.Out, "The change to the budgets of %s is in force.\n", args[0])
			}
			return err
		})
	}
	return c
}

// usedCell returns a table cell with the number of people counted against each budget.
func usedCell(used []client.BudgetUse) string {
	cells := make([]string, len(used))
	for i, u := range used {
		if cells[i] = fmt.Sprint(u.People); u.Reserved > 0 {
			cells[i] += fmt.Sprintf("+%d reserved", u.Reserved)
		}
	}
	return strings.Join(cells, ",")
}

package accesscmd

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/grants"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func updateCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "update NAME",
		Short: "Change what a principal may do, and keep its token",
		Long: `Update takes the flags of create. Each flag replaces that part of the grant, and the
other parts stay. With --add, actions, fields, domains, purposes and issuers are
added instead.

  cloakroom principals update renderer --add --field phone
  cloakroom principals update renderer --action resolve
  cloakroom principals update ward --actor-budget 200/24h

To remove a part of the grant, use --issuer none, --expires never, --budget none,
--actor-budget none, --erase-budget none, --change-budget none or --require-actor=false.
--purpose any allows every purpose. --role changes only the actions.

An update adds no budget for erasures or changes by itself. So name one when you add
such an action. Otherwise the command warns, and so does health.

You need the action access. Widening a grant needs a second person's approval if
creating the wider grant would. A looser budget or a shorter --erase-delay needs
approval too. The first attempt then says how to get it. The actions operate, access,
custody and audit cannot be added or removed.

The command returns when every node has applied the change.`,
		Args: cli.ValidArgs(wantPrincipal, cloakroom.ValidName),
	}
	var g client.Grant
	flags, applyRoles := c.Flags(), grantFlags(c, &g)
	add := flags.Bool("add", false, "add to the lists of the grant, instead of replacing them")
	g.Form, flags.Lookup("form").DefValue = "", ""
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := applyRoles(false); err != nil {
			return err
		}
		if g.Expires != "never" {
			if err := readExpiry(env, &g.Expires); err != nil {
				return err
			}
		}
		change := grants.ChangeOf(&g, flags.Changed)
		if reflect.ValueOf(change).IsZero() {
			return cli.Usagef("name what changes: --add --field phone, for instance")
		}
		change.Add = *add
		allowPropagation(dialer, c)
		return dialer.WithOperator(c.Context(), func(server *client.Client) error { return updateGrant(c.Context(), env, server, args[0], change) })
	}
	return env.JSONFlag(c)
}

func updateGrant(ctx context.Context, env *cli.Env, server *client.Client, name string, change client.GrantChange) error {
	changes, err := server.UpdateGrant(ctx, name, change)
	if errors.Is(err, cloakroom.ErrSchema) {
		return cli.UsageError(err)
	}
	if err != nil {
		return err
	}
	defer warnOfGrant(ctx, env, server, name)
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string]any{"name": name, "changes": changes})
	}
	result := "The new grant of " + name + " is in force, with the same token."
	if len(changes) == 0 {
		result = name + " has that grant already."
	}
	for _, line := range changes {
		fmt.Fprintln(env.Out, cli.Printable(line))
	}
	_, err = fmt.Fprintln(env.Out, result)
	return err
}

// warnOfGrant prints the server's warnings about a principal or its pending request. It ignores
// errors, because the change is already made. It returns the grant, or the zero value.
func warnOfGrant(ctx context.Context, env *cli.Env, server *client.Client, name string) client.Grant {
	principals, _ := server.Principals(ctx)
	for i := range principals {
		if principals[i].Name == name {
			printWarnings(env, name, principals[i].Warnings)
			return principals[i].Grant
		}
	}
	requests, _ := server.Requests(ctx)
	return warnOfRequest(env, requests, name)
}

func warnOfRequest(env *cli.Env, requests []client.Request, name string) (requested client.Grant) {
	for i := range requests {
		if requests[i].Principal.Name == name {
			printWarnings(env, name, requests[i].Warnings)
			requested = requests[i].Principal
		}
	}
	return requested
}

func printWarnings(env *cli.Env, principal string, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintf(env.Err, "Warning: %s: %s\n", cli.Printable(principal), cli.Printable(warning))
	}
}

func budgetCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var change client.BudgetChange
	c := &cobra.Command{
		Use:   "budget NAME BUDGET...",
		Short: "Change how many people a principal may read, change or erase",
		Long: `Budget replaces the read budgets of a principal. A budget such as 100/1m lets it read at
most 100 different people in any minute, counted over the whole cluster:

  cloakroom principals budget reception 100/1m 2000/24h
  cloakroom principals budget nightly-export none

The flags replace its budgets for erasures and changes, which otherwise stay:

  cloakroom principals budget app --erase-budget 100/1h --change-budget 1000/1h

You need the action access. A change that lets the principal do more also needs
a second person's approval. Principals list shows the budgets and what was used.`,
	}
	c.Flags().BoolVar(&change.Unblock, "unblock", false, "let it read again after a recovery, which treats its read budgets as used up")
	var writes client.GrantChange
	writeBudgetFlags(c, &writes.EraseBudgets, &writes.ChangeBudgets)
	c.RunE = func(c *cobra.Command, args []string) error {
		ofWrites := len(writes.EraseBudgets) > 0 || len(writes.ChangeBudgets) > 0
		if ofWrites && change.Unblock {
			return cli.Usagef("--unblock is for reads: give it in a command of its own")
		}
		if len(args) == 0 || len(args) == 1 && !change.Unblock && !ofWrites {
			return cli.Usagef("want the name of a principal and its budgets, such as 100/1m, or none")
		}
		if err := checkPrincipalName(args[0]); err != nil {
			return err
		}
		allowPropagation(dialer, c)
		change.Budgets, writes.Budgets = args[1:], args[1:]
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			if ofWrites {
				return updateGrant(c.Context(), env, server, args[0], writes)
			}
			err := server.SetBudgets(c.Context(), args[0], change)
			if errors.Is(err, cloakroom.ErrSchema) {
				return cli.UsageError(err)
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
		cells[i] = strings.TrimSpace(fmt.Sprintf("%s %d", u.Kind, u.People))
		if u.Reserved > 0 {
			cells[i] += fmt.Sprintf("+%d reserved", u.Reserved)
		}
	}
	return strings.Join(cells, ",")
}

package accesscmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// approvalsCommand returns the commands for actions that need a second person.
func approvalsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "approvals",
		Short: "List, approve and reject actions that need a second person",
		Long: `Some actions need two people, such as applying a schema that allows more than before.
The first attempt changes nothing and prints a hash. Another person with the action
"access" reads the request and approves that hash. The first person then repeats the
same command within 24 hours. The approval ends earlier if what it is about changes,
such as the grant or the tokens of its principal.

New principals have their own commands: principals requests and principals approve.`,
	}
	return connect.UseOperatorPort(cli.Group(c, approvalsListCommand(env, dialer),
		approvalsDecideCommand(env, dialer, "approve", "Approve an action that somebody else asked for",
			"Approved. The asker can repeat the command within 24 hours.", (*client.Client).Approve),
		approvalsDecideCommand(env, dialer, "reject", "Reject an action, or withdraw your own", "Rejected.", (*client.Client).Reject)))
}

func approvalsListCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the actions that wait or are approved", Args: cobra.NoArgs}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
		list, err := server.Approvals(ctx)
		switch {
		case err != nil:
			return err
		case env.JSON:
			return cli.PrintJSON(env.Out, map[string][]client.Approval{"approvals": list})
		case len(list) == 0:
			fmt.Fprintln(env.Out, "No action waits to be approved.")
		}
		for i := range list {
			printApproval(env, &list[i])
		}
		return nil
	})
	return env.JSONFlag(c)
}

func printApproval(env *cli.Env, q *client.Approval) {
	state, next := "waits", "approve"
	if q.ApprovedBy != "" {
		state, next = "approved by "+q.ApprovedBy, "reject"
	}
	fmt.Fprintln(env.Out, cli.Printable(fmt.Sprintf("%s: asked for by %s, %s until %s", q.Kind, q.By, state, q.Expires)))
	for line := range strings.SplitSeq(cli.EscapeInvisible(q.Description), "\n") {
		fmt.Fprintln(env.Out, "  "+cli.Printable(line))
	}
	fmt.Fprintf(env.Out, "\n  cloakroom approvals %s %s\n\n", next, cli.Printable(q.Hash))
}

func approvalsDecideCommand(env *cli.Env, dialer *connect.Dialer, verb, short, done string, run func(*client.Client, context.Context, string) error) *cobra.Command {
	const want = "want the hash of the action, as `approvals list` shows it"
	c := &cobra.Command{Use: verb + " HASH", Short: short, Args: cli.ValidArgs(want, isHash)}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
		if err := run(server, ctx, args[0]); err != nil {
			return err
		}
		_, err := fmt.Fprintln(env.Out, done)
		return err
	})
	return c
}

func confirmCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "confirm NAME",
		Short: "Add a second person's approval to a principal that one person made",
		Long: `With access.strict, a principal that one person created alone can only add new people.
Confirm lets it replace, update and erase people and use its issuers, as far as its
grant allows. It keeps its token. Another person must approve: see approvals --help.

Before you turn access.strict on, confirm the principals that 'cloakroom status' lists
under "need approval".`,
		Args: cli.ValidArgs(wantPrincipal, cloakroom.ValidName),
	}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
		if err := server.ConfirmPrincipal(ctx, args[0]); err != nil {
			return err
		}
		defer warnOfGrant(ctx, env, server, args[0])
		_, err := fmt.Fprintf(env.Out, "%s is confirmed\n", args[0])
		return err
	})
	return c
}

package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

// approvals returns the commands for actions that need a second person.
func (a *app) approvals() *cobra.Command {
	c := &cobra.Command{
		Use:   "approvals",
		Short: "List, approve and reject actions that need a second person",
		Long: `Some actions need two people, such as a schema that allows more than before. The
first attempt changes nothing and prints a hash. Another person with the action
"access" reads the request and approves that hash. The first person then repeats the
same command within 24 hours.

New principals have their own commands: principals requests and principals approve.`,
	}
	return useOperatorPort(group(c, a.approvalsList(),
		a.approvalsDecide("approve", "Approve an action that somebody else asked for",
			"Approved. The asker can repeat the command within 24 hours.", (*client.Client).Approve),
		a.approvalsDecide("reject", "Reject an action, or withdraw your own", "Rejected.", (*client.Client).Reject)))
}

func (a *app) approvalsList() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the actions that wait or are approved", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return a.withOperator(c.Context(), func(server *client.Client) error {
			list, err := server.Approvals(c.Context())
			switch {
			case err != nil:
				return err
			case a.json:
				return printJSON(a.out, map[string][]client.Approval{"approvals": list})
			case len(list) == 0:
				fmt.Fprintln(a.out, "No action waits to be approved.")
			}
			for i := range list {
				a.printApproval(&list[i])
			}
			return nil
		})
	}
	return a.jsonFlag(c)
}

func (a *app) printApproval(q *client.Approval) {
	state, next := "waits", "approve"
	if q.ApprovedBy != "" {
		state, next = "approved by "+q.ApprovedBy, "reject"
	}
	fmt.Fprintln(a.out, printable(fmt.Sprintf("%s: asked for by %s, %s until %s", q.Kind, q.By, state, q.Expires)))
	for line := range strings.SplitSeq(q.Description, "\n") {
		fmt.Fprintln(a.out, "  "+printable(line))
	}
	fmt.Fprintf(a.out, "\n  cloakroom approvals %s %s\n\n", next, printable(q.Hash))
}

func (a *app) approvalsDecide(verb, short, done string, run func(*client.Client, context.Context, string) error) *cobra.Command {
	const want = "want the hash of the action, as `approvals list` shows it"
	c := &cobra.Command{Use: verb + " HASH", Short: short, Args: wantArgs(1, want)}
	c.RunE = func(c *cobra.Command, args []string) error {
		if !isHash(args[0]) {
			return usagef(want)
		}
		return a.withOperator(c.Context(), func(server *client.Client) error {
			if err := run(server, c.Context(), args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.out, done)
			return err
		})
	}
	return c
}

func (a *app) principalsConfirm() *cobra.Command {
	c := &cobra.Command{
		Use:   "confirm NAME",
		Short: "Add a second person's approval to a principal that one person made",
		Long: `With access.strict, a principal that one person made can only add new people. Confirm
lets it replace, update and erase people and use its issuers, as far as its grant
allows. It keeps its token. Another person must approve: see approvals --help.

Before you turn access.strict on, confirm the principals that status lists.`,
		Args: wantArgs(1, errPrincipalName.Error()),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := checkPrincipalName(args[0]); err != nil {
			return err
		}
		return a.withOperator(c.Context(), func(server *client.Client) error {
			if err := server.ConfirmPrincipal(c.Context(), args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.out, "%s is confirmed\n", args[0])
			return err
		})
	}
	return c
}

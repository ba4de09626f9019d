// Package accesscmd has the commands that decide who may do what: principals, approvals, platforms and domains.
// They call the operator port, except for `principals exchange`.
package accesscmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/grants"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// Commands returns the commands that decide who may do what.
func Commands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return []*cobra.Command{principalsCommand(env, dialer), approvalsCommand(env, dialer), platformsCommand(env, dialer), domainsCommand(env, dialer)}
}

// principalsCommand returns the commands that manage principals and their grants.
func principalsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "principals",
		Short: "Manage who may do what: create, update, approve, list and revoke principals",
		Long: `A principal is a caller: a service, an importer or a person. Its grant says what it may
do. You need the action "access" to request a principal. A grant that gives access to
values, keys or rights, or that allows changing stored people, takes effect only after a
second person with that action approves it.

In a single-person cluster every grant takes effect immediately.`,
	}
	c.AddCommand(tokenCommands(env, dialer)...)
	return connect.UseOperatorPort(cli.Group(c, tokenCommand(env), createCommand(env, dialer), updateCommand(env, dialer), approveCommand(env, dialer), confirmCommand(env, dialer), reinstateCommand(env, dialer), listCommand(env, dialer), budgetCommand(env, dialer), requestsCommand(env, dialer),
		setStateCommand(env, dialer, "suspend", "suspended", "Block a principal until it is resumed",
			`Suspend blocks a principal. Its token is refused like an unknown one until
the principal is resumed.`, (*client.Client).SuspendPrincipal),
		setStateCommand(env, dialer, "resume", "let in again", "Reactivate a suspended principal",
			`Resume reactivates a suspended principal, which keeps its token. With access.strict,
resuming needs a second person's approval if creating the grant would. See approvals
--help.`, (*client.Client).ResumePrincipal),
		setStateCommand(env, dialer, "revoke", "revoked", "Disable a principal permanently, or withdraw the request for one",
			`Revoke disables a principal permanently, and its name cannot be used again. If the
principal still waits for approval, the request is withdrawn.`, (*client.Client).RevokePrincipal)))
}

const wantPrincipal = "want the name of a principal: 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first"

func checkPrincipalName(name string) error {
	if !cloakroom.ValidName(name) {
		return cli.Usagef(wantPrincipal)
	}
	return nil
}

func tokenCommand(env *cli.Env) *cobra.Command {
	const want = "want the file for the token, such as renderer.token"
	c := &cobra.Command{
		Use:   "token FILE",
		Short: "Generate the token for a new principal and print its hash",
		Long: `Token writes a new token to FILE, which only you can read, and prints its hash.
Keep the token. Give the hash to the person who requests your principal (principals
create --token-hash), and to the approver if they ask. The token works once the
principal is approved. If FILE already holds a token, its hash is printed.`,
		Args: cli.WantArgs(1, want),
	}
	c.RunE = func(_ *cobra.Command, args []string) error {
		if args[0] == "-" {
			return cli.Usagef(want)
		}
		text := client.DrawToken()
		defer clear(text)
		token, _ := client.NewToken(text) // cannot fail for a token from DrawToken
		err := cli.WriteNew(args[0], text, []byte("\n"))
		if errors.Is(err, fs.ErrExist) {
			token, err = env.ReadToken(args[0])
		} else if err != nil {
			err = fmt.Errorf("write token: %w", err)
		}
		if err != nil {
			return err
		}
		if env.JSON {
			return cli.PrintJSON(env.Out, map[string]string{"file": args[0], "token_hash": token.Hash()})
		}
		_, err = fmt.Fprintln(env.Out, token.Hash())
		return err
	}
	return env.JSONFlag(c)
}

// printRequestResult prints that a new principal is in force, or how to get it approved.
func printRequestResult(env *cli.Env, asked client.Asked) error {
	switch {
	case env.JSON && asked.Hash == "":
		return cli.PrintJSON(env.Out, map[string]string{"name": asked.Name})
	case env.JSON:
		return cli.PrintJSON(env.Out, map[string]string{"name": asked.Name, "hash": asked.Hash, "expires": asked.Expires})
	case asked.Hash == "":
		return printInForce(env, asked.Name)
	}
	_, err := fmt.Fprintf(env.Out, "%s waits for somebody else with the action access, until %s:\n\n  cloakroom principals approve %s %s\n",
		cli.Printable(asked.Name), cli.Printable(asked.Expires), cli.Printable(asked.Name), cli.Printable(asked.Hash))
	return err
}

func printInForce(env *cli.Env, name string) error {
	_, err := fmt.Fprintf(env.Out, "%s is in force: its token works now\n", cli.Printable(name))
	return err
}

func approveCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	const want = "want the name of the principal and the hash of its request, as `principals requests` shows it"
	c := &cobra.Command{
		Use:   "approve NAME HASH",
		Short: "Approve a principal that somebody else asked for",
		Long: `Approve creates the principal that another person has requested. You cannot approve your
own request.

Read the request first, with principals requests. HASH covers everything shown
there, so it cannot approve a different request with the same name. Also confirm
the token's hash with its future holder, not with the requester. A requester who
named a token of their own could act as two people.`,
		Args: cli.WantArgs(2, want),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := checkPrincipalName(args[0]); err != nil {
			return err
		}
		if !isHash(args[1]) {
			return cli.Usagef(want)
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			requests, _ := server.Requests(c.Context()) // only for the warnings; a custodian cannot list principals afterwards
			if err := server.ApprovePrincipal(c.Context(), args[0], args[1]); err != nil {
				return err
			}
			defer warnOfRequest(env, requests, args[0])
			return printInForce(env, args[0])
		})
	}
	return c
}

// isHash reports whether text is sha256: and 64 hex digits.
func isHash(text string) bool {
	digits, ok := strings.CutPrefix(text, "sha256:")
	return ok && len(digits) == 64 && strings.Trim(digits, "0123456789abcdef") == ""
}

func listCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "list",
		Short: "List the principals and what they may do",
		Long:  `List shows all principals, including revoked ones. You need the action access or audit.`,
		Args:  cobra.NoArgs,
	}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
		list, err := server.Principals(ctx)
		if err != nil {
			return err
		}
		if env.JSON {
			return cli.PrintJSON(env.Out, map[string][]client.Principal{"principals": list})
		}
		rows := [][]string{{"principal", "state", "actions", "fields", "form", "domains", "purposes", "issuers", "expires", "budgets", "used"}}
		for i := range list {
			rows = append(rows, slices.Concat([]string{list[i].Name, list[i].State + tokenNotes(&list[i])}, grants.Cells(list[i].Grant), []string{usedCell(list[i].Used)}))
		}
		defer func() {
			for i := range list {
				printWarnings(env, list[i].Name, list[i].Warnings)
			}
		}()
		return cli.PrintTable(env.Out, rows)
	})
	return env.JSONFlag(c)
}

func requestsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "requests",
		Short: "List the requests that wait for approval",
		Args:  cobra.NoArgs,
	}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
		list, err := server.Requests(ctx)
		if err != nil {
			return err
		}
		if env.JSON {
			return cli.PrintJSON(env.Out, map[string][]client.Request{"requests": list})
		}
		return printRequests(env, list)
	})
	return env.JSONFlag(c)
}

// printRequests prints every part of each request, because an approver is responsible for all of it.
func printRequests(env *cli.Env, list []client.Request) error {
	if len(list) == 0 {
		_, err := fmt.Fprintln(env.Out, "Nothing waits to be approved.")
		return err
	}
	for i := range list {
		q := &list[i]
		rows := [][]string{{q.Principal.Name, "asked for by " + q.By + ", waits until " + q.Expires}}
		for j, cell := range append(grants.Cells(q.Principal), tokenCell(&q.Principal)) {
			if cell != "" {
				rows = append(rows, []string{"  " + requestLabels[j], cli.EscapeInvisible(cell)})
			}
		}
		if err := cli.PrintTable(env.Out, rows); err != nil {
			return err
		}
		printWarnings(env, q.Principal.Name, q.Warnings)
		fmt.Fprintf(env.Out, "\n  cloakroom principals approve %s %s\n\n", cli.Printable(q.Principal.Name), cli.Printable(q.Hash))
	}
	if slices.ContainsFunc(list, func(q client.Request) bool { return q.Principal.Workload == "" }) {
		fmt.Fprintln(env.Err, "Before you approve, confirm the token's hash with its future holder.")
	}
	return nil
}

// requestLabels are the labels of the lines that printRequests prints.
var requestLabels = [...]string{"may", "fields", "form", "domains", "purposes", "issuers", "ends", "budgets", "token"}

// allowPropagation raises the default timeout for a change that every node must apply, because the
// cluster waits for nodes that do not answer.
func allowPropagation(dialer *connect.Dialer, c *cobra.Command) {
	if !c.Flags().Changed("timeout") {
		dialer.Timeout = 75 * time.Second
	}
}

// setStateCommand returns a command that changes the state of a principal.
func setStateCommand(env *cli.Env, dialer *connect.Dialer, verb, done, short, long string, run func(*client.Client, context.Context, string) error) *cobra.Command {
	c := &cobra.Command{
		Use:   verb + " NAME...",
		Short: short,
		Long: long + `

The command returns when every node has applied the change. It waits up to 30 s for
a node that does not answer. By then that node refuses all callers until it has
caught up.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 || slices.ContainsFunc(args, func(name string) bool { return !cloakroom.ValidName(name) }) {
				return cli.UsageError(errors.New(wantPrincipal))
			}
			return nil
		},
	}
	if verb != "revoke" { // `health` names several principals only for that command
		c.Use, c.Args = verb+" NAME", cli.ValidArgs(wantPrincipal, cloakroom.ValidName)
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		allowPropagation(dialer, c)
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			if cli.IsTerminal(env.Err) {
				defer time.AfterFunc(2*time.Second, func() {
					fmt.Fprintln(env.Err, "Waiting for every node to apply the change. This takes up to 30 s if a node does not answer.")
				}).Stop()
			}
			for i, name := range args {
				if err := run(server, c.Context(), name); err != nil {
					return cli.StoppedAt(args, i, err)
				}
				if _, err := fmt.Fprintf(env.Out, "%s is %s\n", name, done); err != nil {
					return err
				}
				if verb == "resume" {
					warnOfGrant(c.Context(), env, server, name)
				}
			}
			return nil
		})
	}
	return c
}

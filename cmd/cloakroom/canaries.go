package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
)

// canaries returns the commands that add, list and remove canaries.
func (a *app) canaries() *cobra.Command {
	c := &cobra.Command{
		Use:   "canaries",
		Short: "Mark invented people, so that reading one raises an alarm",
		Long: `A canary is an invented person whom nobody has a reason to read. Deposit the person
like any other, put the pseudonym into your database, and mark it here. A caller who
reads it gets the usual answer, and is reported or suspended. You need the action audit.
With access.dual_control, a canary that suspends needs a second person too.`,
	}
	return useOperatorPort(group(c, a.canariesAdd(), a.canariesList(), a.canariesRemove()))
}

func isCanaryName(text string) bool { return cloakroom.ValidName(text) && !isPseudonym(text) }

func (a *app) canariesAdd() *cobra.Command {
	const want = "want a name for the canary (lower-case letters, digits, '_', '-' and '.'), then its pseudonym"
	var canary client.Canary
	c := &cobra.Command{Use: "add NAME ID", Short: "Mark a stored person as a canary, or change what it does", Args: wantArgs(2, want)}
	c.Flags().BoolVar(&canary.Suspend, "suspend", false, "also suspend a principal that reads it")
	c.Flags().StringArrayVar(&canary.Spare, "spare", nil, "`principal` that is reported but not suspended; can be repeated")
	c.RunE = func(c *cobra.Command, args []string) error {
		if canary.Name = args[0]; !isCanaryName(canary.Name) || !isPseudonym(args[1]) {
			return usagef(want)
		}
		if len(canary.Spare) > 0 && !canary.Suspend {
			return usagef("--spare needs --suspend")
		}
		return a.withOperator(c.Context(), func(server *client.Client) error {
			if err := server.AddCanary(c.Context(), args[1], canary); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.out, "Readers of %s are %s.\n", canary.Name, describeCanaryAction(canary))
			return err
		})
	}
	return c
}

func describeCanaryAction(c client.Canary) string {
	switch {
	case !c.Suspend:
		return "reported"
	case len(c.Spare) == 0:
		return "reported and suspended"
	}
	return "reported, and suspended except for " + strings.Join(c.Spare, ", ")
}

func (a *app) canariesList() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the canaries, without their pseudonyms", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return a.withOperator(c.Context(), func(server *client.Client) error {
			list, err := server.Canaries(c.Context())
			if err != nil {
				return err
			}
			if a.json {
				return printJSON(a.out, map[string][]client.Canary{"canaries": list})
			}
			rows := [][]string{{"NAME", "READERS ARE"}}
			for _, canary := range list {
				rows = append(rows, []string{canary.Name, describeCanaryAction(canary)})
			}
			return table(a.out, rows)
		})
	}
	return a.jsonFlag(c)
}

func (a *app) canariesRemove() *cobra.Command {
	const want = "want the name of the canary, as `canaries list` shows it"
	c := &cobra.Command{Use: "remove NAME", Short: "Remove the mark; the person stays stored", Args: wantArgs(1, want)}
	c.RunE = func(c *cobra.Command, args []string) error {
		if !isCanaryName(args[0]) {
			return usagef(want)
		}
		return a.withOperator(c.Context(), func(server *client.Client) error {
			if err := server.RemoveCanary(c.Context(), args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.out, "%s is no longer a canary.\n", args[0])
			return err
		})
	}
	return c
}

package privacycmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func duplicatesCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var canonical bool
	c := &cobra.Command{
		Use:   "duplicates",
		Short: "List the people who share the value of a unique field",
		Long: `A restore or a recovery can give the value of a unique field to two people.
Duplicates prints one line for each such value: the field, and the first pseudonym
of each person. It shows no value. Change or erase the field of all but one.

You need the action rights, and a grant for all domains and all unique fields. For
--canonical, its form must be plain. The audit log records whom you saw. Unless you give
--timeout, the command waits for as long as the node works on it.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return dialer.WithAPI(func(server *client.Client) error {
				find := server.Duplicates
				if canonical {
					find = server.CanonicalDuplicates
				}
				list, err := find(c.Context())
				if err != nil {
					return err
				}
				return printDuplicates(env, list)
			})
		},
	}
	c.Flags().BoolVar(&canonical, "canonical", false, "list the duplicates as if every unique field had 'compare: canonical'")
	return env.JSONFlag(c)
}

func printDuplicates(env *cli.Env, list client.DuplicateList) error {
	if env.JSON {
		return cli.PrintJSON(env.Out, list)
	}
	var rows [][]string
	for _, d := range list.Duplicates {
		rows = append(rows, []string{cli.Printable(d.Field), cli.Printable(strings.Join(d.IDs, " "))})
	}
	if list.More {
		fmt.Fprintln(env.Err, "There are more: correct these, and run the command again.")
	} else if len(rows) == 0 {
		fmt.Fprintln(env.Err, "No two people share the value of a unique field.")
	}
	return cli.PrintTable(env.Out, rows)
}

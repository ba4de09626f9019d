package accesscmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/cmd/cloakroom/internal/output"
)

// domainsCommand returns the commands that list and create domains.
func domainsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "domains",
		Short: "List and create the domains that pseudonyms belong to",
		Long: `A domain is the set of people and systems that share one pseudonym for a subject:
two databases of different domains can't be joined on them. A grant names the
domains it covers.`,
	}
	return connect.UseOperatorPort(cli.Group(c, domainsListCommand(env, dialer), domainsCreateCommand(env, dialer)))
}

func domainsListCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the domains", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			list, err := server.Domains(c.Context())
			if err != nil {
				return err
			}
			if env.JSON {
				return output.JSON(env.Out, map[string][]string{"domains": list})
			}
			for _, name := range list {
				fmt.Fprintln(env.Out, output.Printable(name))
			}
			return nil
		})
	}
	return env.JSONFlag(c)
}

const wantDomain = "want the name of the domain: lower-case letters, digits, '_', '-' and '.', a letter first"

func domainsCreateCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a domain; it cannot be removed",
		Long:  `Create makes a domain. You need the action schema-write. A domain cannot be removed.`,
		Args:  cli.WantArgs(1, wantDomain),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if !cloakroom.ValidName(args[0]) {
			return exit.Usagef(wantDomain)
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			if err := server.CreateDomain(c.Context(), args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintf(env.Out, "%s is there\n", args[0])
			return err
		})
	}
	return c
}

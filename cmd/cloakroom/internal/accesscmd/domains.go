package accesscmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// domainsCommand returns the commands that list and create domains.
func domainsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "domains",
		Short: "List and create the domains that pseudonyms belong to",
		Long: `A person has a different pseudonym in each domain, so two databases in different domains
cannot be joined on their pseudonyms. A grant lists the domains that the principal may
use.`,
	}
	return connect.UseOperatorPort(cli.Group(c, domainsListCommand(env, dialer), domainsCreateCommand(env, dialer)))
}

func domainsListCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the domains", Args: cobra.NoArgs}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
		list, err := server.Domains(ctx)
		if err != nil {
			return err
		}
		if env.JSON {
			return cli.PrintJSON(env.Out, map[string][]string{"domains": list})
		}
		for _, name := range list {
			fmt.Fprintln(env.Out, cli.Printable(name))
		}
		return nil
	})
	return env.JSONFlag(c)
}

const wantDomain = "want the name of the domain: 1 to 64 lower-case letters, digits, '_', '-' and '.', a letter first"

func domainsCreateCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a domain; it cannot be removed",
		Long:  `Create makes a domain. You need the action schema-write. A domain cannot be removed.`,
		Args:  cli.ValidArgs(wantDomain, cloakroom.ValidName),
	}
	c.RunE = dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
		if err := server.CreateDomain(ctx, args[0]); err != nil {
			return err
		}
		_, err := fmt.Fprintf(env.Out, "%s is there\n", args[0])
		return err
	})
	return c
}

package main

import (
	"fmt"

	"cloakroom"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

// domains returns the commands that list and create domains.
func (a *app) domains() *cobra.Command {
	c := &cobra.Command{
		Use:   "domains",
		Short: "List and create the domains that pseudonyms belong to",
		Long: `A domain is the set of people and systems that share one pseudonym for a subject:
two databases of different domains can't be joined on them. A grant names the
domains it covers.`,
	}
	return useOperatorPort(group(c, a.domainsList(), a.domainsCreate()))
}

func (a *app) domainsList() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List the domains", Args: cobra.NoArgs}
	c.RunE = func(c *cobra.Command, _ []string) error {
		return a.withOperator(c.Context(), func(server *client.Client) error {
			list, err := server.Domains(c.Context())
			if err != nil {
				return err
			}
			if a.json {
				return printJSON(a.out, map[string][]string{"domains": list})
			}
			for _, name := range list {
				fmt.Fprintln(a.out, printable(name))
			}
			return nil
		})
	}
	return a.jsonFlag(c)
}

const wantDomain = "want the name of the domain: lower-case letters, digits, '_', '-' and '.', a letter first"

func (a *app) domainsCreate() *cobra.Command {
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a domain; it cannot be removed",
		Long:  `Create makes a domain. You need the action schema-write. A domain cannot be removed.`,
		Args:  wantArgs(1, wantDomain),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if !cloakroom.ValidName(args[0]) {
			return usagef(wantDomain)
		}
		return a.withOperator(c.Context(), func(server *client.Client) error {
			if err := server.CreateDomain(c.Context(), args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.out, "%s is there\n", args[0])
			return err
		})
	}
	return c
}

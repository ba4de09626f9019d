package privacycmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/datacmd"
	"cloakroom/internal/idtext"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func replaceCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var from datacmd.SourceFlags
	var purpose, takeFrom string
	c := &cobra.Command{
		Use:   "replace ID --issuer ISSUER --subject-file FILE",
		Short: "Give a person a new login in place of their old one",
		Long: `Replace is for a person whose account was recreated at the identity provider. ID is
their old pseudonym or marker, and --subject-file has the provider's identifier for the
new account. The new login then finds them in every domain, and the old one no longer
does.

It needs the action rights and a grant for the issuer. A second person must approve it,
except in a single-person cluster. Repeating it is safe.`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := idtext.ParseTyped([]byte(args[0]))
			if err != nil {
				return cli.UsageError(err)
			}
			second, err := idtext.ParseTyped([]byte(takeFrom))
			if err != nil && takeFrom != "" {
				return cli.Usagef("--take-from: %w", err)
			}
			source, err := datacmd.ReadSource(env, &from, false)
			if err != nil {
				return err
			}
			if source == nil {
				return cli.Usagef("name the new source with --issuer and --subject-file")
			}
			return dialer.WithAPI(func(server *client.Client) error {
				if _, err := server.ReplaceSource(c.Context(), id, second, *source, purpose); err != nil {
					return err
				}
				_, err := fmt.Fprintf(env.Out, "The new login finds %s.\n", id.Marker())
				return err
			})
		},
	}
	from.Add(c)
	c.Flags().StringVar(&purpose, "purpose", "", "purpose, if your grant needs one")
	c.Flags().StringVar(&takeFrom, "take-from", "", "`pseudonym` or marker of the duplicate person that the new login has already created; they lose that login")
	return c
}

package accesscmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/keyscmd"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func reinstateCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var request client.Reinstatement
	var shareFile string
	c := &cobra.Command{
		Use:   "reinstate NAME",
		Short: "Reactivate a locked-out approver with the custodians' shares",
		Long: `Reinstate resumes a principal with the action access or custody if no active approver is
left to do that. It needs no token. Instead, as many custodians as are needed to unseal
must each run it with their share. They must use the same arguments and the same node,
within 15 minutes:

  age -d -i key.txt custodian-1.share.age | cloakroom principals reinstate access-2 --revoke access-1

--revoke revokes the principal that locked the others out, so that it cannot do so
again. With --token-hash, NAME gets that token, or is created with the action access if
it is new. Its holder generates the token with 'cloakroom principals token FILE'. Ask
the holder for the hash yourself.`,
		Args: cli.WantArgs(1, wantPrincipal),
	}
	c.Flags().StringVar(&request.TokenHash, "token-hash", "", "`hash` of a new token for the approver")
	c.Flags().StringArrayVar(&request.Revoke, "revoke", nil, "`principal` to revoke at the same time; can be repeated")
	c.Flags().StringVar(&shareFile, "share-file", "", "file with the share; standard input if not given")
	c.RunE = func(c *cobra.Command, args []string) error {
		request.Name = args[0]
		for _, name := range append(args, request.Revoke...) {
			if err := checkPrincipalName(name); err != nil {
				return err
			}
		}
		share, err := keyscmd.ReadShare(env, shareFile)
		if err != nil {
			return err
		}
		defer clear(share)
		allowPropagation(dialer, c)
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			status, err := server.Reinstate(c.Context(), request, share)
			if err != nil {
				return err
			}
			return printReinstated(env, &request, status)
		})
	}
	return env.JSONFlag(c)
}

func printReinstated(env *cli.Env, request *client.Reinstatement, s client.ReinstateStatus) error {
	if env.JSON {
		return cli.PrintJSON(env.Out, s)
	}
	text := fmt.Sprintf("Share %d of %d taken. %d more must reach this node within %s, with the same arguments.\n",
		s.Given, s.Needed, s.Needed-s.Given, time.Duration(s.LapsesSec)*time.Second)
	switch {
	case s.Done && len(request.Revoke) > 0:
		text = fmt.Sprintf("%s is reinstated. Revoked: %s.\n", request.Name, strings.Join(request.Revoke, ", "))
	case s.Done:
		text = request.Name + " is reinstated.\n"
	case s.Others > 0:
		text += "Another custodian has given a share with other arguments, which does not count for these.\n"
	}
	_, err := fmt.Fprint(env.Out, text)
	return err
}

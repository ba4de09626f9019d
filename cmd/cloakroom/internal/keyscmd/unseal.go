// Package keyscmd has the commands about keys and shares: seal, unseal, recover and keys. They call the
// operator port.
package keyscmd

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// Commands returns the commands for custodians.
func Commands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return []*cobra.Command{sealCommand(env, dialer), unsealCommand(env, dialer), recoverCommand(env, dialer), keysCommand(env, dialer)}
}

func unsealCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var shareFile string
	c := &cobra.Command{
		Use:   "unseal",
		Short: "Give a share to a sealed node, after all nodes have stopped",
		Long: `Unseal gives one share to a sealed node, from standard input or --share-file. When
enough custodians have done so the node opens its keyring and starts; the other
nodes of the cluster get the keys from it. The node forgets shares after 15
minutes, so all custodians must give theirs within that time.

  age -d -i key.txt custodian-1.share.age | cloakroom unseal --addr n1.example.org:8201

It needs no token, because a sealed node cannot check one.`,
		Args: cli.WantArgs(0, "give the share on standard input, or name its file with --share-file"),
		RunE: func(c *cobra.Command, _ []string) error {
			share, err := ReadShare(env, shareFile)
			if err != nil {
				return err
			}
			defer clear(share)
			return dialer.WithOperator(c.Context(), func(server *client.Client) error {
				status, err := server.Unseal(c.Context(), share)
				if err != nil {
					return err
				}
				if public, err := server.PublicStatus(c.Context()); err == nil && !public.UnknownSince.IsZero() && !env.JSON {
					fmt.Fprintf(env.Out, "The cluster was restored, and erasures from %s on are unknown. It shows no value until `cloakroom recover --accept-unknown-erasures`.\n", moment(public.UnknownSince))
					warnOfEarlierRestore(env, public.EarlierRestore)
				}
				return printUnseal(env, status)
			})
		},
	}
	c.Flags().StringVar(&shareFile, "share-file", "", "file with the share; standard input if not given")
	return env.JSONFlag(connect.UseOperatorPort(c))
}

// ReadShare reads one share from a file or standard input. The caller clears it.
func ReadShare(env *cli.Env, path string) ([]byte, error) {
	all, err := env.ReadFile(path, "share")
	if err != nil {
		return nil, err
	}
	share := cli.TrimSecret(all)
	if bytes.HasPrefix(share, []byte("age-encryption.org/")) || bytes.HasPrefix(share, []byte("-----BEGIN AGE ENCRYPTED FILE")) {
		return nil, cli.Usagef("that share is still encrypted: decrypt it with `age -d -i KEY FILE`; `--share-file -` reads the output from a pipe")
	}
	if len(share) == 0 || len(share) > 200 || bytes.ContainsFunc(share, invalidInShare) {
		clear(all)
		return nil, cli.UsageError(errors.New("that is not a share: give one share, a line that begins with cloakroom-share-1"))
	}
	return share, nil
}

// invalidInShare reports whether c cannot occur in a share.
func invalidInShare(c rune) bool { return c <= ' ' || c > '~' || c == '"' || c == '\\' }

func printUnseal(env *cli.Env, s client.UnsealStatus) error {
	switch {
	case env.JSON:
		return cli.PrintJSON(env.Out, struct {
			client.UnsealStatus
			Lapses int `json:"lapses_s"` // the API omits a 0, and --json does not
		}{s, s.LapsesSec})
	case !s.Sealed && s.Given == 0:
		fmt.Fprintln(env.Out, "This node has its keys: the share was not needed or checked.")
	case !s.Sealed:
		fmt.Fprintln(env.Out, "Unsealed: the node is starting. The other nodes get the keys from it.")
	default:
		fmt.Fprintf(env.Out, "Share %d of %d taken. %d more must reach this node within %s, or it forgets them.\n",
			s.Given, s.Needed, s.Needed-s.Given, time.Duration(s.LapsesSec)*time.Second)
	}
	return nil
}

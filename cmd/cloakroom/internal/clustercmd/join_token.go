package clustercmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/wholefile"
)

func joinTokenCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var ttl time.Duration
	var count int
	var out string
	create := &cobra.Command{
		Use:   "create",
		Short: "Make tokens with which nodes join the cluster",
		Long: `Create makes a token with which one node can join, once, until it expires. It
carries the addresses of the cluster and the fingerprint of its authority. Copy
it to the new machine over a private channel:

  cloakroom node run --config n2.yaml --join-token-file join.token

Tokens go to standard output, one per line, or with --out into files that only you
can read: NAME for one, NAME.1, NAME.2 and so on for several.`,
		Args: cobra.NoArgs,
		RunE: dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
			if out == "" || out == "-" {
				tokens, err := server.CreateJoinTokens(ctx, ttl, count)
				if err != nil {
					return err
				}
				return printTokens(env, tokens)
			}
			return writeJoinTokens(ctx, env, server, ttl, count, out)
		}),
	}
	flags := create.Flags()
	flags.DurationVar(&ttl, "ttl", time.Hour, "how long a token is valid, from 1m to 168h")
	flags.IntVar(&count, "count", 1, "number of tokens, one for each node")
	flags.StringVar(&out, "out", "", "file to write the token to; it must not exist yet")
	return connect.UseOperatorPort(cli.Group(&cobra.Command{Use: "join-token", Short: "Make tokens with which nodes join a cluster"}, env.JSONFlag(create)))
}

func printTokens(env *cli.Env, tokens [][]byte) error {
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string][]string{"tokens": tokenTexts(tokens)})
	}
	_, err := fmt.Fprintln(env.Out, strings.Join(tokenTexts(tokens), "\n"))
	return err
}

// writeJoinTokens creates join tokens and writes each to a file. It opens the files first, so that
// a wrong path wastes no token.
func writeJoinTokens(ctx context.Context, env *cli.Env, server *client.Client, ttl time.Duration, count int, out string) error {
	const tooMany = 100 // the server refuses this count
	var names []string
	var files []*wholefile.File
	for i := range min(count, tooMany) {
		name := out
		if count > 1 {
			name = fmt.Sprintf("%s.%d", out, i+1)
		}
		file, err := env.CreateOut(name)
		if err != nil {
			return fmt.Errorf("%w (no token was made: name another file)", err)
		}
		defer file.Discard()
		names, files = append(names, name), append(files, file)
	}
	tokens, err := server.CreateJoinTokens(ctx, ttl, count)
	if err != nil {
		return err
	}
	for i, token := range tokens[:min(len(tokens), len(files))] {
		if err := files[i].CommitWith(token, []byte("\n")); err != nil {
			return fmt.Errorf("only the first %d of %d join tokens are written, and the others expire unused: %w", i, count, err)
		}
	}
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string][]string{"files": names})
	}
	fmt.Fprintf(env.Out, "%s: good for one node each, for %s\n", strings.Join(names, ", "), ttl)
	return nil
}

func tokenTexts(list [][]byte) []string {
	out := make([]string, len(list))
	for i, text := range list {
		out[i] = string(text)
	}
	return out
}

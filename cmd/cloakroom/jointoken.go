package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

func (a *app) joinToken() *cobra.Command {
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
		RunE: a.asking(func(ctx context.Context, server *client.Client) error {
			tokens, err := server.CreateJoinTokens(ctx, ttl, count)
			if err != nil {
				return err
			}
			return a.giveTokens(tokens, out, ttl)
		}),
	}
	flags := create.Flags()
	flags.DurationVar(&ttl, "ttl", time.Hour, "how long a token is valid, from 1m to 168h")
	flags.IntVar(&count, "count", 1, "number of tokens, one for each node")
	flags.StringVar(&out, "out", "", "file to write the token to; it must not exist yet")
	return atOperator(group(&cobra.Command{Use: "join-token", Short: "Make tokens with which nodes join a cluster"}, a.jsonFlag(create)))
}

// giveTokens prints tokens or writes them to files.
func (a *app) giveTokens(tokens [][]byte, out string, ttl time.Duration) error {
	if out == "" {
		if a.json {
			return printJSON(a.out, map[string][]string{"tokens": tokenTexts(tokens)})
		}
		_, err := fmt.Fprintln(a.out, strings.Join(tokenTexts(tokens), "\n"))
		return err
	}
	var names []string
	for i, token := range tokens {
		name := out
		if len(tokens) > 1 {
			name = fmt.Sprintf("%s.%d", out, i+1)
		}
		if err := writeNew(name, token, []byte("\n")); err != nil {
			return fmt.Errorf("write join token: %w (the token is lost: run the command again and name another file)", err)
		}
		names = append(names, name)
	}
	if a.json {
		return printJSON(a.out, map[string][]string{"files": names})
	}
	fmt.Fprintf(a.out, "%s: good for one node each, for %s\n", strings.Join(names, ", "), ttl)
	return nil
}

func tokenTexts(list [][]byte) []string {
	out := make([]string, len(list))
	for i, text := range list {
		out[i] = string(text)
	}
	return out
}

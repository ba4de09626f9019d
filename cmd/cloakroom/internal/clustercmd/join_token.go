package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wholefile"
	"cloakroom/node"
)

// joinTokenOptions holds the flags of `join-token create`.
type joinTokenOptions struct {
	ttl         time.Duration
	count       int
	out         string
	ifNotExists bool
}

func (o *joinTokenOptions) toStdout() bool { return o.out == "" || o.out == "-" }

// fileNames returns the name of the file for each token.
func (o *joinTokenOptions) fileNames() (names []string) {
	if o.count == 1 {
		return []string{o.out}
	}
	const tooMany = 100 // enough files: the server refuses to create this many tokens or more
	for i := range min(o.count, tooMany) {
		names = append(names, fmt.Sprintf("%s.%d", o.out, i+1))
	}
	return names
}

func joinTokenCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var opts joinTokenOptions
	create := &cobra.Command{
		Use:   "create",
		Short: "Make tokens with which nodes join the cluster",
		Long: `Create makes a token with which one node can join, once, until it expires. It carries
the addresses of the cluster and the fingerprint of its certificate authority. Copy it
to the new machine over a private channel:

  cloakroom node run --config n2.yaml --join-token-file join.token

Tokens go to standard output, one per line, or with --out into files that only you
can read: NAME for one, NAME.1, NAME.2 and so on for several.

With --if-not-exists, a file stays as it is if its token is unused and has at least
half of --ttl left. Any other token of this cluster is replaced by a new one.`,
		Args: cobra.NoArgs,
		RunE: dialer.OperatorRunE(func(ctx context.Context, server *client.Client, _ []string) error {
			return createJoinTokens(ctx, env, server, opts)
		}),
	}
	flags := create.Flags()
	create.PostRun = func(*cobra.Command, []string) {
		outputShowsTTL := !env.JSON && !opts.toStdout()
		if !flags.Changed("ttl") && !outputShowsTTL {
			fmt.Fprintf(env.Err, "Note: a new join token expires after %v. --ttl sets another time.\n", opts.ttl)
		}
	}
	flags.DurationVar(&opts.ttl, "ttl", time.Hour, "how long a token is valid, from 1m to 168h")
	flags.IntVar(&opts.count, "count", 1, "number of tokens, one for each node")
	flags.StringVar(&opts.out, "out", "", "file to write the token to; it must not exist yet")
	flags.BoolVar(&opts.ifNotExists, "if-not-exists", false,
		"keep the files of --out whose tokens are still usable, and write the others")
	parent := &cobra.Command{Use: "join-token", Short: "Make tokens with which nodes join a cluster"}
	return connect.UseOperatorPort(cli.Group(parent, env.JSONFlag(create)))
}

// createJoinTokens creates join tokens, and prints them or writes them to files.
func createJoinTokens(ctx context.Context, env *cli.Env, server *client.Client, opts joinTokenOptions) error {
	if opts.ifNotExists {
		if opts.out == "" || cli.IsPipe(opts.out) {
			return cli.Usagef("--if-not-exists needs --out FILE")
		}
	}
	if !opts.toStdout() {
		return writeJoinTokens(ctx, env, server, opts)
	}
	tokens, err := server.CreateJoinTokens(ctx, opts.ttl, opts.count)
	if err != nil {
		return err
	}
	return printTokens(env, tokens)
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
func writeJoinTokens(ctx context.Context, env *cli.Env, server *client.Client, opts joinTokenOptions) error {
	names := opts.fileNames()
	var kept, written []string
	var files []*wholefile.File
	for _, name := range names {
		create := env.CreateOut
		if _, err := os.Stat(name); err == nil && opts.ifNotExists {
			left, err := joinTokenTimeLeft(ctx, env, server, name)
			if err != nil {
				return fmt.Errorf("check %s: %w", name, err)
			}
			if left > 0 && left >= opts.ttl/2 {
				kept = append(kept, fmt.Sprintf("%s: kept, still good for %s\n", name, left))
				continue
			}
			create = func(name string) (*wholefile.File, error) { return wholefile.Overwrite(name, 0o600) }
		}
		file, err := create(name)
		if err != nil {
			return fmt.Errorf("%w (no token was made: name another file)", err)
		}
		defer file.Discard()
		written = append(written, name)
		files = append(files, file)
	}
	report := strings.Join(kept, "")
	if len(files) > 0 || len(kept) == 0 { // call the server even for a count of 0, so that it refuses that count
		tokens, err := server.CreateJoinTokens(ctx, opts.ttl, len(files))
		if err != nil {
			return err
		}
		for i, token := range tokens[:min(len(tokens), len(files))] {
			if err := files[i].CommitWith(token, []byte("\n")); err != nil {
				return fmt.Errorf("only the first %d of %d join tokens are written, and the others expire unused: %w",
					i, len(files), err)
			}
		}
		report += fmt.Sprintf("%s: good for one node each, for %s\n", strings.Join(written, ", "), opts.ttl)
	}
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string][]string{"files": names})
	}
	fmt.Fprint(env.Out, report)
	return nil
}

// joinTokenTimeLeft returns how long the token in a file is still valid, or 0 if it is used or has expired.
// It returns an error if the file holds no join token of this cluster.
func joinTokenTimeLeft(ctx context.Context, env *cli.Env, server *client.Client, path string) (time.Duration, error) {
	text, err := env.TokenText(path)
	if err != nil {
		return 0, err
	}
	defer clear(text)
	status, err := server.PublicStatus(ctx)
	if err != nil {
		return 0, err
	}
	seconds, err := server.UnusedJoinTokens(ctx)
	if err != nil {
		return 0, err
	}
	cluster, hash, err := node.IdentifyJoinToken(text)
	if err != nil || cluster != status.Cluster {
		return 0, errors.New("it holds no join token of this cluster: delete it, or name another file")
	}
	return time.Duration(seconds[hash]) * time.Second, nil
}

func tokenTexts(list [][]byte) []string {
	out := make([]string, len(list))
	for i, text := range list {
		out[i] = string(text)
	}
	return out
}

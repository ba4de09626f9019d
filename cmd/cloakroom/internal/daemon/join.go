package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/cmd/cloakroom/internal/output"
	"cloakroom/node"
)

func joinCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var path, joinToken string
	c := &cobra.Command{
		Use:   "join",
		Short: "Make the folder of a further node, with a join token",
		Long: `Join registers a new node in a cluster, creates its folder and prints its
fingerprint. The node then starts with 'cloakroom node run' and needs no token.
A 'node run --wait' on the same folder continues by itself.

The token comes from standard input, so it need not be stored anywhere:

  cloakroom join-token create | ssh n2 cloakroom node join --config n2.yaml

Join tries for as long as --timeout says. If it fails, you can run it again.`,
		Args: cli.WantArgs(0, "give the token on standard input, or name its file with --join-token-file"),
		RunE: func(c *cobra.Command, _ []string) error { return runJoin(c.Context(), env, dialer, path, joinToken) },
	}
	c.Flags().StringVar(&joinToken, "join-token-file", "-", "file with the join token, - for standard input")
	return env.JSONFlag(configFlag(c, &path))
}

func runJoin(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path, joinToken string) error {
	file, err := readConfig(path)
	if err != nil {
		return err
	}
	if lacking, err := node.CheckFolder(file.Node.Data, file.Node.Name); err != nil {
		return exit.UsageError(err)
	} else if lacking == nil {
		return exit.Usagef("the node in %s is in a cluster already: the token was not used", file.Node.Data)
	}
	file.Memory.Lock, file.Memory.Limit = "off", 1<<20 // this process gets no keys
	s := &server{env: env, file: file, log: slog.New(slog.DiscardHandler)}
	cfg, err := s.config()
	if err == nil {
		cfg.JoinToken, err = readJoinToken(env, joinToken)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, dialer.Timeout)
	defer cancel()
	fingerprint, err := node.Join(ctx, cfg)
	switch {
	case errors.Is(err, cloakroom.ErrJoinToken):
		return exit.Usagef("join: %v", err)
	case err != nil:
		return fmt.Errorf("join: %v", err) // not wrapped: the hints for a failed request do not fit
	case env.JSON:
		return output.JSON(env.Out, map[string]string{"node": file.Node.Name, "fingerprint": fingerprint})
	}
	_, err = fmt.Fprintf(env.Out, `fingerprint %[2]s

%[1]s has joined. If the cluster has custodians, one of them must admit it:

  cloakroom nodes admit %[1]s %[2]s
`, file.Node.Name, fingerprint)
	return err
}

package clustercmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/problem"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func statusCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the status of a node",
		Long: `Status shows what the node at --addr knows. It exits with 0 even if the node is sealed.
If an unsealed node cannot check your token yet, it shows what is public and exits with
3. To test the cluster's health in a script, use "cloakroom health".`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			err := showStatus(c.Context(), env, dialer, func(out io.Writer, document json.RawMessage) error { return cli.PrintJSON(out, document) }, overview)
			if problem.Temporary(err) && !env.JSON && showPublic(c.Context(), env, dialer) {
				return fmt.Errorf("the node shows only its public status now: %w", err)
			}
			return err
		},
	}
	return env.JSONFlag(connect.UseOperatorOrDevPort(c))
}

// showPublic prints the status that a node gives without a token, and reports whether it succeeded.
func showPublic(ctx context.Context, env *cli.Env, dialer *connect.Dialer) bool {
	server, err := dialer.OperatorFor(ctx, client.Token{})
	if err != nil {
		return false
	}
	defer server.Close()
	public, err := server.PublicStatus(ctx)
	return err == nil && public.Stage != "" && cli.PrintTable(env.Out, publicRows(&public)) == nil
}

// showStatus fetches the status document. With --json it passes the document to asJSON. Otherwise it
// prints the table that rows builds.
func showStatus(ctx context.Context, env *cli.Env, dialer *connect.Dialer, asJSON func(io.Writer, json.RawMessage) error, rows func([]byte) ([][]string, error)) error {
	server, err := dialer.Operator(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	document, err := server.Status(ctx)
	if err != nil {
		return suggestOperatorToken(err, dialer.TokenFile)
	}
	if env.JSON {
		return asJSON(env.Out, document)
	}
	lines, err := rows(document)
	if errors.Is(err, cloakroom.ErrSealed) {
		return err
	}
	if err != nil {
		return errors.New("read status: not valid JSON")
	}
	return printRows(env.Out, lines)
}

var onlyPadding = regexp.MustCompile(`(?m)^ +$`)

// printRows prints one table, in which a row of empty cells becomes an empty line.
func printRows(out io.Writer, rows [][]string) error {
	var table strings.Builder
	if err := cli.PrintTable(&table, rows); err != nil {
		return err
	}
	_, err := io.WriteString(out, onlyPadding.ReplaceAllString(table.String(), ""))
	return err
}

func shardsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	list := &cobra.Command{
		Use:   "list",
		Short: "List the shards with their leaders and replicas",
		Long: `List shows every shard as the node at --addr sees it: its leader, the role of that
node's replica (leader, follower, read replica, catching-up, absent, parked), how many
more nodes the shard can lose, and how many entries the replica is behind. A parked
replica is out of service until it is replaced. If there are read replicas, a further
column names their nodes.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if dialer.TokenFile == "" { // the public status has no shards
				return cloakroom.ErrUnauthenticated
			}
			return showStatus(c.Context(), env, dialer, printShards, shardRows)
		},
	}
	return connect.UseOperatorOrDevPort(cli.Group(&cobra.Command{Use: "shards", Short: "List the shards, or accept a loss"}, env.JSONFlag(list), acceptLossCommand(env, dialer)))
}

// printShards prints the part of a status document that is about the groups.
func printShards(out io.Writer, document json.RawMessage) error {
	var part struct {
		Directory json.RawMessage `json:"directory"`
		Shards    json.RawMessage `json:"shards"`
	}
	var all struct{ Sealed bool }
	if json.Unmarshal(document, &part) != nil || json.Unmarshal(document, &all) != nil {
		return errors.New("read status: not valid JSON")
	}
	if all.Sealed {
		return cloakroom.ErrSealed
	}
	return cli.PrintJSON(out, part)
}

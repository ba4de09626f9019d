package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/node"
)

func (a *app) status() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the status of a node",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.showStatus(c.Context(), func(document json.RawMessage) error { return printJSON(a.out, document) }, overview)
		},
	}
	return a.jsonFlag(atEither(c))
}

// showStatus fetches the status document and prints it, whole as asJSON does or
// what rows makes of it.
func (a *app) showStatus(ctx context.Context, asJSON func(json.RawMessage) error, rows func([]byte) ([][]string, error)) error {
	server, err := a.operator(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	document, err := server.Status(ctx)
	if err != nil {
		return err
	}
	if a.json {
		return asJSON(document)
	}
	lines, err := rows(document)
	if errors.Is(err, cloakroom.ErrSealed) {
		return err
	}
	if err != nil {
		return errors.New("read status: not valid JSON")
	}
	return table(a.out, lines)
}

func (a *app) shards() *cobra.Command {
	list := &cobra.Command{
		Use:   "list",
		Short: "List the shards with their leaders and replicas",
		Long: `List shows every shard as the node at --addr sees it: its leader, the role of that
node's replica (leader, follower, catching-up, absent, parked), how many more nodes
the shard can lose, and how many entries the replica is behind.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.showStatus(c.Context(), a.printShards, shardRows)
		},
	}
	return atEither(group(&cobra.Command{Use: "shards", Short: "List the shards, or accept a loss"}, a.jsonFlag(list), a.acceptLoss()))
}

// printShards prints the part of a status document that is about the groups.
func (a *app) printShards(document json.RawMessage) error {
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
	return printJSON(a.out, part)
}

func (a *app) schema() *cobra.Command {
	show := &cobra.Command{
		Use:   "show",
		Short: "Show the declared fields and their rules",
		Long: `Show prints the declared fields. With --json it prints the document that
schema apply takes.`,
		Args: cobra.NoArgs,
		RunE: a.runSchemaShow,
	}
	apply := &cobra.Command{
		Use:   "apply FILE",
		Short: "Replace the schema with a JSON document",
		Long: `Apply puts the schema in FILE (- for standard input) in force. Start from the
output of schema show --json. A field that you leave out is retired.`,
		Args: wantArgs(1, "want the file with the schema, - for standard input"),
		RunE: a.runSchemaApply,
	}
	return group(&cobra.Command{Use: "schema", Short: "Show or change the declared fields"}, a.jsonFlag(show), a.jsonFlag(apply))
}

func (a *app) runSchemaShow(c *cobra.Command, _ []string) error {
	server, err := a.client()
	if err != nil {
		return err
	}
	defer server.Close()
	document, err := server.SchemaJSON(c.Context())
	if err != nil {
		return err
	}
	return a.printSchema(document)
}

func (a *app) runSchemaApply(c *cobra.Command, args []string) error {
	document, err := a.input(args[0], "schema")
	if err != nil {
		return err
	}
	if !json.Valid(document) {
		return usagef("the schema is not valid JSON")
	}
	server, err := a.client()
	if err != nil {
		return err
	}
	defer server.Close()
	document, err = server.SetSchema(c.Context(), document)
	if err != nil {
		return err
	}
	return a.printSchema(document)
}

func (a *app) printSchema(document json.RawMessage) error {
	if a.json {
		return printJSON(a.out, document)
	}
	var schema struct {
		Epoch  uint32
		Fields []struct {
			Number       int
			Name, Type   string
			Purposes     []string
			MaxRetention string `json:"max_retention"`
			Retired      bool
		}
	}
	if json.Unmarshal(document, &schema) != nil {
		return fmt.Errorf("read schema: the answer is not what the API promises: is this a Cloakroom server?")
	}
	rows := [][]string{{"number", "name", "type", "max retention", "purposes", ""}}
	for _, f := range schema.Fields {
		retired := ""
		if f.Retired {
			retired = "retired"
		}
		rows = append(rows, []string{fmt.Sprint(f.Number), f.Name, f.Type, f.MaxRetention, strings.Join(f.Purposes, ", "), retired})
	}
	fmt.Fprintf(a.out, "schema epoch %d\n", schema.Epoch)
	return table(a.out, rows)
}

func (a *app) version() *cobra.Command {
	c := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if a.json {
				return printJSON(a.out, map[string]string{"version": node.Version(), "go": runtime.Version()})
			}
			_, err := fmt.Fprintf(a.out, "cloakroom %s (%s)\n", node.Version(), runtime.Version())
			return err
		},
	}
	return a.jsonFlag(c)
}

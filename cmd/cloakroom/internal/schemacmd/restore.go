package schemacmd

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
)

func restoreCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return env.JSONFlag(&cobra.Command{
		Use:   "restore FIELD...",
		Short: "Undo the retiring of fields",
		Long: `Restore makes retired fields live again, with their values. Values that have
expired or were erased or replaced since then stay gone.

It works for seven days, unless another field has taken the name. The cluster must
have been at level 2 when the field was retired. With access.strict, a second person
must approve it.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return exit.Usagef("want the names of retired fields; `schema show` lists them")
			}
			return nil
		},
		RunE: dialer.APIRunE(func(ctx context.Context, server *client.Client, args []string) error {
			return runRestore(ctx, env, server, args)
		}),
	})
}

func runRestore(ctx context.Context, env *cli.Env, server *client.Client, names []string) error {
	schema, err := server.Schema(ctx)
	if err != nil {
		return err
	}
	next := client.Schema{Epoch: schema.Epoch, Fields: LiveFields(schema)}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		field, err := retiredField(schema, name)
		if err != nil {
			return err
		}
		field.Retired = false
		next.Fields = append(next.Fields, field)
	}
	document, err := json.Marshal(next)
	if err == nil {
		document, err = server.SetSchema(ctx, document)
	}
	if err != nil {
		return err
	}
	return printSchema(env, document)
}

// retiredField returns the newest field of that name, if it is retired.
func retiredField(schema client.Schema, name string) (client.SchemaField, error) {
	named := slices.DeleteFunc(slices.Clone(schema.Fields), func(f client.SchemaField) bool { return f.Name != name })
	live := slices.ContainsFunc(named, func(f client.SchemaField) bool { return !f.Retired })
	switch {
	case len(named) == 0:
		return client.SchemaField{}, fmt.Errorf("restore %q: the schema has no such field", name)
	case live && len(named) == 1:
		return client.SchemaField{}, fmt.Errorf("restore %s: the field is not retired", name)
	case live:
		return client.SchemaField{}, fmt.Errorf("restore %s: a live field has this name, so a retired one cannot be restored", name)
	}
	return named[len(named)-1], nil
}

// Package privacycmd has the commands for the rights of a data subject: erase, receipts, report,
// restrict, object, hold, flags, duplicates and sources. They call the API port.
package privacycmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/datacmd"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// Commands returns the commands for the rights of a data subject.
func Commands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return append(dialer.ActorFlag(
		eraseCommand(env, dialer), reportCommand(env, dialer), holdCommand(env, dialer), flagsCommand(env, dialer), duplicatesCommand(env, dialer),
		restrictCommand(env, dialer, "restrict", "Stop serving people for some or all purposes", func(p map[string]bool) client.FlagChange { return client.FlagChange{Restrictions: p} }),
		restrictCommand(env, dialer, "object", "Record that people object to some or all purposes", func(p map[string]bool) client.FlagChange { return client.FlagChange{Objections: p} }),
		cli.Group(&cobra.Command{Use: "sources", Short: "Replace, block and unblock the sources with which people log in"},
			replaceCommand(env, dialer),
			blockCommand(env, dialer, "block", "Stop a source that has no stored person from creating one", (*client.Client).BlockSource),
			blockCommand(env, dialer, "unblock", "Allow a blocked source to create a person again", (*client.Client).UnblockSource)),
	), receiptsCommand(env, dialer))
}

func restrictCommand(env *cli.Env, dialer *connect.Dialer, name, short string, change func(map[string]bool) client.FlagChange) *cobra.Command {
	var purposes []string
	var all, lift bool
	c := &cobra.Command{
		Use:   name + " (--purpose PURPOSE | --all) [ID…]",
		Short: short,
		Long: short + `. The values stay. Reads for these
purposes, and reads that name no purpose, report the person as missing under each of their
pseudonyms. The command returns when every node has applied the change.

Restrictions and objections have the same effect, and are lifted separately.
You need the action rights.`,
		RunE: func(c *cobra.Command, args []string) error {
			if all == (len(purposes) > 0) {
				return cli.Usagef("give either --purpose or --all")
			}
			if all {
				purposes = []string{client.AnyPurpose}
			}
			named := make(map[string]bool)
			for _, purpose := range purposes {
				named[purpose] = !lift
			}
			return setFlags(c.Context(), env, dialer, args, change(named))
		},
	}
	c.Flags().StringSliceVar(&purposes, "purpose", nil, "purpose from the schema; may be given several times")
	c.Flags().BoolVar(&all, "all", false, "every purpose, including future ones")
	c.Flags().BoolVar(&lift, "lift", false, "remove the restriction or objection instead of adding it")
	return env.JSONFlag(c)
}

func holdCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var lift bool
	c := &cobra.Command{
		Use:   "hold [ID…]",
		Short: "Put people under a legal hold",
		Long: `Hold keeps the values of people as they are. Erasures and writes are refused.
Values that expire are hidden from readers but not wiped, and the report shows them.
You need the action rights.`,
		RunE: func(c *cobra.Command, args []string) error {
			return setFlags(c.Context(), env, dialer, args, client.FlagChange{Hold: new(!lift)})
		},
	}
	c.Flags().BoolVar(&lift, "lift", false, "end the hold; expired values are then wiped")
	return env.JSONFlag(c)
}

func flagsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return env.JSONFlag(&cobra.Command{
		Use:   "flags [ID…]",
		Short: "Show the restrictions, objections and legal hold of people",
		RunE: func(c *cobra.Command, args []string) error {
			return printFlags(c.Context(), env, dialer, args, (*client.Client).Flags)
		},
	})
}

func setFlags(ctx context.Context, env *cli.Env, dialer *connect.Dialer, args []string, change client.FlagChange) error {
	return printFlags(ctx, env, dialer, args, func(server *client.Client, ctx context.Context, id cloakroom.Pseudonym) (client.Flags, error) {
		return server.SetFlags(ctx, id, change)
	})
}

// printFlags makes a call for each id and prints the flags that it returns. It goes on after a failure.
func printFlags(ctx context.Context, env *cli.Env, dialer *connect.Dialer, args []string, ask func(*client.Client, context.Context, cloakroom.Pseudonym) (client.Flags, error)) error {
	ids, err := datacmd.ReadIDs(env, args)
	if err != nil {
		return err
	}
	return dialer.WithAPI(func(server *client.Client) error {
		byID := map[string]client.Flags{}
		rows := [][]string{{"id", "flag", "purpose", "since"}}
		failed := forEachID(ctx, env, ids, "done", func(id cloakroom.Pseudonym) error {
			flags, err := ask(server, ctx, id)
			if err != nil {
				return err
			}
			byID[id.String()] = flags
			rows = append(rows, flagRows(id.String(), flags)...)
			return nil
		})
		if len(byID) == 0 {
			return failed
		}
		var printErr error
		if env.JSON {
			printErr = cli.PrintJSON(env.Out, byID)
		} else {
			printErr = cli.PrintTable(env.Out, rows)
		}
		return errors.Join(failed, printErr)
	})
}

func flagRows(id string, flags client.Flags) (rows [][]string) {
	list := func(kind string, since map[string]time.Time) {
		for _, purpose := range slices.Sorted(maps.Keys(since)) {
			rows = append(rows, []string{id, kind, purpose, minuteOf(since[purpose])})
		}
	}
	list("restriction", flags.Restrictions)
	list("objection", flags.Objections)
	if flags.Hold {
		rows = append(rows, []string{id, "hold", "-", minuteOf(flags.HoldSince)})
	}
	if !flags.EraseAt.IsZero() {
		rows = append(rows, []string{id, "erasure due " + minuteOf(flags.EraseAt), "-", "-"})
	}
	if rows == nil {
		return [][]string{{id, "none", "-", "-"}}
	}
	return rows
}

func minuteOf(t time.Time) string {
	if t.IsZero() {
		return "not recorded"
	}
	return t.UTC().Format("2006-01-02 15:04 UTC")
}

func blockCommand(env *cli.Env, dialer *connect.Dialer, name, short string, set func(*client.Client, context.Context, client.Source, string) error) *cobra.Command {
	var from datacmd.SourceFlags
	var purpose string
	c := &cobra.Command{
		Use:   name + " --issuer ISSUER --subject-file FILE",
		Short: short,
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			source, err := datacmd.ReadSource(env, &from, false)
			if err != nil {
				return err
			}
			if source == nil {
				return cli.Usagef("name the source with --issuer and --subject-file")
			}
			if err := dialer.WithAPI(func(server *client.Client) error { return set(server, c.Context(), *source, purpose) }); err != nil {
				return err
			}
			_, err = fmt.Fprintf(env.Out, "The source is %sed.\n", name)
			return err
		},
	}
	from.Add(c)
	c.Flags().StringVar(&purpose, "purpose", "", "purpose, if your grant needs one")
	return c
}

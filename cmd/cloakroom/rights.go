package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
)

// rightsCommands returns the commands for a data subject's rights, apart from erase.
func (a *app) rightsCommands() []*cobra.Command {
	return []*cobra.Command{
		a.personReport(), a.hold(), a.showFlags(), a.receipts(),
		a.restrict("restrict", "Stop serving people for some or all purposes", func(p map[string]bool) client.FlagChange { return client.FlagChange{Restrictions: p} }),
		a.restrict("object", "Record that people object to some or all purposes", func(p map[string]bool) client.FlagChange { return client.FlagChange{Objections: p} }),
		group(&cobra.Command{Use: "sources", Short: "Block and unblock the sources of erased people"},
			a.setBlock("block", "Refuse upserts for a source whose person is gone", (*client.Client).BlockSource),
			a.setBlock("unblock", "Let a blocked source get a new person", (*client.Client).UnblockSource)),
	}
}

func (a *app) restrict(name, short string, change func(map[string]bool) client.FlagChange) *cobra.Command {
	var purposes []string
	var all, lift bool
	c := &cobra.Command{
		Use:   name + " (--purpose PURPOSE | --all) [ID…]",
		Short: short,
		Long: short + `. The values stay. Reads for these
purposes, and reads that name no purpose, find the person missing under every
pseudonym. The command ends when that holds on every node.

Restrictions and objections have the same effect, and are lifted separately.
You need the action rights.`,
		RunE: func(c *cobra.Command, args []string) error {
			if all == (len(purposes) > 0) {
				return usagef("give either --purpose or --all")
			}
			if all {
				purposes = []string{client.AnyPurpose}
			}
			named := make(map[string]bool)
			for _, purpose := range purposes {
				named[purpose] = !lift
			}
			return a.setFlags(c.Context(), args, change(named))
		},
	}
	c.Flags().StringSliceVar(&purposes, "purpose", nil, "purpose from the schema; may be given several times")
	c.Flags().BoolVar(&all, "all", false, "every purpose, including future ones")
	c.Flags().BoolVar(&lift, "lift", false, "take back what the same command placed")
	return a.jsonFlag(c)
}

func (a *app) hold() *cobra.Command {
	var lift bool
	c := &cobra.Command{
		Use:   "hold [ID…]",
		Short: "Put people under a legal hold",
		Long: `Hold keeps the values of people as they are. Erasures and writes are refused.
Values that expire are hidden from readers but not wiped, and the report shows them.
You need the action rights.`,
		RunE: func(c *cobra.Command, args []string) error {
			return a.setFlags(c.Context(), args, client.FlagChange{Hold: new(!lift)})
		},
	}
	c.Flags().BoolVar(&lift, "lift", false, "end the hold; expired values are then wiped")
	return a.jsonFlag(c)
}

func (a *app) showFlags() *cobra.Command {
	return a.jsonFlag(&cobra.Command{
		Use:   "flags [ID…]",
		Short: "Show the restrictions, objections and legal hold of people",
		RunE: func(c *cobra.Command, args []string) error {
			return a.printFlags(c.Context(), args, (*client.Client).Flags)
		},
	})
}

func (a *app) setFlags(ctx context.Context, args []string, change client.FlagChange) error {
	return a.printFlags(ctx, args, func(server *client.Client, ctx context.Context, id cloakroom.Pseudonym) (client.Flags, error) {
		return server.SetFlags(ctx, id, change)
	})
}

// printFlags makes a call for each id and prints the flags that it returns. It goes on after a failure.
func (a *app) printFlags(ctx context.Context, args []string, ask func(*client.Client, context.Context, cloakroom.Pseudonym) (client.Flags, error)) error {
	ids, err := a.ids(args)
	if err != nil {
		return err
	}
	return a.withClient(func(server *client.Client) error {
		byID, rows := map[string]client.Flags{}, [][]string{{"id", "flag", "purpose", "since"}}
		failed := a.forEachID(ctx, ids, "done", func(id cloakroom.Pseudonym) error {
			flags, err := ask(server, ctx, id)
			if err == nil {
				byID[id.String()], rows = flags, append(rows, flagRows(id.String(), flags)...)
			}
			return err
		})
		switch {
		case len(byID) == 0:
			return failed
		case a.json:
			return cmp.Or(failed, printJSON(a.out, byID))
		}
		return cmp.Or(failed, table(a.out, rows))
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

func (a *app) setBlock(name, short string, set func(*client.Client, context.Context, client.Source, string) error) *cobra.Command {
	var from sourceFlags
	var purpose string
	c := &cobra.Command{
		Use:   name + " --issuer ISSUER --subject-file FILE",
		Short: short,
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			source, err := a.readSource(&from, false)
			if source == nil {
				return cmp.Or(err, usagef("name the source with --issuer and --subject-file"))
			}
			if err := a.withClient(func(server *client.Client) error { return set(server, c.Context(), *source, purpose) }); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.out, "The source is %sed.\n", name)
			return err
		},
	}
	from.add(c)
	c.Flags().StringVar(&purpose, "purpose", "", "purpose, if your grant needs one")
	return c
}

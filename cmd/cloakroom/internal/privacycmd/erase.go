package privacycmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/datacmd"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// eraseFlags are the flags of `erase`.
type eraseFlags struct {
	client.Erasure
	yes, schedule, cancel, status, pending bool
}

func eraseCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var f eraseFlags
	c := &cobra.Command{
		Use:   "erase [ID…]",
		Short: "Erase subjects permanently and print the receipts",
		Long: `Erase removes every value of the subjects permanently and prints one JSON receipt
per line. Give the ids as arguments or one per line on standard input. At a
terminal it asks for confirmation, unless you pass --yes.

With --field it erases only those fields, and needs the action update. With
--block-source, later upserts for the person's sources are refused, so a nightly sync
cannot bring the person back. A person under a legal hold cannot be erased.

With --schedule it hides the people at once, and the cluster erases them after your
grant's erase delay. Until then, --cancel brings them back and lifts the blocks of
--block-source. --status shows the date, and later both receipts. --pending lists
everybody who awaits erasure. These four flags print one line of JSON for each person,
which --cancel and --status also read. To undo a script's erasures, use 'backup revert',
which keeps those that customers have asked for.

--pending needs the action rights. So does --cancel, unless only your own principal has
asked for the erasure, and the person has lost no unique value to somebody else. If they
have, --cancel warns, because the customer may have signed up again.`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(c.Flags().Changed("field"), args); err != nil {
				return err
			}
			return f.run(c.Context(), env, dialer, args)
		},
	}
	c.Flags().BoolVar(&f.yes, "yes", false, "do not ask")
	c.Flags().StringSliceVar(&f.Fields, "field", nil, "erase only this field; may be given several times")
	c.Flags().BoolVar(&f.BlockSource, "block-source", false, "refuse later upserts for the person's sources")
	c.Flags().StringVar(&f.Purpose, "purpose", "", "purpose, if your grant needs one")
	c.Flags().BoolVar(&f.schedule, "schedule", false, "hide the people now, and erase them after your grant's erase delay")
	c.Flags().BoolVar(&f.cancel, "cancel", false, "cancel their scheduled erasures")
	c.Flags().BoolVar(&f.status, "status", false, "show when they will be erased, or their receipts")
	c.Flags().BoolVar(&f.pending, "pending", false, "list everybody who awaits erasure")
	return c
}

func (f *eraseFlags) check(hasField bool, args []string) error {
	modes := []bool{f.schedule, f.cancel, f.status, f.pending, f.BlockSource && !f.schedule || hasField}
	switch {
	case len(slices.DeleteFunc(modes, func(on bool) bool { return !on })) > 1:
		return cli.Usagef("give only one of --schedule, --cancel, --status, --pending, --field and --block-source, or --schedule with --block-source")
	case hasField && (len(f.Fields) == 0 || f.BlockSource):
		return cli.Usagef("--field needs the name of a field, and does not go with --block-source")
	case f.pending && len(args) > 0:
		return cli.Usagef("--pending takes no ids: use --status for those")
	}
	return nil
}

func (f *eraseFlags) run(ctx context.Context, env *cli.Env, dialer *connect.Dialer, args []string) error {
	if f.pending {
		return dialer.WithAPI(func(server *client.Client) error { return printPending(ctx, env, server) })
	}
	question := "Erase %d subject(s) for good?"
	switch {
	case f.cancel, f.status:
		question = ""
	case f.schedule:
		question = "Hide %d subject(s) now, and erase them after the delay?"
	case len(f.Fields) > 0:
		question = "Erase these fields of %d subject(s) for good?"
	}
	ids, err := datacmd.ReadIDsFrom(env, args, func(list string) (string, error) {
		if !f.cancel && !f.status {
			return list, nil
		}
		return idsOfErasures(list)
	})
	if err != nil {
		return err
	}
	if !f.yes && question != "" && env.Interactive() && !env.Confirm(fmt.Sprintf(question, len(ids))) {
		return errors.New("nothing was erased")
	}
	return dialer.WithAPI(func(server *client.Client) error {
		withPurpose := func(done string, call func(context.Context, cloakroom.Pseudonym, string) (client.ErasureStatus, error)) error {
			return printErasures(ctx, env, ids, done, func(ctx context.Context, id cloakroom.Pseudonym) (client.ErasureStatus, error) {
				return call(ctx, id, f.Purpose)
			})
		}
		switch {
		case f.schedule && f.BlockSource:
			return withPurpose("scheduled", server.ScheduleErasureAndBlock)
		case f.schedule:
			return withPurpose("scheduled", server.ScheduleErasure)
		case f.cancel:
			return cancel(ctx, env, server, ids)
		case f.status:
			return withPurpose("shown", statusWithFiles(env, server))
		}
		return runErase(ctx, env, server, ids, f.Erasure)
	})
}

// runErase erases the subjects one by one, and continues after a failure.
func runErase(ctx context.Context, env *cli.Env, server *client.Client, ids []cloakroom.Pseudonym, what client.Erasure) error {
	cli.SurviveBrokenPipes()
	return forEachID(ctx, env, ids, "erased", func(id cloakroom.Pseudonym) error {
		receipt, err := server.EraseWith(ctx, id, what)
		if err != nil {
			return err
		}
		warnOfRemains(env, id, receipt)
		if _, err := fmt.Fprintf(env.Out, "%s\n", bytes.TrimSpace(receipt)); err != nil {
			return outputError{fmt.Errorf("the erasure is done, but its receipt is not written; erase again to get one: %w", err)}
		}
		return nil
	})
}

// warnOfRemains warns if a receipt says that values may remain.
func warnOfRemains(env *cli.Env, id cloakroom.Pseudonym, receipt []byte) {
	var signed struct{ Receipt client.Receipt }
	if json.Unmarshal(receipt, &signed) != nil {
		return
	}
	if signed.Receipt.Unknown {
		fmt.Fprintf(env.Err, "warning: found nobody under %s, which a restore or a loss may have dropped. The id is now marked as erased, "+
			"but the person may remain under other pseudonyms: erase those too, or find the person with `cloakroom search`\n", id)
	}
	if retired := signed.Receipt.RetiredNotErased; len(retired) > 0 {
		fmt.Fprintf(env.Err, "warning: %s may still have a value in a retired field that your grant does not cover (%s): "+
			"erase again with a grant for all fields\n", id, cli.Printable(strings.Join(retired, ", ")))
	}
}

// outputError means that a change was made, but its result could not be printed.
type outputError struct{ error }

func (e outputError) Unwrap() error { return e.error }

// forEachID calls call for each id, and continues after a failure. With several ids, it prints
// each id that did not succeed, and the counts. It returns the first failure, even if a later outcome is
// unknown, because every call is safe to repeat. done is the word for a success, such as "erased".
func forEachID(ctx context.Context, env *cli.Env, ids []cloakroom.Pseudonym, done string, call func(cloakroom.Pseudonym) error) error {
	var first, stop error
	var succeeded, failed, unknown, untried int
	for i, id := range ids {
		if stop == nil {
			stop = ctx.Err()
		}
		if stop != nil {
			if first == nil {
				first = stop
			}
			untried++
			fmt.Fprintf(env.Err, "not tried: %s\n", id)
			continue
		}
		err := call(id)
		state := done
		switch {
		case err == nil:
			succeeded++
			continue
		case errors.As(err, new(outputError)):
			stop = err
			succeeded++
		case connect.MayBeDone(err):
			state = "outcome unknown"
			unknown++
		default:
			state = "not " + done
			failed++
		}
		if first == nil {
			first = fmt.Errorf("id number %d: %w", i+1, err)
		}
		if len(ids) > 1 {
			fmt.Fprintf(env.Err, "%s: %s (%s)\n", state, id, cli.Printable(cli.ErrorText(err)))
		}
	}
	if len(ids) > 1 {
		fmt.Fprintf(env.Err, "%d %s, %d failed%s%s.\n",
			succeeded, done, failed, ifAny(unknown, "with an unknown outcome"), ifAny(untried, "not tried"))
	}
	partlyDone := succeeded > 0 || unknown > 0
	if first != nil && partlyDone && len(ids) > 1 {
		return &cli.PartialError{Err: first}
	}
	return first
}

func ifAny(count int, what string) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf(", %d %s", count, what)
}

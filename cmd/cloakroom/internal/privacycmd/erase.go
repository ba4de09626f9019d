package privacycmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/datacmd"
	"cloakroom/internal/cli"
	"cloakroom/internal/connect"
)

func eraseCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var yes, schedule, cancel, status bool
	var what client.Erasure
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
grant's erase delay. Until then, --cancel brings them back, which needs the action
rights. --status shows the date, and later the receipt. These three flags print one line
of JSON for each person.`,
		RunE: func(c *cobra.Command, args []string) error {
			modes := []bool{schedule, cancel, status, what.BlockSource || c.Flags().Changed("field")}
			if given := slices.DeleteFunc(modes, func(on bool) bool { return !on }); len(given) > 1 {
				return cli.Usagef("give only one of --schedule, --cancel, --status, --field and --block-source")
			}
			question := "Erase %d subject(s) for good?"
			if c.Flags().Changed("field") {
				if len(what.Fields) == 0 || what.BlockSource {
					return cli.Usagef("--field needs the name of a field, and does not go with --block-source")
				}
				question = "Erase these fields of %d subject(s) for good?"
			}
			ids, err := datacmd.ReadIDs(env, args)
			if err != nil {
				return err
			}
			if schedule {
				question = "Hide %d subject(s) now, and erase them after the delay?"
			}
			if !yes && !cancel && !status && env.Interactive() && !env.Confirm(fmt.Sprintf(question, len(ids))) {
				return errors.New("nothing was erased")
			}
			return dialer.WithAPI(func(server *client.Client) error {
				switch ctx := c.Context(); {
				case schedule:
					return printErasures(ctx, env, ids, "scheduled", func(id cloakroom.Pseudonym) (client.ErasureStatus, error) {
						return server.ScheduleErasure(ctx, id, what.Purpose)
					})
				case cancel:
					return printErasures(ctx, env, ids, "kept", func(id cloakroom.Pseudonym) (client.ErasureStatus, error) { return server.CancelErasure(ctx, id) })
				case status:
					return printErasures(ctx, env, ids, "shown", func(id cloakroom.Pseudonym) (client.ErasureStatus, error) {
						return server.ErasureStatus(ctx, id, what.Purpose)
					})
				}
				return runErase(c.Context(), env, server, ids, what)
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	c.Flags().StringSliceVar(&what.Fields, "field", nil, "erase only this field; may be given several times")
	c.Flags().BoolVar(&what.BlockSource, "block-source", false, "refuse later upserts for the person's sources")
	c.Flags().StringVar(&what.Purpose, "purpose", "", "purpose, if your grant needs one")
	c.Flags().BoolVar(&schedule, "schedule", false, "hide the people now, and erase them after your grant's erase delay")
	c.Flags().BoolVar(&cancel, "cancel", false, "cancel their scheduled erasures")
	c.Flags().BoolVar(&status, "status", false, "show when they will be erased, or their receipts")
	return c
}

// printErasures makes one call about the scheduled erasure of each person, and prints the answers.
func printErasures(ctx context.Context, env *cli.Env, ids []cloakroom.Pseudonym, done string, call func(cloakroom.Pseudonym) (client.ErasureStatus, error)) error {
	cli.SurviveBrokenPipes()
	return forEachID(ctx, env, ids, done, func(id cloakroom.Pseudonym) error {
		status, err := call(id)
		if err != nil {
			return err
		}
		if status.ValueTaken {
			fmt.Fprintf(env.Err, "warning: %s lacks a unique value, which somebody else has taken over meanwhile\n", id)
		}
		if status.SourcesTaken {
			fmt.Fprintf(env.Err, "warning: %s has no login any more, because it has gone to a new person meanwhile; 'cloakroom sources replace' gives it back\n", id)
		}
		if err := json.NewEncoder(env.Out).Encode(status); err != nil {
			return outputError{err}
		}
		return nil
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
		if signed := (struct{ Receipt client.Receipt }{}); json.Unmarshal(receipt, &signed) == nil && signed.Receipt.Unknown {
			fmt.Fprintf(env.Err, "warning: found nobody under %s, which a restore or a loss may have dropped. The id is now marked as erased, "+
				"but the person may remain under other pseudonyms: erase those too, or find the person with `cloakroom search`\n", id)
		}
		if _, err := fmt.Fprintf(env.Out, "%s\n", bytes.TrimSpace(receipt)); err != nil {
			return outputError{fmt.Errorf("the erasure is done, but its receipt is not written; erase again to get one: %w", err)}
		}
		return nil
	})
}

// outputError means that a change was made, but its result could not be printed.
type outputError struct{ error }

func (e outputError) Unwrap() error { return e.error }

// forEachID calls call for each id, and continues after a failure. With several ids, it prints
// each id that did not succeed, and the counts. It returns the first failure. done is the word
// for a success, such as "erased".
func forEachID(ctx context.Context, env *cli.Env, ids []cloakroom.Pseudonym, done string, call func(cloakroom.Pseudonym) error) error {
	var first, stop error
	var succeeded, failed, unknown, untried int
	for i, id := range ids {
		if stop = cmp.Or(stop, ctx.Err()); stop != nil {
			first, untried = cmp.Or(first, stop), untried+1
			fmt.Fprintf(env.Err, "not tried: %s\n", id)
			continue
		}
		err, state := call(id), done
		switch {
		case err == nil:
			succeeded++
			continue
		case errors.As(err, new(outputError)):
			stop, succeeded = err, succeeded+1
		case connect.MayBeDone(err):
			state, unknown = "outcome unknown", unknown+1
		default:
			state, failed = "not "+done, failed+1
		}
		if first = cmp.Or(first, fmt.Errorf("id number %d: %w", i+1, err)); len(ids) > 1 {
			fmt.Fprintf(env.Err, "%s: %s (%s)\n", state, id, cli.Printable(cli.ErrorText(err)))
		}
	}
	if len(ids) > 1 {
		fmt.Fprintf(env.Err, "%d %s, %d failed%s%s.\n", succeeded, done, failed, ifAny(unknown, "with an unknown outcome"), ifAny(untried, "not tried"))
	}
	if first != nil && succeeded+unknown > 0 && len(ids) > 1 {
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

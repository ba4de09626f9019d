package privacycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/cmd/cloakroom/internal/output"
)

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
			fmt.Fprintf(env.Err, "%s: %s (%s)\n", state, id, output.Printable(output.ErrorText(err)))
		}
	}
	if len(ids) > 1 {
		fmt.Fprintf(env.Err, "%d %s, %d failed%s%s.\n", succeeded, done, failed, ifAny(unknown, "with an unknown outcome"), ifAny(untried, "not tried"))
	}
	if first != nil && succeeded+unknown > 0 && len(ids) > 1 {
		return &exit.PartialError{Err: first}
	}
	return first
}

func ifAny(count int, what string) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf(", %d %s", count, what)
}

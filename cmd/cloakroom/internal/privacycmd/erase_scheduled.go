package privacycmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/ui/cli"
)

// otherAccountAdvice follows the warning about a person who has lost a unique value or a login.
const otherAccountAdvice = "The customer may have signed up again: unless they want this account back, run `cloakroom erase --schedule` for it"

// printErasures makes one call about the scheduled erasure of each person, and prints the answers.
func printErasures(ctx context.Context, env *cli.Env, ids []cloakroom.Pseudonym, done string, call func(context.Context, cloakroom.Pseudonym) (client.ErasureStatus, error)) error {
	cli.SurviveBrokenPipes()
	return forEachID(ctx, env, ids, done, func(id cloakroom.Pseudonym) error {
		status, err := call(ctx, id)
		if err != nil {
			return err
		}
		if status.Unknown {
			fmt.Fprintf(env.Err, "warning: found nobody under %s, so check the id. "+
				"The cluster may have lost the person, and no sign-in can store them again\n", id)
		}
		if status.ValueTaken {
			fmt.Fprintf(env.Err, "warning: %s lacks a unique value, which somebody else has taken. %s\n", id, otherAccountAdvice)
		}
		if status.SourcesTaken {
			fmt.Fprintf(env.Err, "warning: %s has no login, because it has gone to somebody else. %s\n", id, otherAccountAdvice)
		}
		if status.BlockedSources != nil && *status.BlockedSources == 0 {
			fmt.Fprintf(env.Err, "warning: %s has no login, so none was blocked\n", id)
		}
		if err := json.NewEncoder(env.Out).Encode(status); err != nil {
			return outputError{err}
		}
		return nil
	})
}

// cancel cancels the erasures. A search by address leads to a customer's newest account, so it warns if that has none.
func cancel(ctx context.Context, env *cli.Env, server *client.Client, ids []cloakroom.Pseudonym) error {
	return printErasures(ctx, env, ids, "kept", func(ctx context.Context, id cloakroom.Pseudonym) (client.ErasureStatus, error) {
		status, err := server.CancelErasure(ctx, id)
		if err == nil && status.State == "none" && !status.SourcesTaken && !status.ValueTaken {
			fmt.Fprintf(env.Err, "warning: %s awaits no erasure, so nothing was cancelled. "+
				"If the customer has signed up again since asking for it, this is their new account: find the old one in your application\n", id)
		}
		return status, err
	})
}

// statusWithFiles returns a call that adds the receipt about files to the status of an erased person, or says why it cannot.
func statusWithFiles(env *cli.Env, server *client.Client) func(context.Context, cloakroom.Pseudonym, string) (client.ErasureStatus, error) {
	denied := false
	return func(ctx context.Context, id cloakroom.Pseudonym, purpose string) (client.ErasureStatus, error) {
		status, err := server.ErasureStatus(ctx, id, purpose)
		if err != nil || status.State != "erased" || denied {
			return status, err
		}
		status.FilesReceipt, _, err = server.FilesReceipt(ctx, id)
		switch denied = errors.Is(err, cloakroom.ErrDenied); {
		case denied:
			fmt.Fprintln(env.Err, "Note: the receipt about files needs the action schedule-erase or erase.")
		case err != nil:
			fmt.Fprintf(env.Err, "warning: no receipt about files for %s: %s\n", id, cli.Printable(cli.ErrorText(err)))
		case status.FilesReceipt == nil:
			fmt.Fprintf(env.Err, "Note: the nodes' files may still contain %s. Ask again in a day for the receipt about files.\n", id)
		}
		return status, nil
	}
}

// idsOfErasures returns the ids in the JSON that this command prints, and any other list as it is.
func idsOfErasures(list string) (string, error) {
	if !strings.Contains(list, `"state"`) {
		return list, nil
	}
	var ids strings.Builder
	for n, objects := 1, json.NewDecoder(strings.NewReader(list)); ; n++ {
		var status client.ErasureStatus
		switch err := objects.Decode(&status); {
		case err == io.EOF:
			return ids.String(), nil
		case err != nil, status.ID == cloakroom.Pseudonym{}: // the decoder's error may quote the input
			return "", fmt.Errorf("object %d of the JSON is cut short, or is not as `erase --pending` prints it", n)
		default:
			fmt.Fprintln(&ids, status.ID)
		}
	}
}

func printPending(ctx context.Context, env *cli.Env, server *client.Client) error {
	list, err := server.PendingErasures(ctx)
	slices.SortStableFunc(list, func(a, b client.ErasureStatus) int { return a.ScheduledAt.Compare(b.ScheduledAt) })
	for i := 0; i < len(list) && err == nil; i++ {
		err = json.NewEncoder(env.Out).Encode(list[i])
	}
	if err == nil && len(list) == 0 {
		fmt.Fprintln(env.Err, "Nobody awaits erasure.")
	}
	return err
}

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
			fmt.Fprintf(env.Err, "warning: %s lacks a unique value, which somebody else has taken over meanwhile\n", id)
		}
		for _, first := range status.FormerHolders {
			fmt.Fprintf(env.Err, "Note: %s has taken over a unique value from %s, which may be another account of the same customer.\n", id, first)
		}
		if status.SecondErased && (len(status.ValueHolders) > 0 || !status.SourcesTaken) {
			fmt.Fprintf(env.Err, "warning: a second person has taken a unique value or a login from %s, and is erased or awaits erasure. "+
				"Whoever took a value may have been another customer. If this customer has asked to be erased, schedule this erasure again\n", id)
		} else if status.SecondErased {
			fmt.Fprintf(env.Err, "warning: %s has logged in again, and that second person is erased or awaits erasure. If the customer has asked for that, schedule this erasure again\n", id)
		} else if status.SourcesTaken {
			fmt.Fprintf(env.Err, "warning: %s has no login any more, because it has gone to a new person meanwhile; add --take-back to give it back\n", id)
		}
		if status.BlockedSources != nil && *status.BlockedSources == 0 {
			fmt.Fprintf(env.Err, "warning: %s has no login, so none was blocked. If they have logged in since their erasure was scheduled, block that new person\n", id)
		}
		if len(status.ErasedFields) > 0 {
			fmt.Fprintf(env.Err, "warning: %s does not get these fields back, because one of the two accounts has a later receipt for them: %s. "+
				"Ask the customer for values that they have entered since\n", id, cli.Printable(strings.Join(status.ErasedFields, ", ")))
		}
		if len(status.TakenFrom) > 0 {
			fmt.Fprintf(env.Err, "Note: %s gets only the unique values of the second person. What else the customer has entered there is not copied.\n", id)
		}
		if status.Replaced {
			fmt.Fprintf(env.Err, "warning: %s has given their login back with --take-back, so this erasure does not remove the customer\n", id)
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
			advice := ". If the customer has logged in since asking for it, this is their second account: find the first in your application"
			if len(status.FormerHolders) > 0 {
				advice = ""
			}
			fmt.Fprintf(env.Err, "warning: %s awaits no erasure, so nothing was cancelled%s\n", id, advice)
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

// idsOfErasures returns the ids in the JSON that this command prints, and any other list as it is. For a cancellation it leaves out
// the second people who have given their login back, so that cancelling every pending erasure does not bring those back.
func idsOfErasures(notes io.Writer, list string, cancel bool) (string, error) {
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
		case cancel && status.Replaced:
			fmt.Fprintf(notes, "Note: %s stays scheduled, because --take-back has moved their login. To cancel that too, give only the pseudonym.\n", status.ID)
		default:
			fmt.Fprintln(&ids, status.ID)
		}
	}
}

// takeBack cancels the erasures, and takes the lost logins back. If nobody has lost one, it changes nothing.
func takeBack(ctx context.Context, env *cli.Env, server *client.Client, ids []cloakroom.Pseudonym) error {
	var status client.ErasureStatus
	var err, nothingLost error
	first := slices.IndexFunc(ids, func(id cloakroom.Pseudonym) bool {
		if status, err = server.TakeBack(ctx, id); errors.Is(err, cloakroom.ErrNotFound) {
			nothingLost = cli.WithHint(err, "Check the ids. To cancel the erasures of people who have lost no login, leave out --take-back.")
			return false
		}
		return !errors.Is(err, cloakroom.ErrErased) // an erased person has no login to get back
	})
	if first < 0 {
		if nothingLost != nil {
			return nothingLost
		}
		return err // everybody is erased
	}
	return printErasures(ctx, env, ids, "kept", func(ctx context.Context, id cloakroom.Pseudonym) (client.ErasureStatus, error) {
		if id == ids[first] {
			return status, err
		}
		status, err := server.TakeBack(ctx, id)
		if errors.Is(err, cloakroom.ErrNotFound) {
			return server.CancelErasure(ctx, id)
		}
		return status, err
	})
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

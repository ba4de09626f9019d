package datacmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func eventsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var w client.Watch
	var once bool
	c := &cobra.Command{
		Use:   "events",
		Short: "Watch which subjects change or are erased",
		Long: `Events prints a line within a second for each subject that is erased or changed,
until Ctrl-C. It prints no values and no new subjects. The line "reset" means that
changes may have been missed: drop all values that you have cached.

Your grant needs the action "events", and you see only its domains. If the
connection breaks, the command reconnects and continues where it was.

With --once it prints the changes since --cursor, prints the next cursor, and
exits. A cursor works on every node.`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return runEvents(c.Context(), env, dialer, w, once) },
	}
	c.Flags().StringVar(&w.Cursor, "cursor", "", "continue after this cursor; without it, start now")
	c.Flags().BoolVar(&once, "once", false, "exit after printing all changes acknowledged so far")
	return env.JSONFlag(c)
}

// errCaughtUp ends the stream once --once has printed all changes acknowledged so far.
var errCaughtUp = errors.New("enough")

var errNoEvents = errors.New("the server sent no event within --timeout")

func runEvents(ctx context.Context, env *cli.Env, dialer *connect.Dialer, w client.Watch, once bool) error {
	server, err := dialer.API()
	if err != nil {
		return err
	}
	defer server.Close()
	print := printEvent
	if env.JSON {
		print = printEventJSON
	}
	cursor := w.Cursor
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	silence := time.AfterFunc(cmp.Or(dialer.Timeout, time.Minute), func() {
		if once { // without --once, the stream reconnects for ever
			giveUp(errNoEvents)
		}
	})
	defer silence.Stop()
	err = server.Events(ctx, w, func(e client.Event) error {
		cursor = e.Cursor
		silence.Stop()
		defer silence.Reset(cmp.Or(dialer.Timeout, time.Minute))
		if err := print(env.Out, &e); err != nil {
			return err
		}
		if once && !e.Known.IsZero() {
			return errCaughtUp
		}
		return nil
	})
	if errors.Is(err, errCaughtUp) {
		return printCursor(env, cursor)
	}
	if ctx.Err() != nil && once {
		return fmt.Errorf("the list of changes is incomplete, so keep the old cursor: %w", context.Cause(ctx))
	}
	if ctx.Err() != nil { // Ctrl-C is the normal way to stop
		return nil
	}
	return err
}

func printEvent(out io.Writer, e *client.Event) error {
	var text []byte
	if e.Reset {
		text = append(text, "reset\n"...)
	}
	for _, id := range e.Erased {
		text = fmt.Appendln(text, "erased ", id)
	}
	for _, id := range e.Changed {
		text = fmt.Appendln(text, "changed", id)
	}
	_, err := out.Write(text)
	return err
}

// printEventJSON prints an event on one line. It skips events that report no change.
func printEventJSON(out io.Writer, e *client.Event) error {
	if !e.Reset && len(e.Erased) == 0 && len(e.Changed) == 0 {
		return nil
	}
	line := struct {
		Reset   bool     `json:"reset"`
		Erased  []string `json:"erased"`
		Changed []string `json:"changed"`
		Known   string   `json:"known,omitempty"` // all changes acknowledged before this time are reported
		Cursor  string   `json:"cursor"`
	}{e.Reset, IDStrings(e.Erased), IDStrings(e.Changed), "", e.Cursor}
	if !e.Known.IsZero() {
		line.Known = e.Known.UTC().Format(time.RFC3339Nano)
	}
	return json.NewEncoder(out).Encode(line)
}

func printCursor(env *cli.Env, cursor string) error {
	if env.JSON {
		return json.NewEncoder(env.Out).Encode(map[string]string{"cursor": cursor})
	}
	_, err := fmt.Fprintln(env.Out, "cursor ", cursor)
	return err
}

package main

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
)

func (a *app) events() *cobra.Command {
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
		RunE: func(c *cobra.Command, _ []string) error { return a.runEvents(c, w, once) },
	}
	c.Flags().StringVar(&w.Cursor, "cursor", "", "continue after this cursor; without it, start now")
	c.Flags().BoolVar(&once, "once", false, "exit after printing all changes acknowledged so far")
	return a.jsonFlag(c)
}

// errCaughtUp ends the stream once --once has printed all changes acknowledged so far.
var errCaughtUp = errors.New("enough")

var errNoEvents = errors.New("the server sent no event within --timeout")

func (a *app) runEvents(c *cobra.Command, w client.Watch, once bool) error {
	server, err := a.client()
	if err != nil {
		return err
	}
	defer server.Close()
	print := printEvent
	if a.json {
		print = printEventJSON
	}
	cursor := w.Cursor
	ctx, giveUp := context.WithCancelCause(c.Context())
	defer giveUp(nil)
	silence := time.AfterFunc(cmp.Or(a.timeout, time.Minute), func() {
		if once { // without --once, the stream reconnects for ever
			giveUp(errNoEvents)
		}
	})
	defer silence.Stop()
	err = server.Events(ctx, w, func(e client.Event) error {
		cursor = e.Cursor
		silence.Stop()
		defer silence.Reset(cmp.Or(a.timeout, time.Minute))
		if err := print(a.out, &e); err != nil {
			return err
		}
		if once && !e.Known.IsZero() {
			return errCaughtUp
		}
		return nil
	})
	if errors.Is(err, errCaughtUp) {
		return a.printCursor(cursor)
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
	if !e.Reset && len(e.Erased)+len(e.Changed) == 0 {
		return nil
	}
	line := struct {
		Reset   bool     `json:"reset"`
		Erased  []string `json:"erased"`
		Changed []string `json:"changed"`
		Known   string   `json:"known,omitempty"` // all changes acknowledged before this time are reported
		Cursor  string   `json:"cursor"`
	}{e.Reset, texts(e.Erased), texts(e.Changed), "", e.Cursor}
	if !e.Known.IsZero() {
		line.Known = e.Known.UTC().Format(time.RFC3339Nano)
	}
	return json.NewEncoder(out).Encode(line)
}

func (a *app) printCursor(cursor string) error {
	if a.json {
		return json.NewEncoder(a.out).Encode(map[string]string{"cursor": cursor})
	}
	_, err := fmt.Fprintln(a.out, "cursor ", cursor)
	return err
}

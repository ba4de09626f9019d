package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/internal/dates"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wait"
)

const (
	defaultWait = 5 * time.Minute
	// Pause is the time between two attempts.
	Pause = 500 * time.Millisecond
	// showAfter is how many answers in a row must contain a line before it is printed. A normal
	// start passes through a dozen short states, and their advice would only be noise.
	showAfter = 6
)

// WaitFlag is the value of --wait. Its time limit can be given in three ways: --wait=2m, --wait 2m and
// --wait --timeout 2m.
type WaitFlag struct {
	Limit time.Duration // 0: ask once
	bare  bool          // no time was given, so progress starts Limit again
	timer *time.Timer   // ends Repeat
}

// String implements pflag.Value.
func (w *WaitFlag) String() string { return fmt.Sprint(w.Limit > 0) }

// Type implements pflag.Value.
func (w *WaitFlag) Type() string { return "bool" }

// IsBoolFlag lets the flag stand without a value.
func (w *WaitFlag) IsBoolFlag() bool { return true }

// Set implements pflag.Value.
func (w *WaitFlag) Set(text string) error {
	limit, err := dates.ParseDuration(text)
	switch {
	case text == "true":
		limit = defaultWait
	case text != "false" && (err != nil || limit < 0):
		return errors.New("want a time such as 90s or 2m")
	}
	*w = WaitFlag{Limit: limit, bare: text == "true"}
	return nil
}

// AddWaitFlag adds --wait to c, and sets c.RunE to call run. want is the error message if the number
// of arguments is not n.
func AddWaitFlag(dialer *Dialer, c *cobra.Command, n int, want string, run func(ctx context.Context, w *WaitFlag, args []string) error) *cobra.Command {
	w := &WaitFlag{}
	c.Flags().VarPF(w, "wait", "", "repeat the check until it passes, for up to 5 minutes without progress or for the given time, as in --wait=2m").NoOptDefVal = "true"
	c.RunE = func(c *cobra.Command, args []string) error {
		for i := len(args) - 1; i >= 0 && len(args) > n && w.bare; i-- {
			if w.Set(args[i]) == nil {
				args = slices.Delete(args, i, i+1)
			}
		}
		switch {
		case len(args) > n && w.bare:
			return cli.Usagef("--wait: want a time such as 90s or 2m")
		case len(args) != n:
			return cli.UsageError(errors.New(want))
		case w.bare && c.Flags().Changed("timeout"):
			w.Limit, dialer.Timeout = dialer.Timeout, min(dialer.Timeout, 30*time.Second)
			w.bare = false
		}
		return run(c.Context(), w, args)
	}
	return c
}

// errWaitOver is the context's cause when the time of --wait has run out.
var errWaitOver = errors.New("the time of --wait is over")

// progressCount matches the part of a line that changes while work goes on.
var progressCount = regexp.MustCompile(`\d+ of \d+`)

// NoteProgress starts the time of [WaitFlag.Repeat] again, unless the user has given one. Call it from ask.
func (w *WaitFlag) NoteProgress() {
	if w.bare && w.timer != nil {
		w.timer.Reset(w.Limit)
	}
}

// Repeat calls ask until it fails, returns no lines, or the time runs out, which is no error. Each line
// is a reason to keep waiting. It is printed to progress after showAfter answers in a row contain it.
// A line whose count, such as "3 of 16", has changed is the same reason, and is printed again as seldom.
func (w *WaitFlag) Repeat(ctx context.Context, progress io.Writer, ask func(context.Context) (open []string, err error)) error {
	if w.Limit == 0 {
		_, err := ask(ctx)
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w.timer = time.AfterFunc(w.Limit, func() { cancel(errWaitOver) })
	defer w.timer.Stop()
	var before map[string]int
	printed := map[string]bool{}
	for ctx.Err() == nil {
		open, err := ask(ctx)
		if err != nil && ctx.Err() != nil {
			break
		}
		if err != nil || len(open) == 0 {
			return err
		}
		inRow := map[string]int{}
		for _, line := range open {
			reason := progressCount.ReplaceAllString(line, "")
			inRow[reason] = before[reason] + 1
			advanced := inRow[reason]%showAfter == 0 && !printed[line]
			if inRow[reason] == showAfter || advanced {
				printed[line] = true
				fmt.Fprintf(progress, "waiting: %s\n", cli.Printable(line))
			}
		}
		before = inRow
		wait.For(ctx, Pause) // the loop checks ctx
	}
	if context.Cause(ctx) != errWaitOver {
		return cli.ErrInterrupted
	}
	fmt.Fprintf(progress, "gave up after %v\n", w.Limit)
	return nil
}

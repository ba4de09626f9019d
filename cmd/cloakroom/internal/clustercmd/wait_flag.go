package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/cmd/cloakroom/internal/output"
	"cloakroom/internal/duration"
	"cloakroom/internal/wait"
)

const (
	defaultWait = 5 * time.Minute
	waitPause   = 500 * time.Millisecond // between two attempts
	// showAfter is how many answers in a row must contain a line before it is printed. A normal
	// start passes through a dozen short states, and their advice would only be noise.
	showAfter = 6
)

// waitFlag is the value of --wait. Its time limit can be given in three ways: --wait=2m, --wait 2m and
// --wait --timeout 2m.
type waitFlag struct {
	limit time.Duration // 0: ask once
	bare  bool          // the flag was given without a time
}

func (w *waitFlag) String() string   { return fmt.Sprint(w.limit > 0) }
func (w *waitFlag) Type() string     { return "bool" }
func (w *waitFlag) IsBoolFlag() bool { return true }

func (w *waitFlag) Set(text string) error {
	limit, err := duration.Parse(text)
	switch {
	case text == "true":
		limit = defaultWait
	case text != "false" && (err != nil || limit < 0):
		return errors.New("want a time such as 90s or 2m")
	}
	*w = waitFlag{limit, text == "true"}
	return nil
}

// waitable adds --wait to c, and sets c.RunE to call run. want is the error message if the number
// of arguments is not n.
func waitable(dialer *connect.Dialer, c *cobra.Command, n int, want string, run func(ctx context.Context, w *waitFlag, args []string) error) *cobra.Command {
	w := &waitFlag{}
	c.Flags().VarPF(w, "wait", "", "ask until the answer is yes, for 5 minutes or as in --wait=2m").NoOptDefVal = "true"
	c.RunE = func(c *cobra.Command, args []string) error {
		for i := len(args) - 1; i >= 0 && len(args) > n && w.bare; i-- {
			if w.Set(args[i]) == nil {
				args = slices.Delete(args, i, i+1)
			}
		}
		switch {
		case len(args) > n && w.bare:
			return exit.Usagef("--wait: want a time such as 90s or 2m")
		case len(args) != n:
			return exit.UsageError(errors.New(want))
		case w.bare && c.Flags().Changed("timeout"):
			w.limit, dialer.Timeout = dialer.Timeout, min(dialer.Timeout, 30*time.Second)
		}
		return run(c.Context(), w, args)
	}
	return c
}

// errWaitOver is the context's cause when the time of --wait has run out.
var errWaitOver = errors.New("the time of --wait is over")

// repeat calls ask until it fails, returns no lines, or the time runs out, which is no error. Each line
// is a reason to keep waiting. It is printed to progress after showAfter answers in a row contain it.
func (w *waitFlag) repeat(ctx context.Context, progress io.Writer, ask func(context.Context) (open []string, err error)) error {
	if w.limit == 0 {
		_, err := ask(ctx)
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, w.limit, errWaitOver)
	defer cancel()
	var before map[string]int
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
			inRow[line] = before[line] + 1
			if inRow[line] == showAfter {
				fmt.Fprintf(progress, "waiting: %s\n", output.Printable(line))
			}
		}
		before = inRow
		wait.For(ctx, waitPause) //nolint:errcheck // the loop checks ctx
	}
	if context.Cause(ctx) != errWaitOver {
		return cli.ErrInterrupted
	}
	fmt.Fprintf(progress, "gave up after %v\n", w.limit)
	return nil
}

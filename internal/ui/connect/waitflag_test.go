package connect

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
)

func TestWaitFlagAcceptsAnOptionalDurationInAnyPosition(t *testing.T) {
	for args, want := range map[string]string{
		"n1": "n1 0s", "n1 --wait": "n1 5m0s", "--wait n1": "n1 5m0s", "n1 --wait=false": "n1 0s",
		"n1 --wait=2m": "n1 2m0s", "n1 --wait 2m": "n1 2m0s", "--wait 2m n1": "n1 2m0s",
		"n1 --wait --timeout 2m": "n1 2m0s", "n1 --wait 5m --timeout 2s": "n1 5m0s",
		"n1 --wait 120": "", "n1 --wait=-1s": "", "n1 2m": "", "--wait": "",
	} {
		dialer, got := new(Dialer), ""
		c := AddWaitFlag(dialer, &cobra.Command{SilenceErrors: true, SilenceUsage: true}, 1, "want a name", func(_ context.Context, w *WaitFlag, args []string) error {
			got = fmt.Sprint(args[0], " ", w.Limit)
			return nil
		})
		c.Flags().DurationVar(&dialer.Timeout, "timeout", time.Second, "")
		c.SetArgs(strings.Fields(args))
		if err := c.Execute(); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", args, got, err, want)
		}
	}
}

func TestWaitPrintsOnlyChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		asked := 0
		err := (&WaitFlag{Limit: time.Minute}).Repeat(t.Context(), &out, func(context.Context) ([]string, error) {
			asked++
			return []string{strings.Repeat("passing", asked/2), "a", "b"}[:min(3, 2+asked/5)], nil
		})
		if want := "waiting: a\nwaiting: b\ngave up after 1m0s\n"; err != nil || out.String() != want {
			t.Errorf("got %q, %v, want %q", out.String(), err, want)
		}
	})
}

func TestAWaitShowsACountThatKeepsChanging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		answers := 0
		err := (&WaitFlag{Limit: time.Minute}).Repeat(t.Context(), &out, func(context.Context) ([]string, error) {
			answers++
			if answers > 30 {
				return nil, nil
			}
			return []string{fmt.Sprint(min(answers, 15), " of 16 done")}, nil
		})
		const want = "waiting: 6 of 16 done\nwaiting: 12 of 16 done\nwaiting: 15 of 16 done\n"
		if err != nil || out.String() != want {
			t.Errorf("got %q, %v, want %q", out.String(), err, want)
		}
	})
}

func TestAWaitWithoutATimeLastsWhileThereIsProgress(t *testing.T) {
	for flag, want := range map[string]time.Duration{"true": 21 * time.Minute, "5m": 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			var w WaitFlag
			if err := w.Set(flag); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			err := w.Repeat(t.Context(), io.Discard, func(context.Context) ([]string, error) {
				if time.Since(began) <= 16*time.Minute {
					w.NoteProgress()
				}
				return []string{"copying"}, nil
			})
			if took := time.Since(began); err != nil || took != want {
				t.Errorf("--wait=%s gave up after %v, want %v: %v", flag, took, want, err)
			}
		})
	}
}

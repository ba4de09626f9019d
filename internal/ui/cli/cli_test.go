package cli

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"
)

// The first Ctrl-C ends a read that waits for a terminal.
func TestCtrlCEndsAPrompt(t *testing.T) {
	in, out := io.Pipe()
	defer out.Close()
	interrupted := make(chan struct{})
	typing := &interruptibleReader{in, interrupted}
	go io.WriteString(out, "half")
	p := make([]byte, 16)
	if n, err := typing.Read(p); err != nil || !strings.HasPrefix("half", string(p[:n])) {
		t.Fatalf("%q, %v", p[:n], err)
	}
	close(interrupted)
	if _, err := typing.Read(p); !errors.Is(err, ErrInterrupted) {
		t.Errorf("got %v", err)
	}
}

func TestParseTimeAcceptsCommonFormatsAndRejectsAmbiguousOnes(t *testing.T) {
	now := time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"2026-3-1": "03-01 00:00 day", "1.3.2026": "03-01 00:00 day", "3/13/2026": "03-13 00:00 day",
		"2026-03-01T09:30:00.5+01:00": "03-01 08:30", "2026-03-01 9:30 -0130": "03-01 11:00", "2026-03-01t09:30z": "03-01 09:30",
		"2026-03-01 09:30": "03-01 09:30 assumed", "1w": "03-03 12:00", "2 days ago": "03-08 12:00", "1d12h": "03-09 00:00", "now": "03-10 12:00",
		"3/1/2026": errDayOrder.Error(), "2026-02-30": errTime.Error(), "2026-03-01 25:00": errTime.Error(), "2026-03-01 09:30 CET": errTime.Error(), "6M": errTime.Error(),
	} {
		typed, err := parseTime(text, now, -1)
		got := typed.UTC().Format("01-02 15:04") + map[bool]string{true: " day"}[typed.Day] + map[bool]string{true: " assumed"}[typed.assumed]
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func FuzzParseTime(f *testing.F) {
	f.Fuzz(func(_ *testing.T, text string) { parseTime(text, time.Time{}, 1) })
}

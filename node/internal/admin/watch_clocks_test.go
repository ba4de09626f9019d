package admin

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
)

func TestOnlyTheClocksThatDisagreeAreBlamed(t *testing.T) {
	for want, c := range map[string]clocks{
		"":    {"a": 0, "b": time.Second},
		"a b": {"a": 0, "b": time.Hour},
		"a":   {"a": 0, "b": -time.Hour, "c": -time.Hour},
		"c":   {"a": 0, "b": time.Second, "c": -time.Hour},
		"d e": {"a": 0, "b": 0, "c": 0, "d": time.Hour, "e": time.Hour},
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(c.wrong())), " "); got != want {
			t.Errorf("%v: blamed %q, want %q", c, got, want)
		}
	}
}

func TestAWrongClockIsLoggedOnceAndSoIsItsRecovery(t *testing.T) {
	var out strings.Builder
	log, seen := slog.New(slog.NewTextHandler(&out, nil)), wrongClocks{}
	for _, seconds := range []time.Duration{60, 0, 60, 60, 60, 9, 11, 11, 11, 0, 0} {
		seen.update(log, clocks{"a": 0, "b": 0, "c": seconds * time.Second})
	}
	if got := out.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "c is 60 seconds ahead") || !strings.Contains(got, "agrees again") {
		t.Error(got)
	}
}

func TestALastingWarningIsLoggedDailyAndItsEndOnce(t *testing.T) {
	var out strings.Builder
	log, r := slog.New(slog.NewTextHandler(&out, nil)), reminder{}
	for hour := range time.Duration(100) {
		var reasons []sysapi.Warning
		if hour < 60 {
			reasons = make([]sysapi.Warning, 1)
		}
		r.update(log, hour*time.Hour, reasons)
	}
	if got := out.String(); strings.Count(got, "WARN") != 3 || strings.Count(got, "INFO") != 1 {
		t.Error(got)
	}
}

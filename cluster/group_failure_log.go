package cluster

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"cloakroom"
)

// warnAfter is how many tries in a row must fail before the log says so. An election
// costs a few.
const warnAfter = 10

// warnRepeatTicks is how many ticks pass before the log repeats a warning.
const warnRepeatTicks = 60

// troubles decides which failed steps of one group deserve a warning. Its times are ticks.
type failureLog struct {
	failing     bool
	first, last int64 // of the current run of failures
	warned      string
	warnedAt    int64
}

// level notes a failed step and returns its log level. An operator acts on a warning, so
// an error that the next try usually mends gets one only if it lasts.
func (t *failureLog) level(what string, err error, now int64) slog.Level {
	if errors.Is(err, context.Canceled) {
		return slog.LevelDebug
	}
	if !t.failing || now-t.last > warnRepeatTicks/4 {
		t.failing, t.first = true, now
	}
	t.last = now
	if transient(err) && now-t.first < warnAfter || t.warned == what && now-t.warnedAt < warnRepeatTicks {
		return slog.LevelDebug
	}
	t.warned, t.warnedAt = what, now
	return slog.LevelWarn
}

// transient reports whether an election, a restart or a race of two steps can cause err.
func transient(err error) bool {
	return slices.ContainsFunc([]error{
		cloakroom.ErrConflict, cloakroom.ErrState, cloakroom.ErrUnavailable, cloakroom.ErrOutcomeUnknown,
		cloakroom.ErrStarting, cloakroom.ErrOverloaded, cloakroom.ErrDirectoryStale, context.DeadlineExceeded,
	}, func(kind error) bool { return errors.Is(err, kind) })
}

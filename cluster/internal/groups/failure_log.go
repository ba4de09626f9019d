package groups

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"cloakroom"
)

// WarnAfter is for how many ticks a step must keep failing before a warning is logged. An ordinary election makes steps fail for
// a few ticks.
const WarnAfter = 10

// warnRepeatTicks is how many ticks pass before a warning is repeated.
const warnRepeatTicks = 60

// failureLog decides which failed steps of one group deserve a warning. Its times are ticks.
type failureLog struct {
	failing     bool
	first, last int64 // first and last tick of the current run of failures
	warned      string
	warnedAt    int64
}

// logLevel records a failed step and returns the level at which to log it. Operators act on warnings, so an
// error that a retry usually fixes is a warning only if it persists.
func (t *failureLog) logLevel(what string, err error, now int64) slog.Level {
	if errors.Is(err, context.Canceled) {
		return slog.LevelDebug
	}
	if !t.failing || now-t.last > warnRepeatTicks/4 {
		t.failing, t.first = true, now
	}
	t.last = now
	if transient(err) && now-t.first < WarnAfter || t.warned == what && now-t.warnedAt < warnRepeatTicks {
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

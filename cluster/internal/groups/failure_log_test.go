package groups

import (
	"context"
	"log/slog"
	"slices"
	"syscall"
	"testing"

	"cloakroom"
)

func TestOnlyTroubleThatLastsIsAWarning(t *testing.T) {
	for _, c := range []struct {
		name           string
		err            error
		failed, warned []int64
	}{
		{"a lost race", cloakroom.ErrConflict, []int64{30}, nil},
		{"an election", cloakroom.ErrUnavailable, []int64{0, 1, 2}, nil},
		{"two elections far apart", cloakroom.ErrOutcomeUnknown, []int64{0, 1, 40, 41}, nil},
		{"a lost majority", context.DeadlineExceeded, []int64{0, 6, 12, 24, 36, 48, 60, 72}, []int64{12, 72}},
		{"a broken disk", syscall.EIO, []int64{0, 1, 60}, []int64{0, 60}},
		{"the node ends", context.Canceled, []int64{0, 6, 12}, nil},
	} {
		var seen failureLog
		var warned []int64
		for _, tick := range c.failed {
			if seen.logLevel("step", c.err, tick) == slog.LevelWarn {
				warned = append(warned, tick)
			}
		}
		if !slices.Equal(warned, c.warned) {
			t.Errorf("%s: warnings at ticks %v, want %v", c.name, warned, c.warned)
		}
	}
}

package network

import (
	"testing"
	"time"
)

// An older node cannot report its speed. It counted as infinitely quick, so the only upgraded node of a cluster whose
// disks all take 60 ms was called slow.
func TestANodeIsJudgedSlowByAbsoluteLimitsIfItsPeerReportsNoSpeed(t *testing.T) {
	const ms = time.Millisecond
	older, quick := speed{unknown: true}, speed{Sync: ms}
	for _, tt := range []struct {
		own, other speed
		want       bool
	}{
		{speed{Sync: 60 * ms}, quick, true},
		{speed{Sync: 60 * ms}, speed{Sync: 60 * ms}, false},
		{speed{Sync: 60 * ms}, older, false},
		{speed{Sync: 100 * ms}, older, true},
		{speed{Stalls: 3}, quick, true},
		{speed{Stalls: 5}, older, false},
		{speed{Stalls: 6}, older, true},
	} {
		if got := tt.own.slowerThan(tt.other) || tt.own.stallsMoreThan(tt.other); got != tt.want {
			t.Errorf("%+v beside %+v: got %v", tt.own, tt.other, got)
		}
	}
}

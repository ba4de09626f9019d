package network

import (
	"testing"
	"time"
)

func TestANodeIsSlowOnlyBesideAMuchQuickerOne(t *testing.T) {
	const ms = time.Millisecond
	quick := speed{Sync: ms}
	for _, tt := range []struct {
		own, other speed
		want       bool
	}{
		{speed{Sync: 60 * ms}, quick, true},
		{speed{Sync: 60 * ms}, speed{Sync: 60 * ms}, false},
		{speed{Stalls: 3}, quick, true},
		{speed{Stalls: 4}, speed{Stalls: 1}, false},
	} {
		if got := tt.own.slowerThan(tt.other) || tt.own.stallsMoreThan(tt.other); got != tt.want {
			t.Errorf("%+v beside %+v: got %v", tt.own, tt.other, got)
		}
	}
}

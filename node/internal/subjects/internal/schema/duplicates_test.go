package schema

import (
	"testing"
	"time"
)

func TestASlowCountOfDuplicatesDelaysTheNextByAtMostAMinute(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{
		time.Millisecond: 0,
		time.Second:      9 * time.Second,
		time.Hour:        time.Minute,
	} {
		if got := pauseAfterCount(took); got != want {
			t.Errorf("after a count of %v: got %v, want %v", took, got, want)
		}
	}
}

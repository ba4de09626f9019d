package rotation

import (
	"testing"
	"time"
)

// Ten million people with five fields take 4.5 GiB, and the only node needs over an hour for them.
func TestRewrapTimeAllowsOverAnHourForTenMillionPeople(t *testing.T) {
	if got := rewrapTime(4608 << 20); got.Round(time.Minute) != 74*time.Minute {
		t.Errorf("got %v", got)
	}
}

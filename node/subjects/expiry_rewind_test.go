package subjects

import "testing"

func TestExpiriesAreAnnouncedAgainAfterTheTimeWasSetBack(t *testing.T) {
	var a agenda
	a.beginWalk(1_900_000_000)
	if from, due := a.beginWalk(1_800_000_000); !due || from != 1 {
		t.Errorf("a walk from %d is due: %v", from, due)
	}
}

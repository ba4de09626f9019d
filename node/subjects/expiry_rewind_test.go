package subjects

import "testing"

func TestExpiriesAreAnnouncedAgainAfterTheTimeWasSetBack(t *testing.T) {
	var a schedule
	a.beginWalk(1_900_000_000)
	a.add(dueExpiry{at: 1_900_000_001})
	if from, due := a.beginWalk(1_800_000_000); !due || from != 1 {
		t.Errorf("a walk from %d is due: %v", from, due)
	}
	if len(a.queue) > 0 {
		t.Error("appointments of the wrong time still take up room")
	}
}

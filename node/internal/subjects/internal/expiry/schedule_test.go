package expiry

import (
	"testing"

	"cloakroom"
)

func TestAnExpiryThatOverflowsTheScheduleTriggersAWalkWhenItIsDue(t *testing.T) {
	var a Schedule
	a.beginWalk(1000)
	for i := range scheduleCapacity {
		a.Add(Due{cloakroom.RecordToken{byte(i), byte(i >> 8)}, 1100 + uint32(scheduleCapacity-i)})
	}
	a.Add(Due{cloakroom.RecordToken{15: 1}, 1050})
	if _, due := a.beginWalk(1049); due {
		t.Error("it walks before the expiry")
	}
	if from, due := a.beginWalk(1050); !due || from != 1050 {
		t.Errorf("walk from %d, %v; want from 1050", from, due)
	}
	if got := a.take(1103); len(got) != 3 || got[0].At != 1101 {
		t.Errorf("%d are due, want the first 3", len(got))
	}
}

func TestExpiriesAreAnnouncedAgainAfterTheTimeWasSetBack(t *testing.T) {
	var a Schedule
	a.beginWalk(1_900_000_000)
	a.Add(Due{At: 1_900_000_001})
	if from, due := a.beginWalk(1_800_000_000); !due || from != 1 {
		t.Errorf("a walk from %d is due: %v", from, due)
	}
	if len(a.queue) > 0 {
		t.Error("appointments of the wrong time still take up room")
	}
}

package subjects

import (
	"testing"

	"cloakroom"
)

func TestAFullAgendaLeavesTheRestToAWalk(t *testing.T) {
	var a schedule
	a.beginWalk(1000)
	for i := range scheduleCapacity {
		a.add(dueExpiry{cloakroom.Token{byte(i), byte(i >> 8)}, 1100 + uint32(scheduleCapacity-i)})
	}
	a.add(dueExpiry{cloakroom.Token{15: 1}, 1050})
	if _, due := a.beginWalk(1049); due {
		t.Error("it walks before the expiry")
	}
	if from, due := a.beginWalk(1050); !due || from != 1050 {
		t.Errorf("walk from %d, %v; want from 1050", from, due)
	}
	if got := a.take(1103); len(got) != 3 || got[0].at != 1101 {
		t.Errorf("%d are due, want the first 3", len(got))
	}
}

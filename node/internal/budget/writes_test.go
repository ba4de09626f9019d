package budget

import (
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

func TestUnusualErasuresRaiseAnAlarmForADay(t *testing.T) {
	var now time.Duration
	g, p, person := New(nil, func() time.Duration { return now }), &directory.Principal{Name: "app"}, uint64(0)
	erase := func(people int, pause time.Duration, alarms int) {
		t.Helper()
		for range people {
			person++
			if err := g.ChargeWrite(t.Context(), p.Name, directory.EraseBudget, nil, directory.Persons{person, person}); err != nil {
				t.Fatal(err)
			}
			now += pause
		}
		if got := g.Alarms(p); len(got) != alarms {
			t.Fatalf("got the alarms %+v, want %d", got, alarms)
		}
	}
	erase(500, 36*time.Second, 0) // 100 an hour
	now += time.Hour
	began := now
	erase(100, time.Second, 0)
	erase(1, time.Second, 1)
	erase(5000, time.Second, 1)
	if got := g.Alarms(p)[0].Began; got != began {
		t.Errorf("it began at %v, want %v", got, began)
	}
	if got := len(g.account(p.Name, directory.EraseBudget).writes.ends); got > 100 {
		t.Errorf("the node remembers %d people", got)
	}
	erase(1, 23*time.Hour, 1)
	erase(1, time.Hour, 0)
}

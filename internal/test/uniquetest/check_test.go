package uniquetest

import (
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAStoreThatRefusesNoValueIsFoundOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accept := func(int, string, string, string) (int, []byte) { return http.StatusOK, []byte("{}") }
		r := &Race{Send: accept, Field: "email", Pause: time.Millisecond, Rand: rand.New(rand.NewPCG(1, 1))}
		stop := r.Start(2)
		<-time.After(10 * time.Millisecond)
		stop()
		if faults, _ := r.Check(); !strings.Contains(strings.Join(faults, "\n"), "v0@example.org is held twice") {
			t.Errorf("got %v", faults)
		}
	})
}

func TestOnlyHoldingsThatOverlapAreDuplicates(t *testing.T) {
	first := holding{value: "a", from: 1, until: 4, restored: true}
	for second, want := range map[holding]int{
		{value: "a", from: 3, until: 9}:                 1,
		{value: "a", from: 5, until: 9}:                 0,
		{value: "b", from: 3, until: 9}:                 0,
		{value: "a", from: 3, until: 9, restored: true}: 0,
	} {
		if got := duplicates([]*holding{&first, &second}); len(got) != want {
			t.Errorf("%+v: got %v, want %d", second, got, want)
		}
	}
}

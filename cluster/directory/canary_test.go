package directory

import (
	"bytes"
	"fmt"
	"testing"
)

func TestCanariesAreDistinctBoundedAndKept(t *testing.T) {
	put := func(name, subject int, spare ...string) *Command {
		return &Command{PutCanary: &Canary{Name: fmt.Sprint("c", name), Subject: ID{1, byte(subject), byte(subject >> 8)}, Suspend: true, Spare: spare}}
	}
	two(t).want(Invalid, put(0, 0)) // level 0
	l := raised(t)
	l.want(Done, put(0, 0))
	l.want(Conflict, put(0, 1))
	l.want(Conflict, put(1, 0))
	l.want(Invalid, put(1, 1, "nobody"))
	for n := range MaxCanaries {
		l.want(Done, put(n, n, "operate"))
	}
	l.want(Exhausted, put(MaxCanaries, MaxCanaries))
	l.want(Done, &Command{DropCanary: &DropCanary{Name: "c1"}})
	l.want(Conflict, &Command{DropCanary: &DropCanary{Name: "c1"}})

	restored := New()
	if err := restored.Restore(bytes.NewReader(image(t, l.Machine))); err != nil {
		t.Fatal(err)
	}
	if list := restored.Load().Canaries; len(list) != MaxCanaries-1 || list[0].Suspends("operate") || !list[0].Suspends("custody") {
		t.Errorf("a snapshot does not keep the canaries: %d are left", len(list))
	}
}

package directory

import (
	"bytes"
	"fmt"
	"maps"
	"testing"
	"time"

	"cloakroom/internal/actions"
)

func TestActorsHaveTheirOwnBudgetsUpToALimit(t *testing.T) {
	l := withBudgets(t, DefaultBudgets()...)
	ward := budgeted("ward", actions.Resolve)
	ward.PutPrincipal.Grant.RequireActor, ward.PutPrincipal.Grant.ActorBudgets = true, []Budget{{People: 2, Seconds: 3600}}
	l.want(Invalid, ward) // level 1
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 2, Incarnations: l.Load().ActiveIncarnations()}})
	l.want(Done, ward)
	debit := func(actor string, uptime time.Duration, people ...uint64) Allowance {
		t.Helper()
		result := l.spending.debit(l.Load(), &Debit{Principal: "ward", Actor: actor, Holder: "h", Seq: 1, Want: people, For: 1000, Leader: "l", Uptime: uptime.Milliseconds()})
		answer, err := result.Allowance()
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	if debit("a", 0, 1, 2).Wait > 0 || debit("a", 0, 2).Wait > 0 || debit("b", 0, 3, 4).Wait > 0 || debit("a", 0, 3).Wait == 0 {
		t.Fatal("each actor must get two people, any number of times")
	}
	for i := range MaxActors + 1000 {
		if answer := debit(fmt.Sprint(i), time.Second, 1); answer.Full != (i >= MaxActors-2) {
			t.Fatalf("actor %d: %+v", i, answer)
		}
	}
	if len(l.spending.accounts) != MaxActors || debit("a", time.Second, 1).Wait > 0 {
		t.Errorf("%d accounts, or a known actor was refused", len(l.spending.accounts))
	}
	before := maps.Clone(l.spending.actors)
	if err := l.Restore(bytes.NewReader(image(t, l.Machine))); err != nil || !maps.Equal(before, l.spending.actors) {
		t.Fatalf("a restored replica has %v, and the others %v: %v", l.spending.actors, before, err)
	}
	if debit("a", time.Second, 3).Wait == 0 {
		t.Error("the snapshot has lost a count")
	}
	l.do(&Command{Debit: &Debit{Leader: "l", Uptime: (2 * time.Hour).Milliseconds()}})
	if !l.Spending().Idle() || debit("new", 2*time.Hour, 1).Wait > 0 {
		t.Error("the accounts have not expired")
	}
}

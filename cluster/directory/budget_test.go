package directory

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/actions"
	"cloakroom/internal/test/golden"
)

func TestBudgetsAreReadAsPeopleWriteThem(t *testing.T) {
	for text, want := range map[string]string{
		"2000/24h 100/60s": "[100/1m 2000/24h]", "5/31d": "[5/744h]", "1/1m30s": "[1/90s]", "none": "[]",
		"none 1/1m": "", "100": "", "/1m": "", "0/1m": "", "-1/1m": "", "1/0s": "", "1/-1h": "", "1/1500ms": "", "1/32d": "",
		"1/99999999999999d": "", "1000000001/1h": "", "1/1m 2/60s": "", "1/1s 2/2s 3/3s 4/4s 5/5s": "",
	} {
		if got, err := ParseBudgets(strings.Fields(text)); (err != nil) != (want == "") || err == nil && fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, %v, want %q", text, got, err, want)
		}
	}
}

func budgeted(name string, action actions.Action, budgets ...Budget) *Command {
	return &Command{PutPrincipal: &Principal{Name: name, Credential: Digest{name[0]},
		Grant: Grant{Actions: []actions.Action{action}, Form: FormPlain, Budgets: budgets}}}
}

// withBudgets has the readers "chosen" and "default", and the officers "x" and "y".
func withBudgets(t *testing.T, chosen ...Budget) *feeder {
	l := newFeeder(t)
	l.want(Invalid, budgeted("chosen", actions.Resolve, chosen...)) // level 0
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 1, Incarnations: l.Load().ActiveIncarnations()}})
	l.want(Done, budgeted("chosen", actions.Resolve, chosen...))
	l.want(Done, budgeted("default", actions.Resolve, DefaultBudgets()...))
	l.want(Done, budgeted("x", actions.Access))
	l.want(Done, budgeted("y", actions.Access))
	return l
}

func (l *feeder) debits(granted bool, principal string, uptime time.Duration, people ...uint64) {
	l.t.Helper()
	result := l.do(&Command{Debit: &Debit{Principal: principal, Holder: "h", Seq: l.index, Want: people, For: 1000, Leader: "l", Uptime: uptime.Milliseconds()}})
	if got, err := result.Allowance(); err != nil || (got.Wait == 0) != granted {
		l.t.Fatalf("got %+v, %v, want granted: %t", got, err, granted)
	}
}

func TestARecoveryCountsChosenBudgetsAsSpent(t *testing.T) {
	budget := Budget{People: 2, Seconds: 3600}
	recovered := func() *feeder {
		l := withBudgets(t, budget)
		l.debits(true, "chosen", 0, 1)
		l.debits(true, "default", 0, 2, 1)
		n := l.Load().Nodes[0]
		if err := l.RecoverAlone(&Survivor{Node: n, Replica: ReplicaInfo{ID: "r", Address: "a", Node: n.Name, Incarnation: n.Incarnation, State: Voter}, ID: ID{9}}); err != nil {
			t.Fatal(err)
		}
		if err := l.Restore(bytes.NewReader(image(t, l.Machine))); err != nil {
			t.Fatal(err)
		}
		return l
	}
	l := recovered()
	golden.Check(t, "testdata/snapshot-2-budgets.golden", image(t, l.Machine))
	l.debits(false, "chosen", 5*time.Hour, 2)
	l.debits(true, "default", 5*time.Hour, 3)
	if used, _ := l.Spending().Used("default", DefaultBudgets()[0]); used != 3 {
		t.Errorf("the default budget has %d people, want 3", used)
	}
	l.debits(false, "chosen", 6*time.Hour-time.Second, 2)
	l.debits(true, "chosen", 6*time.Hour, 2)

	l = recovered()
	unblock := &SetBudgets{Name: "chosen", Budgets: []Budget{budget}, Unblock: true, By: "x"}
	l.want(Denied, &Command{SetBudgets: unblock})
	ask := &Approval{Kind: KindBudget, Description: "unblock", Content: unblock.Content(unblock.Budgets), By: "x", At: 1, Expires: 9}
	l.want(Done, &Command{AskApproval: ask})
	l.want(Done, &Command{DecideApproval: &DecideApproval{Hash: l.Load().ApprovalHash(ask), By: "y", At: 2}})
	l.want(Done, &Command{SetBudgets: unblock})
	l.debits(true, "chosen", 0, 2)
	l.debits(false, "chosen", 0, 3)
}

func TestOnePersonCanOnlyTightenABudget(t *testing.T) {
	for text, want := range map[string]Code{"100/1h": Already, "99/1h": Done, "100/2h": Done, "100/1h 500/24h": Done,
		"101/1h": Denied, "1/1s": Denied, "none": Denied} {
		budgets, _ := ParseBudgets(strings.Fields(text))
		l := withBudgets(t, Budget{People: 100, Seconds: 3600})
		l.want(Denied, &Command{SetBudgets: &SetBudgets{Name: "chosen", Budgets: budgets, By: "default"}})
		l.want(want, &Command{SetBudgets: &SetBudgets{Name: "chosen", Budgets: budgets, By: "x"}})
	}
}

func TestPeopleBeyondTheMemoryAreStillCounted(t *testing.T) {
	l := withBudgets(t, Budget{People: 4, Seconds: 60})
	l.spending.storedHashes = sharedHashes - 2
	l.debits(true, "chosen", 0, 1, 2, 3)
	l.debits(true, "chosen", 0, 1, 2, 3) // the third counts again
	l.debits(false, "chosen", 0, 4)
	if got := len(l.spending.accounts["chosen"].longest().last); got != 2 {
		t.Errorf("%d people are remembered, want 2", got)
	}
	l.debits(true, "", 61*time.Second)
	if !l.Spending().Idle() || l.spending.storedHashes != sharedHashes-2 {
		t.Error("the memory is not free after the window")
	}
}

func atLevel2(t *testing.T, chosen ...Budget) *feeder {
	l := withBudgets(t, chosen...)
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 2, Incarnations: l.Load().ActiveIncarnations()}})
	return l
}

func TestOtherPrincipalsTakeNoNamesFromABudget(t *testing.T) {
	l := atLevel2(t, Budget{People: 3, Seconds: 60})
	l.spending.storedHashes = sharedHashes
	for range 3 {
		l.debits(true, "chosen", 0, 1, 2, 3)
	}
}

func TestDebitsAndSnapshotsOfLevel2(t *testing.T) {
	debits := map[string]*Debit{
		"names": {Principal: "default", Holder: "h", Seq: 1, Spent: Persons{9}, Keep: 8, Want: Persons{1 << 60, 2}, For: 1000, Binary: true, Leader: "l", Uptime: 5},
		"counts": {Principal: "chosen", Holder: "h", Seq: 1, Counts: []Count{{Seconds: 3600, ByAge: []int{7, 0, 5}}}, Keep: 3, Need: 100, For: 1000,
			Binary: true, Leader: "l", Uptime: 5},
	}
	large := Budget{People: 2 * LargeBudget, Seconds: 3600}
	old, l := withBudgets(t, large), atLevel2(t, large)
	for _, name := range []string{"names", "counts"} {
		cmd := &Command{Debit: debits[name]}
		data, err := cmd.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		golden.Check(t, "testdata/command-2-claim-"+name+".golden", data)
		for cut := range len(data) {
			if Decode(data[:cut], new(Command)) == nil {
				t.Fatalf("%d of %d bytes were accepted", cut, len(data))
			}
		}
		old.want(Invalid, cmd)
		if result := l.do(cmd); result.Err() != nil {
			t.Fatal(result.Err())
		}
	}
	written := image(t, l.Machine)
	golden.Check(t, "testdata/snapshot-3.golden", written)
	if err := l.Restore(bytes.NewReader(written)); err != nil || !bytes.Equal(image(t, l.Machine), written) {
		t.Fatalf("the snapshot does not come back: %v", err)
	}
	if people, reserved := l.Spending().Used("chosen", large); people != 12 || reserved != (large.People-hashedReserve-12)/sliceShare {
		t.Errorf("got %d people and %d reserved places", people, reserved)
	}
	l.debits(true, "default", 0, 2, 3)
	if people, _ := l.Spending().Used("default", DefaultBudgets()[0]); people != 3 {
		t.Errorf("got %d people, want 3", people)
	}
}

func TestARecoveryGivesNoLeaseOnALargeBudget(t *testing.T) {
	l := atLevel2(t, Budget{People: MaxBudgetPeople, Seconds: 3600})
	l.spending.exhaust(l.Load())
	result := l.do(&Command{Debit: &Debit{Principal: "chosen", Holder: "h", Seq: 1, Counts: []Count{{Seconds: 3600}}, Need: 1, For: 1000, Leader: "l"}})
	if got, err := result.Allowance(); err != nil || got.Slice > 0 {
		t.Errorf("got %+v, %v, want no places", got, err)
	}
	l.debits(false, "chosen", 0, 1)
}

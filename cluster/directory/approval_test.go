package directory

import (
	"bytes"
	"testing"
)

// raised returns the directory of two, raised to level 1.
func raised(t testing.TB) *feeder {
	l := two(t)
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 1, Incarnations: l.Load().ActiveIncarnations()}})
	return l
}

func (l *feeder) strict(on bool) *Command {
	s := l.Load().Settings
	s.Strict = on
	return &Command{SetSettings: &s}
}

func action(kind, by string, content Digest) *Approval {
	return &Approval{Kind: kind, Description: "something", Content: content, By: by, At: asked, Expires: asked + 3600}
}

func (l *feeder) decision(a *Approval, by string, reject bool) *Command {
	return &Command{DecideApproval: &DecideApproval{Hash: l.Load().ApprovalHash(a), By: by, At: asked + 10, Reject: reject}}
}

func TestAnActionIsApprovedByAnotherAccessOfficer(t *testing.T) {
	a := action("thing", "access-1", Digest{1})
	two(t).want(Invalid, &Command{AskApproval: a})
	l := raised(t)
	l.want(Done, &Command{AskApproval: a})
	l.want(Already, &Command{AskApproval: a})
	for _, by := range []string{"access-1", "operate", "custody", "nobody"} {
		l.want(Denied, l.decision(a, by, false))
	}
	l.want(Denied, l.decision(a, "operate", true))
	late := l.decision(a, "access-2", false)
	late.DecideApproval.At = a.Expires
	l.want(NotFound, late)
	l.want(Done, l.decision(a, "access-2", false))
	l.want(Already, l.decision(a, "access-2", false))

	var file bytes.Buffer
	if _, err := l.Snapshot().WriteTo(&file); err != nil {
		t.Fatal(err)
	}
	if err := l.Restore(&file); err != nil {
		t.Fatal(err)
	}
	if got := l.Load().ApprovalLike(a); got == nil || got.ApprovedBy != "access-2" {
		t.Fatalf("after a restore: %+v", got)
	}
	tomorrow := *a
	tomorrow.At += 10 + ApprovedSeconds
	for _, other := range []*Approval{&tomorrow, action("other", "access-1", Digest{1}), action("thing", "operate", Digest{1}), action("thing", "access-1", Digest{2})} {
		if l.Load().ApprovalLike(other) != nil {
			t.Errorf("the approval covers %+v", other)
		}
	}
	l.want(Done, revoke("access-2", "access-1"))
	if l.Load().ApprovalLike(a) != nil {
		t.Error("the approval outlives its approver")
	}
}

func TestOneAskerCannotFillTheListOfApprovals(t *testing.T) {
	l := raised(t)
	for i := range byte(MaxApprovalsEach) {
		l.want(Done, &Command{AskApproval: action("thing", "operate", Digest{i})})
	}
	more := &Command{AskApproval: action("more", "operate", Digest{})}
	l.want(Exhausted, more)
	l.want(Done, &Command{AskApproval: action("thing", "access-1", Digest{})})
	l.want(Done, l.decision(action("thing", "operate", Digest{}), "operate", true))
	l.want(Done, more)
}

func TestStrictModeNeedsLevel1AndEndingItNeedsAnApproval(t *testing.T) {
	old := two(t)
	old.want(Invalid, old.strict(true))
	l := raised(t)
	l.want(Done, l.strict(true))
	a := action(KindLenient, "operate", Digest{})
	l.want(Done, &Command{AskApproval: a})
	l.want(Denied, l.strict(false))
	l.want(Done, l.decision(a, "access-1", false))
	l.want(Done, l.strict(false))
	l.want(Done, l.strict(true))
	l.want(Denied, l.strict(false)) // the approval is spent
}

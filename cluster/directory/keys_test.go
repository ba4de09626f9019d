package directory

import (
	"bytes"
	"slices"
	"testing"

	"cloakroom/internal/actions"
)

func atNewestLevel(t *testing.T) *feeder {
	l := newFeeder(t)
	l.want(Invalid, l.step(Stage, 0))
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: Level, Incarnations: l.Load().ActiveIncarnations()}})
	return l
}

func (l *feeder) step(to Phase, hash byte) *Command {
	v := l.Load()
	return &Command{StepRotation: &StepRotation{From: v.Keys.Step, To: to, At: 5, Hash: Digest{hash}, Lowest: 2, Incarnations: v.ActiveIncarnations(), Seen: v.Epoch}}
}

func TestARotationTakesItsPhasesInOrder(t *testing.T) {
	l := atNewestLevel(t)
	backup := func() *Command {
		return &Command{NoteBackup: &NoteBackup{Backup: Backup{At: 1, Began: l.Load().Epoch, Hash: Digest{1}}}}
	}
	begin := l.step(Stage, 0)
	l.want(Done, begin)
	l.want(Conflict, begin) // two rotations at once
	l.want(Invalid, l.step(Switch, 0))
	l.want(Done, l.step(Stage, 1))
	asked := l.step(Switch, 0)
	l.want(Done, l.step(Stage, 2))
	l.want(Conflict, asked) // the nodes confirmed an abandoned version
	asked = l.step(Switch, 0)
	asked.StepRotation.Incarnations = []string{incarnation("n1", 9)}
	l.want(Conflict, asked)
	l.want(Done, l.step(Switch, 0))
	if v := l.Load(); v.KeyringVersion != 1 || v.KeyringHash != (Digest{2}) {
		t.Errorf("got version %d, want the staged one", v.KeyringVersion)
	}
	l.want(Conflict, l.step(Retire, 3))
	l.want(Done, l.step(Rewrap, 0))
	early := backup()
	l.want(Done, l.step(Forget, 0))
	l.want(Done, early)
	l.want(Conflict, l.step(Retire, 3))
	l.want(Done, backup())
	asked = l.step(Retire, 3)
	asked.StepRotation.Seen = 0 // before the replicas last changed
	l.want(Conflict, asked)
	l.want(Done, l.step(Retire, 3))
	l.want(Done, l.step(Idle, 0))
	if v := l.Load(); v.KeyringVersion != 2 || v.Keys.Lowest != 2 || v.Keys.Phase != Idle {
		t.Errorf("got version %d and %+v", v.KeyringVersion, v.Keys)
	}
	l.want(Done, l.step(Stage, 0))
	l.want(Done, &Command{SetKeyring: &SetKeyring{Version: 3, Hash: Digest{4}}})
	if keys := l.Load().Keys; keys.Phase != Idle || !keys.Due || keys.Lowest != 0 {
		t.Errorf("after a recovery has replaced the keyring: %+v", keys)
	}
}

func TestOldSharesHoldUntilEveryNewOneIsConfirmed(t *testing.T) {
	l := atNewestLevel(t)
	l.want(Done, &Command{SetRecovery: recoveryOf(2, 3)})
	l.want(Done, &Command{PutPrincipal: &Principal{Name: "leaver", Credential: Digest{1}, Grant: Grant{Actions: []actions.Action{actions.Custody}, Form: FormMasked}}})
	rekey := func(name string) *Command {
		return &Command{BeginRekey: &Rekey{Order: Digest{name[0]}, Replaces: "old", Recovery: *recoveryOf(1, 2), Fingerprint: name,
			Deliveries: [][]byte{{1}, {2}}, Revoke: []string{"leaver"}}}
	}
	confirm := func(name string, number int) *Command {
		return &Command{ConfirmShare: &ConfirmShare{Fingerprint: name, Number: number, Cancel: number == 0, At: 5}}
	}
	l.want(Done, rekey("a"))
	l.want(Already, rekey("a"))
	l.want(Conflict, rekey("b"))
	l.want(Done, confirm("a", 0))
	l.want(Done, rekey("b"))
	l.want(Conflict, confirm("a", 1))
	l.want(Invalid, confirm("b", 3))
	l.want(Done, confirm("b", 2))
	l.want(Already, confirm("b", 2))
	if err := l.Restore(bytes.NewReader(image(t, l.Machine))); err != nil || l.Load().Recovery.Threshold != 2 {
		t.Fatalf("the old shares do not hold: %v", err)
	}
	l.want(Done, confirm("b", 1))
	if v := l.Load(); v.Recovery.Threshold != 1 || !slices.Equal(v.Recovery.Others, []string{"a", "old"}) || !v.Keys.Due || !v.PrincipalNamed("leaver").Revoked {
		t.Errorf("got %+v and %+v", v.Recovery, v.Keys)
	}
	l.want(Conflict, rekey("c"))
}

package node_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func TestARestoreTakesOnlyTheErasuresFromABackupMadeAfterADataLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		kept, erased := l.deposit(ada), l.deposit(ada)
		before := takeBackup(t, l.node, full)
		l.callByID("DELETE", erased, "").want(t, 200, "")
		l.powerCut("n1")
		after := takeBackup(t, l.node, full)
		if before.Loss || !after.Loss || after.SameHistory(before.Archive) || !after.SameHistory(takeBackup(t, l.node, directoryOnly).Archive) {
			t.Errorf("got %+v, and then %+v", before.Header, after.Header)
		}
		if got, err := verifyAll([]saved{before, after}, l.share(0), l.share(1)); err != nil || got.Values == 0 || got.Erasures != 1 {
			t.Errorf("got %+v, %v", got, err)
		}
		r := l.restore(before, after).accept()
		r.wantServed(true, kept, "")
		r.callByID("GET", erased, "").want(t, 404, "not-found")
	})
}

func TestASecondRestoreKeepsTheUnknownSinceDateOfAnUnacceptedRestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		first := takeBackup(t, l.node, full)
		r := l.restore(first)
		unaccepted := takeBackup(t, r.node, full)
		accepted := takeBackup(t, r.accept().node, full)
		for want, b := range map[int64]saved{first.Created: unaccepted, accepted.Created: accepted} {
			if made, err := node.PrepareRestore(restoreConfig(t.TempDir(), b)); err != nil || made.UnknownSince.UnixMilli() != want {
				t.Errorf("got %+v, %v, want the time %d", made, err, want)
			}
		}

		// Only the backups' directories show that neither descends from the other.
		other := takeBackup(t, l.restore(takeBackup(t, l.restore(first).node, full)).node, full)
		_, err := verifyAll([]saved{accepted, other}, l.share(0), l.share(1))
		wantError(t, err, "different recoveries or restores")
	})
}

// A restore named only the time of a rehearsal's backup, although the rehearsal lacked earlier erasures.
func TestARestoreFromARestoredClusterTellsTheCustodiansTheEarliestTime(t *testing.T) {
	if testing.Short() {
		t.Skip("three restores")
	}
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		first := takeBackup(t, l.node, full)
		r := l.restore(first)
		r.wantEarlierRestore(nil)
		want := &sysapi.EarlierRestore{UnknownSince: time.UnixMilli(first.Created).UTC()}
		for range 2 {
			b := takeBackup(t, r.accept().node, full)
			made := must[*node.PreparedRestore](t)(node.PrepareRestore(restoreConfig(t.TempDir(), b)))
			if !reflect.DeepEqual(made.EarlierRestore, want) {
				t.Errorf("the operator is told %+v, want %+v", made.EarlierRestore, want)
			}
			r = l.prepareRestore(b)
			r.startSealed()
			r.wantEarlierRestore(want)
			r.giveShares(r.testNode).waitReady()
			r.powerCut(r.first)
			r.wantEarlierRestore(want)
		}
	})
}

// wantEarlierRestore checks what the status says, and the answer to a custodian's first share.
func (l *testCluster) wantEarlierRestore(want *sysapi.EarlierRestore) {
	l.t.Helper()
	order := sysapi.RecoveryOrder{AcceptUnknownErasures: true}
	given := must[sysapi.RecoveryShares](l.t)(l.node.Operators().OrderRecovery(l.t.Context(), order, l.share(2)))
	status := l.node.Operators().Public()
	if !reflect.DeepEqual(given.EarlierRestore, want) || !reflect.DeepEqual(status.EarlierRestore, want) {
		l.t.Errorf("the custodian is told %+v, and the status has %+v; want %+v", given.EarlierRestore, status.EarlierRestore, want)
	}
}

func TestTheRolePrivacyIsCreatedAndErasesBeforeARestoreIsAcceptedUnderDualControl(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous", custodians: true, init: func(cfg *node.InitConfig) { cfg.Settings.DualControl = true }})
		asApp := l.createWithApprovals(1, sysapi.Grant{Name: "sign-up", Actions: []string{"deposit"}, AllFields: true})
		ids := []string{newID(), newID()}
		for _, id := range ids {
			l.callWithRetry("PUT", "/v1/subjects/"+id, ada, asApp...).want(t, 201, "")
		}
		r := l.restore(takeBackup(t, l.node, full))

		role, _ := actions.RoleNamed("privacy")
		g := grantOf(role)
		g.EraseBudgets = []string{"1/24h"} // repeated erasures do not count
		asPrivacy := r.createWithApprovals(2, g)
		for _, id := range ids {
			if got := r.callWithRetry("DELETE", "/v1/subjects/"+id, "", asPrivacy...).want(t, 200, "").body; strings.Contains(got, "unknown") {
				t.Errorf("got %s", got)
			}
		}
	})
}

func TestARepeatedErasureSaysThatItFoundNobody(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		known := l.deposit(ada)
		b := takeBackup(t, l.node, full)
		later := l.deposit(ada)
		r := l.restore(b)
		first := r.callByID("DELETE", later, "").want(t, 200, "").body
		if !strings.Contains(first, `"unknown":true`) || r.callByID("DELETE", later, "").body != first {
			t.Errorf("got %s, and want the same again", first)
		}
		if got := r.callByID("DELETE", known, "").want(t, 200, "").body; strings.Contains(got, "unknown") {
			t.Errorf("got %s", got)
		}
	})
}

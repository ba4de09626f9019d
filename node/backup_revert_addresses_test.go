package node_test

import (
	"testing"
	"time"
)

func TestARevertGivesAnEmailWithTwoOwnersInBackupsToTheActiveOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		left := b.person("p")
		b.save()
		backups := []saved{b.backup}
		var returned deposited
		b.damage("delayed", func() {
			b.patch(left, undefined)
			b.scheduleErasure(left)
			returned = b.person("p")
			b.save()
			b.patch(returned, undefined)
		})
		b.sendAll(append(backups, b.backup)...)
		for _, b.order.DryRun = range []bool{true, false} {
			b.wantResults(map[deposited]string{left: "display_name value-taken", returned: "display_name email"})
		}
		b.wantValues(map[deposited]string{returned: "p p"})
	})
}

func TestARevertTakesAnEmailBackFromAListedPersonWhoAwaitsErasure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		owner := b.person("o")
		b.save()
		left := b.person("l")
		b.damage("delayed", func() {
			b.patch(owner, undefined)
			b.patch(left, withEmail("o@example.org"))
		})
		b.scheduleErasure(left)
		b.wantResults(map[deposited]string{owner: "display_name email", left: "not-in-backup"})
		b.wantValues(map[deposited]string{owner: "o o"})
	})
}

func TestARevertSkipsOnlyTheFieldThatWasDamagedBeforeEveryBackup(t *testing.T) {
	if testing.Short() {
		t.Skip("four minutes of heartbeats take long")
	}
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		p := b.person("p")
		<-time.After(2 * time.Minute)
		b.damage("delayed", func() {
			b.patch(p, withName("undefined"))
			<-time.After(2 * time.Minute)
			b.save()
			b.patch(p, undefined)
		})
		b.sendAll(b.backup)
		b.wantResults(map[deposited]string{p: "email not-in-backup"})
		b.wantValues(map[deposited]string{p: "undefined p"})
	})
}

package node_test

import (
	"slices"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
)

// loseLogin schedules a person's erasure as the principal delayed, and returns the second person that their login creates.
func (b *revertCluster) loseLogin(first deposited, who string) deposited {
	b.scheduleErasure(first, asDelayed...)
	return b.logIn(201, who)
}

func TestARevertCopiesNoDamagedEmailFromASuccessorToTheFirstPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		saved, owner := b.logIn(201, "s"), b.person("o")
		b.save()
		newer := b.logIn(201, "n")
		b.damage("delayed", func() {
			b.patch(owner, undefined)
			b.patch(b.loseLogin(saved, "s"), withEmail("o@example.org"))
			b.patch(b.loseLogin(newer, "n"), withEmail("wrong@example.org"))
		})
		b.order.TakeBack = true
		for _, b.order.DryRun = range []bool{true, false} {
			b.wantResults(map[deposited]string{saved: "email cancelled", owner: "display_name email", newer: "value-taken cancelled"})
		}
		b.wantFound(hasEmail("s@example.org"), only(saved))
		b.wantFound(hasEmail("o@example.org"), only(owner))
		b.wantFound(hasEmail("wrong@example.org"), nil)
	})
}

func TestASecondRevertLeavesTheSecondPersonAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		first := b.logIn(201, "s")
		b.save()
		backups := []saved{b.backup}
		b.damage("delayed", func() {
			second := b.loseLogin(first, "s")
			b.save()
			b.scheduleErasure(second, asDelayed...)
		})
		b.sendAll(append(backups, b.backup)...)
		b.order.TakeBack = true
		b.wantResults(map[deposited]string{first: "email cancelled"})
		b.wantResults(nil)
	})
}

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

func TestASecondRevertKeepsTheAddressThatWasTakenBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		first := b.logIn(201, "s")
		b.save()
		b.damage("delayed", func() {
			b.patch(first, undefined)
			b.scheduleErasure(b.loseLogin(first, "s"), asDelayed...)
		})
		b.post("", 201, sourceWithEmail("s", "", "new@example.org"))
		b.order.TakeBack = true
		for range 2 {
			_, err := b.revert(b.backup.data)
			b.must(err)
			b.wantFound(hasEmail("new@example.org"), only(first))
			b.order.People = slices.DeleteFunc(b.order.People, func(d sysapi.Damage) bool { return d.ID != first.ID })
		}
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

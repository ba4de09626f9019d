package node_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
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
		b.wantResults(map[deposited]string{left: "display_name value-taken", returned: "display_name email"})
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
		if !b.cancelErasure(left).ValueTaken {
			t.Error("the person who has lost the address is not marked")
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

func TestARevertWithoutAnApprovalConfirmsNoGuess(t *testing.T) {
	bubble(t, func(t *testing.T) {
		unique := func(cfg *node.InitConfig) { cfg.Schema = with(devConfig(), withUniqueEmail).Schema }
		b := &revertCluster{testCluster: newCluster(t, options{disk: "continuous", custodians: true, init: unique, config: withAuditFile(t)})}
		as := b.createWithApprovals(2, sysapi.Grant{Name: "site", Actions: []string{"deposit", "update"}, AllFields: true})
		await(t, "the unique field takes values", func() bool { return b.call("POST", "/v1/subjects", ada, as...).status == 201 })
		d := b.deposit(withEmail("old@example.org"), as...)
		b.save()
		b.damage("site", func() { b.callSubject("PATCH", d, "", withEmail("new@example.org"), as...).want(t, 200, "") })

		var refusal error
		for _, guess := range []string{"wrong@example.org", "old@example.org"} {
			b.deposit(withEmail(guess), as...)
			b.order.DryRun = true
			b.wantResults(map[deposited]string{d: "email"})
			b.order.DryRun = false
			b.order.People[0].Last = b.tick() // a new request
			_, refusal = b.revert(b.backup.data)
			if !errors.Is(refusal, cloakroom.ErrApproval) || !strings.Contains(refusal.Error(), "1 listed, 1 reverted") {
				t.Fatalf("after the guess %s: got %v, want a request that counts one person as reverted", guess, refusal)
			}
		}
		b.approveRefused(refusal.Error())
		b.wantResults(map[deposited]string{d: "value-taken"})
	})
}

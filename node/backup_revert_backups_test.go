package node_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
)

// sendAll makes the next reverts send these backups, for the list as it is now.
func (b *revertCluster) sendAll(backups ...saved) {
	b.order.Backups, b.backup.data = nil, nil
	for _, s := range backups {
		b.order.Backups = append(b.order.Backups, sysapi.RevertBackup{Part: sysapi.DamageHash(b.order.People), Hash: fmt.Sprintf("%x", s.Hash[:]), Size: s.Size, Completed: s.Completed()})
		b.backup.data = append(b.backup.data, s.data...)
	}
}

// edit writes as the person would, through another principal than that of the damage.
func (b *revertCluster) edit(d deposited, body string) {
	b.t.Helper()
	b.callSubject("PATCH", d, "", body).want(b.t, 200, "")
}

func TestARevertTakesEachFieldFromTheNewestBackupBeforeItsDamage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		var backups []saved
		save := func() { b.save(); backups = append(backups, b.backup) }
		early, edited, twoFields, repaired, lost, x, y := b.person("a"), b.person("e"), b.person("t"), b.person("r"), b.person("l"), b.person("x"), b.person("y")
		erased := b.person("f")
		save()
		var newer deposited
		b.damage("delayed", func() {
			for _, d := range only(early, twoFields, repaired, lost) {
				b.patch(d, withName("undefined"))
			}
			b.patch(x, withEmail("nobody@example.org"))
			newer = b.person("n")
			b.edit(edited, withName("edited"))
			b.edit(twoFields, withEmail("edited@example.org"))
			b.edit(repaired, withName("repaired"))
			b.callSubject("DELETE", erased, "/fields?fields=email", "").want(t, 200, "")
			b.edit(erased, withEmail("again@example.org"))
			save()
			b.edit(lost, withName("repaired"))
			for _, d := range only(early, edited, twoFields, repaired, newer, erased) {
				b.patch(d, undefined)
			}
			b.patch(lost, withName("undefined"))
			b.patch(y, withEmail("x@example.org"))
			save()
			b.patch(x, withEmail("y@example.org"))
			for range 6 {
				b.patch(early, withName("undefined"))
			}
		})
		b.sendAll(backups...)
		const both = "display_name email"
		for _, b.order.DryRun = range []bool{true, false} {
			b.wantResults(map[deposited]string{early: both, edited: both, twoFields: both, repaired: both + " changed-since", newer: both, erased: both, lost: "changed-before", x: "email", y: "email"})
		}
		b.wantValues(map[deposited]string{early: "a a", edited: "edited e", twoFields: "t edited", repaired: "repaired r", newer: "n n", erased: "f again", lost: "undefined l", x: "x x", y: "y y"})
		b.wantResults(map[deposited]string{lost: "changed-before", repaired: "changed-since"})
		b.order.Overwrite = true // the application may only have saved the damaged name again
		b.wantResults(map[deposited]string{lost: "display_name", repaired: "display_name"})
		b.wantValues(map[deposited]string{lost: "l l", repaired: "r r"})

		b.order.Backups[1].Completed = b.order.Backups[2].Completed
		b.wantRefusal(b.backup.data, "not the one that the order names")
		b.sendAll(backups[1], backups[0])
		b.wantRefusal(b.backup.data, "oldest backup first")
		b.sendAll(backups...)
		b.wantRefusal(b.backup.data[:len(b.backup.data)-3000], "cut short")
	})
}

func TestARevertSkipsOnlyThePeopleWhoseBackupNeedsARetiredKey(t *testing.T) {
	if testing.Short() {
		t.Skip("a rotation takes long")
	}
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		before, after := b.person("b"), b.person("a")
		b.save()
		retired := b.backup
		b.damage("delayed", func() {
			b.patch(before, withName("undefined"))
			rotate(t, b.node)
			await(t, "the old key is retired", func() bool { b.save(); return hasOnlyEpoch(b.node, 2) })
			b.patch(after, withName("undefined"))
		})
		b.sendAll(retired, b.backup)
		b.wantResults(map[deposited]string{before: "not-in-backup", after: "display_name"})
	})
}

func TestARevertReportsDamageThatItCannotUndoAndOmitsUnharmedPeople(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		added, stale, same, corrected, tied := b.deposit(withName("a")), b.person("s"), b.person("u"), b.person("c"), b.person("t")
		b.save()
		b.edit(added, withEmail("added@example.org"))
		b.edit(stale, withEmail("new@example.org"))
		b.damage("delayed", func() {
			b.patch(added, `{"fields":{"email":null}}`)
			b.patch(stale, withEmail("s@example.org"))
			b.patch(same, withName("u"))
			b.patch(corrected, withName("undefined"))
			b.tie(tied, sourceMember(issuer, "wrong"), asDelayed...).want(t, 200, "")
		})
		b.edit(corrected, withName("c"))
		for _, b.order.Overwrite = range []bool{false, true} {
			b.wantResults(map[deposited]string{added: "changed-before", stale: "changed-before", tied: "cannot-undo"})
		}
	})
}

func TestOneApprovalCoversAllListsAndBackupsOfARevertButNoOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := &revertCluster{testCluster: newCluster(t, options{disk: "continuous", custodians: true, config: withAuditFile(t)})}
		older, newer := takeBackup(t, b.node, full), takeBackup(t, b.node, full)
		at := b.tick()
		var pairs []sysapi.RevertBackup
		use := func(part int, backups ...saved) {
			b.order.People = []sysapi.Damage{{ID: fmt.Sprintf("00000000-0000-4000-8000-%012d", part), First: at, Last: at}}
			b.sendAll(backups...)
		}
		revert := func() error { b.order.Backups = pairs; _, err := b.revert(b.backup.data); return err }
		use(1, older, newer)
		pairs = b.order.Backups
		use(2, newer)
		pairs = append(pairs, b.order.Backups...)

		err := revert()
		if !errors.Is(err, cloakroom.ErrApproval) || strings.Count(err.Error(), "with the backup "+pairs[1].Hash) != 2 || !strings.Contains(err.Error(), pairs[0].Hash) {
			t.Fatalf("got %v, want a request that names three pairs", err)
		}
		_, err = b.node.Operators().Decide(t.Context(), "access-1", regexp.MustCompile(`sha256:\w+`).FindString(err.Error()), false)
		b.must(err)
		b.must(revert())
		use(1, older, newer)
		b.must(revert())
		use(3, newer)
		if err := revert(); !errors.Is(err, cloakroom.ErrMalformed) {
			t.Errorf("a part that is not named: got %v", err)
		}
		use(2, newer)
		b.order.Overwrite = true
		if err := revert(); !errors.Is(err, cloakroom.ErrApproval) || !strings.Contains(err.Error(), "Overwrite") {
			t.Errorf("got %v, want a request that names the overwriting", err)
		}
	})
}

func TestBackupsThatArriveAfterTheRequestNeedNoFurtherApproval(t *testing.T) {
	for asked := 1; asked <= 2; asked++ {
		runBubble(t, fmt.Sprint(asked, " backups at the request"), func(t *testing.T) {
			b := &revertCluster{testCluster: newCluster(t, options{disk: "continuous", custodians: true, config: withAuditFile(t)})}
			as := b.createWithApprovals(2, sysapi.Grant{Name: "script", Actions: []string{"deposit", "update"}, AllFields: true})
			d := b.deposit(withName("Ada"), as...)
			var backups []saved
			save := func() { b.save(); backups = append(backups, b.backup) }
			save()
			from := b.tick()
			b.callSubject("PATCH", d, "", withName("undefined"), as...).want(t, 200, "")
			save()
			save()
			b.order.People = []sysapi.Damage{{ID: d.ID, First: from, Last: from.Add(time.Hour)}}
			b.order.Parts = []string{sysapi.DamageHash(b.order.People)}
			b.sendAll(backups[:asked]...)
			if asked == 1 {
				b.order.Backups = nil // as the command line sends it
			}
			_, refusal := b.revert(b.backup.data)
			b.approveRefused(fmt.Sprint(refusal))
			<-time.After(2 * time.Second)
			backups = backups[:asked+1] // the last one was still on its way to the folder
			save()
			b.sendAll(backups...)
			b.wantResults(map[deposited]string{d: "display_name"})
		})
	}
}

func TestALaterLoginDoesNotBlockTheRevertOfAFieldThatItDidNotWrite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		domain, fill := b.post("", 201, upsertBody("d", "", "d")), b.post("", 201, upsertBody("f", "", "f"))
		b.save()
		b.damage("delayed", func() {
			b.patch(domain, withName("undefined"))
			b.patch(fill, withName("undefined"))
		})
		b.post("", 201, upsertBody("d", "shop", "d"))
		b.post("?fill=true", 200, sourceWithEmail("f", "", "f@example.org"))
		b.wantResults(map[deposited]string{domain: "display_name", fill: "display_name"})
		b.wantValues(map[deposited]string{domain: "d <nil>", fill: "f f"})
	})
}

package node_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
)

func TestARevertKeepsErasuresThatWereRequestedOutsideTheRevertedDamage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		before, after, withdrawn := b.person("b"), b.person("a"), b.person("w")
		<-time.After(time.Until(time.Now().Truncate(time.Second).Add(time.Second))) // what follows is within one second
		b.scheduleErasure(before)
		b.save()
		b.scheduleErasure(withdrawn)
		b.cancelErasure(withdrawn)
		b.damage("delayed", func() {
			for _, d := range only(before, after, withdrawn) {
				b.scheduleErasure(d, asDelayed...)
			}
		})
		b.scheduleErasure(after)
		b.wantResults(map[deposited]string{before: "erasure-stands", after: "erasure-stands", withdrawn: "cancelled"})
		b.wantResults(map[deposited]string{before: "erasure-stands", after: "erasure-stands"})
		b.wantErasure("scheduled", before)
		b.wantErasure("scheduled", after)
	})
}

func TestAnErasureRequestedDuringARevertStaysScheduled(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk take long")
	}
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 3)
		var people []deposited
		for i := range 12 {
			people = append(people, b.deposit(withName(fmt.Sprint("p", i))))
		}
		b.save()
		b.damage("delayed", func() {
			for _, d := range people {
				b.patch(d, withName("undefined"))
				b.scheduleErasure(d, asDelayed...)
			}
		})
		var wishes sync.WaitGroup
		for i, d := range people {
			wishes.Go(func() {
				<-time.After(time.Duration(4+i) * time.Millisecond)
				b.nodes["n2"].callErasure("POST", "", "", d)
			})
		}
		_, err := b.revert(b.backup.data)
		b.must(err)
		wishes.Wait()
		for _, d := range people {
			b.wantErasure("scheduled", d)
		}
	})
}

func TestARevertLiftsTheBlocksOfItsErasures(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		d := b.logIn(201, "s")
		b.save()
		b.damage("dev", func() { b.callErasure("POST", "?block_source=true", "scheduled", d) })
		b.wantResults(map[deposited]string{d: "cancelled"})
		if flags := b.node.DirectoryView().Flags.Len(); flags != 0 {
			t.Errorf("%d flags are left", flags)
		}
	})
}

func TestOnlyStaffBringBackAPersonWhoseAddressWasTaken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		first := b.person("p")
		b.save()
		b.damage("delayed", func() {
			b.patch(first, withName("undefined"))
			b.scheduleErasure(first, asDelayed...)
		})
		second := b.person("p")
		passesOver := func() {
			t.Helper()
			for _, b.order.DryRun = range []bool{true, false, false} {
				b.wantResults(map[deposited]string{first: "marked"})
			}
			b.wantErasure("scheduled", first)
		}
		passesOver()
		b.scheduleErasure(second)
		passesOver()
		b.callSubject("DELETE", second, "", "").want(t, 200, "")
		b.order.Overwrite = true
		passesOver() // although the address is free

		third := b.person("p")
		if !b.cancelErasure(first).ValueTaken {
			t.Error("the cancellation does not warn")
		}
		b.wantResults(map[deposited]string{first: "display_name value-taken"})
		b.scheduleErasure(third)
		b.wantResults(map[deposited]string{first: "email"})
		b.cancelErasure(third)
		b.wantValues(map[deposited]string{first: "p p", third: "p <nil>"})
	})
}

func TestARevertPassesOverAMarkedPersonWhoseShardWasLost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		first := b.person("p")
		b.save()
		b.damage("dev", func() { b.scheduleErasure(first) })
		b.person("p")
		b.kill("n1")
		b.must(b.loseShards())
		b.giveShares(b.startSealed()).waitReady()
		_, err := b.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		b.must(err)
		b.order.AcceptGaps = true
		b.wantResults(map[deposited]string{first: "marked"})
		b.wantValues(map[deposited]string{first: "<nil> <nil>"})
	})
}

func TestAPersonWhoseAddressIsTakenDuringARevertStaysHidden(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk take long")
	}
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 3)
		people := b.scheduleAsDamage()
		var signUps sync.WaitGroup
		statuses := make([]int, len(people))
		for i := range people {
			signUps.Go(func() {
				<-time.After(time.Duration(i) * time.Millisecond)
				statuses[i] = b.nodes["n2"].call("POST", "/v1/subjects", withEmail(fmt.Sprint("p", i, "@example.org"))).status
			})
		}
		done, err := b.revert(b.backup.data)
		b.must(err)
		signUps.Wait()
		t.Log("the sign-ups got", statuses)
		for _, p := range done.People {
			i := slices.IndexFunc(people, func(d deposited) bool { return d.ID == p.ID })
			_, marked := p.Skipped[sysapi.SkipMarked]
			if marked == p.Cancelled || statuses[i] == 201 && !marked {
				t.Errorf("the sign-up got %d, and the revert %+v", statuses[i], p)
			}
			if marked {
				b.wantErasure("scheduled", people[i])
			}
		}
	})
}

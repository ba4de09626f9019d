package node_test

import (
	"fmt"
	"sync"
	"testing"
	"time"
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

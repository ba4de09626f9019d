package node_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// scheduleAsDamage logs 12 people in, and lets the script overwrite their names and schedule their erasure.
func (b *revertCluster) scheduleAsDamage() (people []deposited) {
	for i := range 12 {
		people = append(people, b.logIn(201, fmt.Sprint("p", i)))
	}
	b.save()
	b.damage("dev", func() {
		for _, d := range people {
			b.edit(d, withName("undefined"))
			b.scheduleErasure(d)
		}
	})
	return people
}

// awaitCancellation returns when fewer than n people await erasure. It looks more often than a message travels.
func (b *revertCluster) awaitCancellation(n int) {
	for tries := 0; b.node.DirectoryView().Flags.Count(directory.ScheduledErasure) >= n && tries < 100_000; tries++ {
		<-time.After(50 * time.Microsecond)
	}
}

func TestAnErasureRequestedDuringAFailingRevertStaysScheduled(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk take long")
	}
	for _, failure := range []string{"the node with the requests dies", "the caller leaves"} {
		t.Run(failure, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				b := startRevertCluster(t, 3)
				people, n2 := b.scheduleAsDamage(), b.nodes["n2"].clientWith(allToken, nil)
				ctx, leave := context.WithCancel(t.Context())
				defer leave()
				var others sync.WaitGroup
				confirmed := make([]bool, len(people))
				for i, d := range people[1:] {
					others.Go(func() {
						<-time.After(time.Duration(i) * time.Millisecond)
						_, err := n2.ScheduleErasure(t.Context(), idOf(t, d.ID), "")
						confirmed[i+1] = err == nil
					})
				}
				others.Go(func() {
					if b.awaitCancellation(len(people)); failure == "the caller leaves" {
						leave()
					} else {
						b.kill("n2")
					}
				})
				_, err := b.node.Revert(ctx, "operator", io.MultiReader(strings.NewReader(quoted(b.order)+"\n"), bytes.NewReader(b.backup.data)))
				others.Wait()
				b.wantOutcomes()
				if err == nil || !slices.Contains(confirmed, true) {
					t.Errorf("the revert has returned %v, and these requests were confirmed: %v", err, confirmed)
				}
				for i, d := range people {
					if confirmed[i] {
						b.wantErasure("scheduled", d)
					}
				}
			})
		})
	}
}

func TestARevertReportsAPersonAsFailedIfAHoldBlocksTheTakeBack(t *testing.T) {
	if testing.Short() {
		t.Skip("three nodes on disk take long")
	}
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 3)
		people := b.scheduleAsDamage()
		var holds sync.WaitGroup
		for i := range people {
			second := b.logIn(201, fmt.Sprint("p", i))
			holds.Go(func() {
				b.awaitCancellation(len(people))
				b.setFlags(second, `{"hold":true}`)
			})
		}
		b.order.TakeBack = true
		done, err := b.revert(b.backup.data)
		b.must(err)
		holds.Wait()
		refused := slices.DeleteFunc(done.People, func(p sysapi.RevertedPerson) bool { return p.TakenBack })
		if len(refused) == 0 || slices.ContainsFunc(refused, func(p sysapi.RevertedPerson) bool { return p.Skipped[sysapi.SkipFailed] == nil }) {
			t.Errorf("got %+v, want some people, all of whom have failed", refused)
		}
	})
}

func TestARevertListsTheEditsOfASuccessorThatItDoesNotCopyBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := startRevertCluster(t, 1)
		people := b.scheduleAsDamage()
		b.edit(b.logIn(201, "p0"), withName("Ada King"))
		b.edit(b.logIn(201, "p1"), withEmail("moves@example.org"))
		b.logIn(201, "p2")
		b.order.TakeBack = true
		for _, b.order.DryRun = range []bool{true, false, false, true} {
			done, err := b.revert(b.backup.data)
			b.must(err)
			for _, p := range done.People {
				if got, want := strings.Join(p.Skipped["not-copied"], " "), map[string]string{people[0].ID: "display_name"}[p.ID]; got != want {
					t.Errorf("dry run %v: got the fields %q, want %q", b.order.DryRun, got, want)
				}
			}
		}
	})
}

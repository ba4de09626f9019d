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

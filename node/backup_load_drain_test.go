package node_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"cloakroom"
)

func TestTheLoaderLeavesOnlyIfAnotherNodeCanTakeOver(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it drains one of four nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newMemoryCluster(t, 4, 1)
		ctx := t.Context()
		operators := s.nodes["n3"].node.Operators()
		wantRefusal := func(text string) {
			t.Helper()
			for _, err := range []error{operators.Drain(ctx, "operator", "n1", false, false), operators.Remove(ctx, "operator", "n1", false)} {
				if !errors.Is(err, cloakroom.ErrConflict) || !strings.Contains(err.Error(), text) {
					t.Fatalf("got %v, want a refusal with %q", err, text)
				}
			}
		}
		wantRefusal("recovery.backups")
		s.must(operators.Drain(ctx, "operator", "n1", true, false))
		s.must(operators.Drain(ctx, "operator", "n1", false, true))

		own := new(backupDisk)
		s.restart(s.nodes["n2"], own.loadAt("n2")).waitReady()
		s.waitSettled()
		wantRefusal("n2: /backups/ has no backup yet")
		own.save(s.nodes["n2"])
		s.must(operators.Drain(ctx, "operator", "n2", false, false))
		s.pause(time.Second)
		wantRefusal("recovery.backups")
		s.must(operators.Drain(ctx, "operator", "n2", false, true))
		s.must(operators.Drain(ctx, "operator", "n1", false, false))
		own.setAway(true)
		wantRefusal(errDiskAway.Error())
		own.setAway(false)

		s.add(s.nodes["n3"], 2)
		s.save() // only the leaving node has this one
		stopJob := own.runJob(t, s.nodes["n2"])
		awaitSlowly(t, "n1 is removed", func() bool { return operators.Remove(ctx, "operator", "n1", false) == nil })
		s.pause(10 * time.Second)
		stopJob()
		s.kill("n1")
		delete(s.configs, "n1")
		s.powerCut("n2")
		s.wantPeople(s.nodes["n2"], len(s.people))
	})
}

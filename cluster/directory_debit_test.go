package cluster

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// timeDebit sends an empty debit, and returns how long that took.
func (n *testNode) timeDebit(t *testing.T) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	begun := time.Now()
	_, err := n.Budgets().Debit(ctx, directory.Debit{})
	return time.Since(begun), err
}

func TestADebitWaitsForAnElectionButNotForALostMajority(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		h.awaitDirectoryVoters(3)
		advance(10 * time.Second)
		leader := h.directoryLeader()
		others := slices.DeleteFunc(h.names(), func(name string) bool { return name == leader })
		n := h.node(others[0])
		h.kill(leader)
		advance(100 * time.Millisecond) // the connection has closed, and no election has begun
		if _, err := n.timeDebit(t); err != nil {
			t.Fatalf("during an election: %v", err)
		}
		h.kill(others[1])
		advance(time.Second)
		took, err := n.timeDebit(t)
		if !errors.Is(err, cloakroom.ErrBudgetUnavailable) || took < 2*time.Second || took > 6*time.Second {
			t.Errorf("as the outage begins: got %v after %v, want a refusal once an election would be over", err, took)
		}
		if took, err := n.timeDebit(t); !errors.Is(err, cloakroom.ErrBudgetUnavailable) || took > 0 {
			t.Errorf("later: got %v after %v, want a refusal at once", err, took)
		}
	})
}

func TestNoRequestWaitsForAShardThatHasLongLostItsMajority(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		h.awaitTolerance(1)
		h.kill("n1")
		h.kill("n2")
		advance(7 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begun := time.Now()
		_, readErr := h.node("n3").readLeased(ctx, 0, 1)
		for _, err := range []error{readErr, h.node("n3").deposit(ctx, 0, 1, "v")} {
			if took := time.Since(begun); !errors.Is(err, cloakroom.ErrUnavailable) || took > 0 {
				t.Errorf("got %v after %v, want a refusal at once", err, took)
			}
		}
	})
}

func TestADebitTakesOneEntryAndFollowersApplyItAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		h.awaitDirectoryVoters(3)
		advance(2 * time.Second)
		synctest.Wait()
		leader := h.node(h.directoryLeader())
		want := leader.groups.Dir.Member().Replica.Progress().Last + 1
		if _, err := leader.timeDebit(t); err != nil {
			t.Fatal(err)
		}
		advance(20 * time.Millisecond)
		for _, name := range h.names() {
			if got := h.node(name).groups.Dir.Member().Replica.Progress(); got.Last != want || got.Applied != want {
				t.Errorf("%s: got %+v, want %d entries, all applied", name, got, want)
			}
		}
	})
}

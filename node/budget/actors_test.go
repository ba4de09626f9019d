package budget

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

// laggingDirectory grants every claim, and its replica has applied none of them yet.
type laggingDirectory struct{ Directory }

func (laggingDirectory) Claim(context.Context, directory.Claim) (directory.Allowance, error) {
	return directory.Allowance{}, nil
}

func (laggingDirectory) Spending() *directory.Spending { return new(directory.Spending) }

func TestAnActorsPeopleCountBeforeTheReplicaKnowsThem(t *testing.T) {
	budgets, err := directory.ParseBudgets([]string{"1/1h"})
	g := New(laggingDirectory{}, func() time.Duration { return time.Hour })
	if err := errors.Join(err, g.ChargeActor(t.Context(), "desk", 100, budgets, directory.Persons{1})); err != nil {
		t.Fatal(err)
	}
	over := &Exceeded{Budget: budgets[0], Actor: true}
	for actor, want := range map[uint64][]bool{100: {true, false}, 200: {false, false}} {
		if got := g.Counted("desk", actor, over, directory.Persons{1, 2}); !slices.Equal(got, want) {
			t.Errorf("actor %d: counted %v, want %v", actor, got, want)
		}
	}
}

//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"cloakroom/internal/test/uniquetest"
)

// A leader of 0.11.0 stores a reservation, and today's keeps it in memory. Writers at both kinds of node compete for the
// same values, while leads pass between the two kinds: by a pause, by a crash, and by the balancing afterwards.
func TestIntegrationNoUniqueValueIsHeldTwiceBesideOlderNodes(t *testing.T) {
	integration(t)
	t.Parallel()
	old, today := buildRelease(t, eleventhRelease), program(t, "")
	f := newFleet(t, nil)
	f.Program = old
	f.Shards = 6
	withoutSecretPages(t)
	n1 := f.BootstrapThree()
	race := raceForBadges(t, f)
	n2, n3 := f.Node("n2"), f.Node("n3")
	replaceProgram(t, n2, today, today)

	stop := sync.OnceFunc(race.Start(8))
	defer stop()
	awaitValues := func() {
		t.Helper()
		want := race.Given() + 60
		Await(t, time.Minute, func() error {
			if given := race.Given(); given < want {
				return fmt.Errorf("%d values are given, want %d", given, want)
			}
			return nil
		})
	}
	for _, paused := range []*Node{n2, n1} {
		awaitShardLeaders(t, n3, ledByBoth("n2"))
		awaitValues()
		paused.Process().Pause()
		awaitShardLeaders(t, n3, func(names []string) bool { return !slices.Contains(names, paused.Name) })
		paused.Process().Resume()
		awaitValues()
	}
	n3.Process().Kill()
	awaitValues()
	n3.Run("") // with today's program, so that the old one is in the minority
	awaitShardLeaders(t, n2, ledByBoth("n1"))
	awaitValues()
	stop()

	Await(t, defaultTimeout, func() error {
		faults, ok := race.Check()
		if !ok {
			return errors.New("the people cannot be read")
		}
		report(t, "wrong", faults)
		return nil
	})
	t.Logf("%d values given", race.Given())
}

// raceForBadges declares a unique field, and returns a race for its values at n1, n2 and n3.
func raceForBadges(t *testing.T, f *Fleet) *uniquetest.Race {
	nodes := []*Node{f.Node("n1"), f.Node("n2"), f.Node("n3")}
	worker := f.Principal(nodes[0], "worker", workerGrant...)
	storeProtectedValues(t, f, worker)
	client := f.Client()
	client.Timeout = time.Second // so that a paused node does not hold all writers
	t.Cleanup(client.CloseIdleConnections)
	send := func(at int, method, path, body string) (int, []byte) {
		var headers []string
		if method == http.MethodPost {
			headers = []string{"Cloakroom-Consistency", "linearizable"}
		}
		a := nodes[at%len(nodes)].send(client, worker, method, path, body, headers...)
		return a.code, a.body
	}
	return &uniquetest.Race{Send: send, Field: "badge", Pause: 10 * time.Millisecond, Rand: rand.New(rand.NewPCG(1, 1))}
}

// ledByBoth returns the condition that one node leads some shards, and others the rest.
func ledByBoth(one string) func(names []string) bool {
	return func(names []string) bool {
		return slices.Contains(names, one) && slices.ContainsFunc(names, func(name string) bool { return name != one })
	}
}

// awaitShardLeaders waits until a node knows a leader of each shard, and their names are as wanted.
func awaitShardLeaders(t *testing.T, at *Node, wanted func(names []string) bool) {
	t.Helper()
	Await(t, time.Minute, func() error {
		groups, err := at.Groups()
		if err != nil {
			return err
		}
		var names []string
		for _, shard := range groups.Shards {
			names = append(names, shard.Leader)
		}
		if slices.Contains(names, "") || !wanted(names) {
			return fmt.Errorf("the leaders are %q", names)
		}
		return nil
	})
}

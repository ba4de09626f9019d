package node_test

import (
	"fmt"
	"sync"
	"testing"
)

// Every leader reads its reservations, but none can search.
func TestNoNewUniqueValueIsGivenWhileAShardHasNoIndex(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts two nodes, and waits for their indexes in vain")
	}
	bubble(t, func(t *testing.T) {
		nodes := startWithoutIndexes(t, 2, 1)
		nodes[1].call("POST", "/v1/subjects", withEmail("ada@example.org")).want(t, 503, "unavailable")
	})
}

func TestATakenValueIsNotFreeWhileTheLeaderOfItsOwnerDoesNotAnswer(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts three nodes, and waits for an election")
	}
	bubble(t, func(t *testing.T) {
		nodes := startWithoutIndexes(t, 3, 3)
		for _, h := range nodes {
			h.awaitIndex()
		}
		const owners = 8 // so that some of their rivals are in shards that keep their leaders
		address := func(i int) string { return withEmail(fmt.Sprint(i, "@example.org")) }
		for i := range owners {
			nodes[0].callSubject("PATCH", nodes[0].personIn(0), "", address(i)).want(t, 200, "")
		}
		nodes[0].crash()
		var rivals sync.WaitGroup
		for i := range 2 * owners {
			rivals.Go(func() {
				if a := nodes[1+i/owners].call("POST", "/v1/subjects", address(i%owners)); a.status != 409 && a.status != 503 {
					t.Errorf("a taken address: status %d", a.status)
				}
			})
		}
		rivals.Wait()
	})
}

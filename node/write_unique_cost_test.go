package node_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"cloakroom/node"
)

// otherLeaders counts the other nodes that lead a shard.
func (h *testNode) otherLeaders(nodes []*testNode) (count int) {
	for _, other := range nodes {
		if led, _ := other.node.LedShards(); led > 0 && other != h {
			count++
		}
	}
	return count
}

func TestANewUniqueValueWaitsForOneCommit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		logs := newSlowLogs("/shards/")
		unique := func(cfg *node.InitConfig) { cfg.Schema = with(devConfig(), withUniqueEmail).Schema }
		s := newCluster(t, options{disk: "continuous", config: logs.use, init: unique})
		s.deposit(withEmail("first@example.org"))
		const commit = 10 * time.Millisecond
		logs.delay.Store(int64(commit))
		defer logs.delay.Store(0)
		began := time.Now()
		s.deposit(withEmail("second@example.org"))
		if took := time.Since(began); took < commit || took >= 2*commit {
			t.Errorf("the deposit took %v on the fake clock, and a commit takes %v", took, commit)
		}
	})
}

func TestNewUniqueValuesAskEachLeaderOnceAndShareThatCall(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts three nodes")
	}
	bubble(t, func(t *testing.T) {
		nodes := startLoginCluster(t, 3, 3)
		h := nodes[0]
		leaders := h.otherLeaders(nodes)
		if made := h.countCalls(func() { h.deposit(withEmail("ada@example.org")) }); made != (calls{searches: leaders}) {
			t.Errorf("a new value made %+v, want a search at %d leaders", made, leaders)
		}

		const writers = 32
		atOnce := func(write func(i int)) {
			var running sync.WaitGroup
			for i := range writers {
				running.Go(func() { write(i) })
			}
			running.Wait()
		}
		signUp := func(address string) response { return h.call("POST", "/v1/subjects", withEmail(address)) }
		made := h.countCalls(func() {
			atOnce(func(i int) { signUp(fmt.Sprintf("p%d@example.org", i)).want(t, 201, "") })
		})
		if made.reads > 0 || made.searches >= writers*leaders {
			t.Errorf("%d writers made %+v, want fewer than %d searches", writers, made, writers*leaders)
		}

		atOnce(func(i int) { // a hit in a shared call refuses only the writer whose value it is
			if i%4 == 0 {
				signUp(fmt.Sprintf("p%d@example.org", i)).want(t, 409, "value-taken")
			} else {
				signUp(fmt.Sprintf("q%d@example.org", i)).want(t, 201, "")
			}
		})
	})
}

func TestADeadWritersReservationDelaysARivalForLessThanASecond(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts three nodes")
	}
	bubble(t, func(t *testing.T) {
		nodes := startLoginCluster(t, 3, 3)
		h := nodes[0]
		byShard := map[int]deposited{}
		for len(byShard) < 3 {
			person := h.deposit(withName("Ada"))
			byShard[int(h.node.ShardOf(person.ID))] = person
		}
		for shard, rival := range byShard { // the reservation is in a higher shard than the rival's, in the same, and in a lower one
			address := fmt.Sprintf("p%d@example.org", shard)
			if err := nodes[1].node.AbandonReservation(t.Context(), byShard[1].ID, address); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			h.callSubject("PATCH", rival, "", withEmail(address)).want(t, 200, "")
			if took := time.Since(began); took > time.Second || shard > 0 && took < 500*time.Millisecond {
				t.Errorf("a rival in shard %d took %v on the fake clock", shard, took)
			}
		}
	})
}

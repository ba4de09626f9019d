package groups

import (
	"testing"

	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/replica"
)

// A newer leader may put another configuration at an index where one stood. The voters that were
// cached for the old one must not be used.
func TestVotersCachedForAReplacedConfigurationAreNotUsed(t *testing.T) {
	self := replica.Identity{ID: "own", Addr: "here"}
	r, err := replica.New(replica.Config{Group: "shard 0", Generation: 1, Identity: self, Bootstrap: true, Machine: idleMachine{},
		MapLog: func(n int) ([]byte, error) { return make([]byte, n), nil }, UnmapLog: func([]byte) {}})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := r.AwaitLead(t.Context()); err != nil {
		t.Fatal(err)
	}
	m := &Member{Replica: r}
	m.voters.Store(&voterCache{latest: new(replica.Member), epoch: 1, voters: []confirm.Voter{{Replica: "other", Node: "n9"}}})
	for range 2 { // computed, then cached
		if got, ok := m.Voters(1, func(string) string { return "n1" }); !ok || len(got) != 1 || got[0].Replica != self.ID {
			t.Errorf("voters %v, want this node's replica", got)
		}
	}
}

// idleMachine is the state machine of a replica that gets no entries.
type idleMachine struct{ replica.Machine }

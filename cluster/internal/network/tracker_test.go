package network

import (
	"crypto/rand"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/gossip"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
)

// An answer to a gossip ping counts as heard only if it is from the registered incarnation.
func TestAGossipAnswerMarksOnlyTheRegisteredIncarnationAlive(t *testing.T) {
	lo, err := local.New(local.Config{Node: "n1", Rand: rand.Reader, Uptime: func() time.Duration { return 0 }})
	if err != nil {
		t.Fatal(err)
	}
	lo.Publish(&directory.View{Epoch: 1, Nodes: []directory.NodeInfo{{Name: "n2", Incarnation: "b", State: directory.Member}}})
	tr := &Tracker{local: lo, groups: groups.New(lo), nodes: map[string]*peerState{}}
	tr.RecordGossip(gossip.Member{Node: "n2", Incarnation: "a"})
	tr.RecordGossip(gossip.Member{Node: "nobody", Incarnation: "b"})
	if tr.Alive("n2") {
		t.Error("another incarnation was heard")
	}
	tr.RecordGossip(gossip.Member{Node: "n2", Incarnation: "b"})
	if !tr.Alive("n2") {
		t.Error("the registered incarnation was not heard")
	}
}

package keyscmd

import (
	"testing"
	"time"

	"cloakroom/client"
)

func TestSealCountsOnlyTheNodesThatHaveAnsweredThisCommand(t *testing.T) {
	sealOf := func(other client.SealedNode) client.Seal {
		other.Name = "n2"
		return client.Seal{Nodes: []client.SealedNode{{Name: "n1", Sealed: true, Stored: true}, other}}
	}
	sealedAgo := func(millis int64) client.Seal {
		return sealOf(client.SealedNode{Sealed: true, Stored: true, AgeMillis: millis})
	}
	for name, c := range map[string]struct {
		before, now client.Seal
		want        bool
	}{
		"asked since the start":    {now: sealedAgo(900), want: true},
		"asked before the start":   {now: sealedAgo(1100)},
		"asked at an unknown time": {now: sealedAgo(0)},
		"restarts after answering": {sealedAgo(1), sealOf(client.SealedNode{Reason: client.NotReached, AgeMillis: 1}), true},
		"unsealed after answering": {sealedAgo(1), sealOf(client.SealedNode{Reason: "unsealed", AgeMillis: 1}), false},
	} {
		if got := complete(mergeSeal(c.before, c.now, time.Second)); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

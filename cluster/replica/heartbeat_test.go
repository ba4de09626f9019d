package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestHeartbeatsOfAllGroupsLeaveTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent []time.Time
		begun := time.Now().Truncate(heartbeatInterval).Add(heartbeatInterval)
		<-time.After(time.Until(begun))
		groups := []*transport{newTransport(newStreams("a", nil), hclog.NewNullLogger()), newTransport(newStreams("a", nil), hclog.NewNullLogger())}
		for _, group := range groups {
			defer group.Close()
			group.now = time.Now
			<-time.After(30 * time.Millisecond)
			asked := time.Now()
			if group.awaitHeartbeat("b"); !time.Now().Equal(asked) {
				t.Error("the first heartbeat waits")
			}
		}
		for _, group := range groups {
			group.awaitHeartbeat("b")
			sent = append(sent, time.Now())
		}
		if want := begun.Add(heartbeatInterval); !sent[0].Equal(want) || !sent[1].Equal(want) {
			t.Errorf("sent at %v, want %v", sent, want)
		}

		<-time.After(heartbeatInterval + time.Millisecond) // the response was slow
		asked := time.Now()
		if groups[0].awaitHeartbeat("b"); !time.Now().Equal(asked) {
			t.Errorf("a late heartbeat waits another %v", time.Since(asked))
		}
	})
}

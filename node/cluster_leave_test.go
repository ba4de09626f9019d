package node_test

import (
	"testing"
	"time"
)

// Each reply of a leaving node closes its connection, so a load balancer that still sends requests often has none open.
func TestALeavingNodeLingersWhileRequestsArrive(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		h.deposit(ada)
		began, left := time.Now(), make(chan time.Duration, 1)
		go func() {
			h.node.Leave(10 * time.Second)
			left <- time.Since(began)
		}()
		for range 10 {
			<-time.After(300 * time.Millisecond)
			h.deposit(ada)
		}
		if took := <-left; took < 3*time.Second || took > 4*time.Second {
			t.Errorf("requests arrived for three seconds, and the node left after %v", took)
		}
	})
}

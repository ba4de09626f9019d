package cluster

import (
	"context"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
)

// A slow machine must not make a single node report unknown ids as unavailable.
func TestASingleNodeAnswersASharedReadWhoseTimeIsUp(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *Cluster{
		"without a network": func(t *testing.T) *Cluster { return open(t, func(*Config, *rig) {}).Cluster },
		"with a network":    func(t *testing.T) *Cluster { return newTestCluster(t, 1, 1, nil).nodes["n1"].Cluster },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := start(t)
				late, cancel := context.WithCancel(t.Context())
				cancel()
				var dst command.Records
				parts := []Part{{Tokens: make([]cloakroom.RecordToken, 1), Spans: dst.Extend(1)}}
				if c.ReadShared(late, parts, &dst); parts[0].Err != nil {
					t.Errorf("the shared read: %v", parts[0].Err)
				}
				if c.ReadParts(late, cloakroom.Linearizable, parts, &dst); parts[0].Err != nil {
					t.Errorf("the read of the values: %v", parts[0].Err)
				}
			})
		})
	}
}

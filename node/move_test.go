package node_test

import (
	"strings"
	"testing"

	"cloakroom/node"
)

func TestAllNodesMoveToNewAddresses(t *testing.T) {
	long(t)
	t.Parallel()
	s := newStead(t, 3)
	s.kill("n1", "n2", "n3")
	moved := map[string]string{"n1": freePort(t), "n2": freePort(t), "n3": freePort(t)}
	for name, addr := range moved {
		s.reconfigure(name, func(cfg *node.Config) { cfg.Network, cfg.Moved = &node.Network{Listen: addr}, moved })
		s.start(name)
	}
	s.unseal(s.nodes["n1"])
	for name, c := range s.nodes {
		c.in()
		if got := c.node.ClusterAddr(); got != moved[name] || !strings.Contains(c.logs.String(), "registered at another address") {
			t.Errorf("%s is registered at %s, want %s and a line in the log", name, got, moved[name])
		}
	}
	s.settle()
}

// Right after its stop a node gets the keys without a person, but not at a new address.
func TestAMovedNodeNeedsAnOperatorAndACustodian(t *testing.T) {
	long(t)
	t.Parallel()
	e := openEntrance(t, nil)
	third := e.start(e.newcomerConfig("n3", e.token()))
	third.in()
	c := e.start(e.newcomerConfig("n2", e.token()))
	c.in()
	e.settled(3)
	moved := map[string]string{"n2": freePort(t)}
	c = e.restart(c, func(cfg *node.Config) { cfg.Network, cfg.Moved = &node.Network{Listen: moved["n2"]}, moved })
	if err := c.out(); !strings.Contains(err.Error(), "cluster.moved on the other nodes") {
		t.Error("with only its own word:", err)
	}
	e.first.node.SetMoved(moved)
	third.node.SetMoved(moved)
	c = e.restart(c, nil)
	c.staged(node.Pending)
	e.admit(c)
}

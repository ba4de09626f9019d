package node_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/node/admin"
	"cloakroom/node/operator"
)

func TestAllNodesMoveToNewAddresses(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newDiskCluster(t, 3)
	s.kill("n1", "n2", "n3")
	moved := map[string]string{"n1": freePort(t), "n2": freePort(t), "n3": freePort(t)}
	for name, addr := range moved {
		s.reconfigure(name, func(cfg *node.Config) { cfg.Network, cfg.Moved = &node.Network{Listen: addr}, moved })
		s.start(name)
	}
	s.unseal(s.nodes["n1"])
	for name, c := range s.nodes {
		c.waitReady()
		if got := c.node.ClusterAddr(); got != moved[name] || !strings.Contains(c.logs.String(), "registered at another address") {
			t.Errorf("%s is registered at %s, want %s and a line in the log", name, got, moved[name])
		}
	}
	s.waitSettled()
}

// A node that has just stopped gets the keys without a custodian, unless its address has changed.
func TestAMovedNodeNeedsAnOperatorAndACustodian(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	e := startJoinCluster(t, nil)
	third := e.start(e.joinerConfig("n3", e.token()))
	third.waitReady()
	c := e.start(e.joinerConfig("n2", e.token()))
	c.waitReady()
	e.waitSettled(3)
	moved := map[string]string{"n2": freePort(t)}
	c = e.restart(c, func(cfg *node.Config) { cfg.Network, cfg.Moved = &node.Network{Listen: moved["n2"]}, moved })
	c.waitRefused("If you moved it") // its own word is not enough
	e.first.node.SetMoved(moved)
	third.node.SetMoved(moved)
	c = e.restart(c, nil)
	c.waitStage(node.Pending)
	e.admit(c)
}

// waitRefused waits until the node has asked again and been refused, with that text in its log.
func (c *diskNode) waitRefused(text string) {
	c.t.Helper()
	before := strings.Count(c.logs.String(), text)
	await(c.t, text, func() bool {
		if at := c.node.Stage(); at >= node.Starting {
			c.t.Fatalf("the node is %s:\n%s", at, c.logs)
		}
		return strings.Count(c.logs.String(), text) >= before+refusals
	})
}

// refusals is more lines than one round of asking two nodes logs.
const refusals = 4

// setAddresses calls set-address at a node as a principal. It returns whose approval is still missing.
func setAddresses(t *testing.T, at *node.Node, caller string, addresses map[string]string) string {
	t.Helper()
	service := admin.Moves{Gate: at.Operators().Gate}
	call := operator.Call{Caller: caller, Name: "set-addresses", Any: []operator.Action{operator.Operate, operator.Custody}}
	if err := service.Allow(&call); err != nil {
		t.Fatal(err)
	}
	moves, err := service.SetAddresses(t.Context(), call, addresses)
	if err != nil {
		t.Fatal(err)
	}
	return moves[0].Needs
}

func TestWithCustodiansNobodyMovesOrReplacesANodeAlone(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	e := bootstrapJoinCluster(t)
	e.admit(e.start(e.joinerConfig("n3", e.token())))
	c := e.start(e.joinerConfig("n2", e.token()))
	e.admit(c)
	e.waitSettled(3)
	to, other := freePort(t), freePort(t)
	c = e.restart(c, func(cfg *node.Config) { cfg.Network = &node.Network{Listen: to} })
	for i, step := range []struct{ who, address, needs string }{
		{"operator", to, "custodian"},
		{"operator", other, "custodian"},
		{"custodian-1", to, "operator"},
		{"custodian-2", to, "operator"},
		{"operator", to, ""},
	} {
		if got := setAddresses(t, e.first.node, step.who, map[string]string{"n2": step.address}); got != step.needs {
			t.Fatalf("%+v: needs %q", step, got)
		}
		if i == 0 || i == 3 { // the operator alone, and custodians alone
			c.waitRefused("If you moved it")
			await(t, "who is next", func() bool { return strings.Contains(e.first.node.Operators().Public().Advice, "only the "+step.needs) })
		}
	}
	c.waitReady()
	e.waitSettled(3)
	if audit := e.first.node.AuditLines(); !strings.Contains(audit, `"target":"n2=`+to) {
		t.Error("the address is not in the audit log:\n", audit)
	}

	token := e.token()
	c.close()
	if err := os.RemoveAll(c.cfg.Folder); err != nil {
		t.Fatal(err)
	}
	c = e.restart(c, func(cfg *node.Config) { cfg.JoinToken = token })
	await(t, "the command", func() bool {
		return strings.Contains(c.node.Operators().Public().Advice, "cloakroom nodes remove n2 --dead")
	})
	retryCommand(t, func() error { return e.first.node.RemoveDead(t.Context(), "n2") })
	e.admit(c)
}

func TestNodesAreFoundByTheirKeys(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newDiskCluster(t, 3)
	at := func(name string) string { return s.configs[name].Network.Listen }
	restart := func(addresses map[string]string) {
		s.kill("n1", "n2", "n3")
		for name, addr := range addresses {
			s.reconfigure(name, func(cfg *node.Config) { cfg.Network = &node.Network{Listen: addr} })
			s.start(name)
		}
	}
	up := func() {
		t.Helper()
		for name, c := range s.nodes {
			if c.waitReady(); c.node.ClusterAddr() != at(name) {
				t.Errorf("%s is registered at %s, want %s", name, c.node.ClusterAddr(), at(name))
			}
		}
		s.waitSettled()
	}
	swapped := map[string]string{"n1": at("n2"), "n2": at("n3"), "n3": at("n1")}
	restart(swapped)
	s.unseal(s.nodes["n1"])
	s.await("the whole command", func() bool {
		return strings.HasSuffix(s.nodes["n1"].node.Operators().Public().Advice, "set-address n2="+at("n2")+" n3="+at("n3"))
	})
	s.nodes["n2"].waitRefused("If you moved it") // an unseal is not enough
	setAddresses(t, s.nodes["n1"].node, "operator", swapped)
	up()

	// Two unsealed nodes know only the address of the third, which is sealed and knows neither of
	// theirs.
	restart(map[string]string{"n1": freePort(t), "n2": freePort(t), "n3": at("n3")})
	s.unseal(s.nodes["n1"])
	s.unseal(s.nodes["n2"])
	up()
}

// The node used to join under its name, ask for the keys under its IP address, and be refused.
func TestANameInListenIsAdvertised(t *testing.T) {
	t.Parallel()
	e := startJoinCluster(t, nil)
	cfg := e.joinerConfig("n2", e.token())
	cfg.Network.Listen = strings.Replace(cfg.Network.Listen, "127.0.0.1", "localhost", 1)
	c := e.start(cfg)
	if c.waitReady(); !strings.HasPrefix(c.node.ClusterAddr(), "localhost:") {
		t.Error("registered at", c.node.ClusterAddr())
	}
}

func TestCustodiansMoveAClusterThatHasNoMajority(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	init := initConfig(t)
	init.SinglePerson, init.Shards = false, 1
	made, cfg := mustInit(t, init), folderConfig(init)
	cfg.Network.Listen = freePort(t)
	n1 := runDiskNode(t, cfg)
	n1.waitReady()
	e := &joinCluster{t: t, first: &testNode{t: t, node: n1.node}}
	n2, n3 := e.start(e.joinerConfig("n2", e.token())), e.start(e.joinerConfig("n3", e.token()))
	e.admit(n2)
	e.admit(n3)
	e.waitSettled(3)
	for _, c := range []*diskNode{n1, n2, n3} {
		c.close()
	}
	move := func(cfg *node.Config) { cfg.Network = &node.Network{Listen: freePort(t)} }
	n1, n2 = e.restart(n1, move), e.restart(n2, move)
	n1.waitStage(node.Sealed)
	for _, share := range made.Shares[:2] {
		if _, err := n1.node.Membership().Unseal(t.Context(), []byte(secretText(share))); err != nil {
			t.Fatal(err)
		}
	}
	gate := admin.Moves{Gate: n1.node.Operators().Gate}
	await(t, "n1 refuses a wrong token", func() bool {
		_, err := gate.Authenticate([]byte("wrong"))
		return errors.Is(err, cloakroom.ErrUnauthenticated)
	})
	agree := func(who, needs string) {
		t.Helper()
		at := slices.IndexFunc(made.Tokens, func(r node.RoleToken) bool { return r.Principal == who })
		caller, err := gate.Authenticate([]byte(secretText(made.Tokens[at].Token)))
		if err == nil {
			err = gate.Allow(&operator.Call{Caller: caller, Any: []operator.Action{operator.Operate, operator.Custody}})
		}
		if err != nil {
			t.Fatal(who, err)
		}
		if got := setAddresses(t, n1.node, caller, map[string]string{"n2": n2.cfg.Network.Listen}); got != needs {
			t.Fatalf("after %s it needs %q, want %q", who, got, needs)
		}
	}
	agree("operator", "custodian")
	n2.waitRefused("If you moved it") // the unseal does not replace the custodian
	agree("custodian-1", "")
	n1.waitReady()
	n2.waitReady()
}

package node_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/node"
	"cloakroom/node/internal/admin"
	"cloakroom/node/operator"
)

func TestAllNodesMoveToNewAddresses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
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
	})
}

// A node that has just stopped gets the keys without a custodian, unless its address has changed.
func TestAMovedNodeNeedsAnOperatorAndACustodian(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 1})
		third := e.join("n3")
		third.waitReady()
		c := e.join("n2")
		c.waitReady()
		e.waitSettled()
		moved := map[string]string{"n2": freePort(t)}
		c = e.restart(c, func(cfg *node.Config) { cfg.Network, cfg.Moved = &node.Network{Listen: moved["n2"]}, moved })
		c.waitRefused("If you moved it") // the node's own report that it moved is not enough
		e.node.SetMoved(moved)
		third.node.SetMoved(moved)
		c = e.restart(c)
		c.waitStage(node.Pending)
		e.admit(c)
	})
}

// waitRefused waits until the node has asked again and been refused, with that text in its log.
func (c *testNode) waitRefused(text string) {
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
	service := admin.Moves{Authorizer: at.Operators().Authorizer}
	call := operator.Call{Caller: caller, Name: "set-addresses", Any: []actions.Action{actions.Operate, actions.Custody}}
	if err := service.Allow(&call); err != nil {
		t.Fatal(err)
	}
	moves, err := service.SetAddresses(t.Context(), call, addresses)
	if err != nil {
		t.Fatal(err)
	}
	wantOutcomesIn(t, at.AuditLines())
	return moves[0].Needs
}

func TestWithCustodiansNobodyMovesOrReplacesANodeAlone(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAMovedNodeNeedsAnOperatorAndACustodian")
	}
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{disk: "continuous", custodians: true, init: shortHandover})
		e.admit(e.join("n3"))
		c := e.join("n2")
		e.admit(c)
		e.waitSettled()
		to, other := freePort(t), freePort(t)
		c = e.restart(c, listening(to))
		for i, step := range []struct{ who, address, needs string }{
			{"operator", to, "custodian"},
			{"operator", other, "custodian"},
			{"custodian-1", to, "operator"},
			{"custodian-2", to, "operator"},
			{"operator", to, ""},
		} {
			if got := setAddresses(t, e.node, step.who, map[string]string{"n2": step.address}); got != step.needs {
				t.Fatalf("%+v: needs %q", step, got)
			}
			if i == 0 || i == 3 { // the operator alone, and custodians alone
				c.waitRefused("If you moved it")
				await(t, "who is next", func() bool { return strings.Contains(e.node.Operators().Public().Advice, "only the "+step.needs) })
			}
		}
		c.waitReady()
		e.waitSettled()
		if audit := e.node.AuditLines(); !strings.Contains(audit, `"target":"n2=`+to) {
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
		retryCommand(t, func() error { return e.node.RemoveDead(t.Context(), "n2") })
		e.admit(c)
	})
}

func TestNodesFindEachOtherAgainAfterTheirAddressesAreSwappedOrChanged(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAllNodesMoveToNewAddresses")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		at := func(name string) string { return s.configs[name].Network.Listen }
		restart := func(addresses map[string]string) {
			s.kill("n1", "n2", "n3")
			for name, addr := range addresses {
				s.reconfigure(name, listening(addr))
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
		await(t, "the whole command", func() bool {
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
	})
}

// The node used to join under its name, ask for the keys under its IP address, and be refused.
func TestAHostNameInTheListenAddressIsAdvertisedInsteadOfItsIP(t *testing.T) {
	t.Parallel()
	e := newCluster(t, options{nodes: 1})
	cfg := e.joinerConfig("n2", e.token())
	cfg.Network.Listen = strings.Replace(cfg.Network.Listen, "127.0.0.1", "localhost", 1)
	c := e.run(cfg)
	if c.waitReady(); !strings.HasPrefix(c.node.ClusterAddr(), "localhost:") {
		t.Error("registered at", c.node.ClusterAddr())
	}
}

func TestCustodiansMoveAClusterThatHasNoMajority(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 3, disk: "continuous", custodians: true})
		n1, n2, n3, made := e.nodes["n1"], e.nodes["n2"], e.nodes["n3"], e.made
		for _, c := range []*testNode{n1, n2, n3} {
			c.close()
		}
		n1, n2 = e.restart(n1, listening(freePort(t))), e.restart(n2, listening(freePort(t)))
		e.unseal(n1)
		gate := admin.Moves{Authorizer: n1.node.Operators().Authorizer}
		await(t, "n1 refuses a wrong token", func() bool {
			_, err := gate.Authenticate([]byte("wrong"), "")
			return errors.Is(err, cloakroom.ErrUnauthenticated)
		})
		agree := func(who, needs string) {
			t.Helper()
			at := slices.IndexFunc(made.Tokens, func(r node.RoleToken) bool { return r.Principal == who })
			caller, err := gate.Authenticate([]byte(secretText(made.Tokens[at].Token)), "")
			if err == nil {
				err = gate.Allow(&operator.Call{Caller: caller, Any: []actions.Action{actions.Operate, actions.Custody}})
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
	})
}

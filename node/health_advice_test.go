package node_test

import (
	"crypto/x509"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/ui/health"
	"cloakroom/node"
	"cloakroom/node/audit"
)

// These tests follow the advice that needs a wrong clock or a failing file. internal/test/hosts
// follows the rest with real processes.

// advises reports whether the node's log or `health` at that node would give that advice now.
func advises(t *testing.T, n *node.Node, advice string) bool {
	var actions []string
	for _, w := range n.Operators().OwnWarnings() {
		actions = append(actions, w.Action)
	}
	var c health.Cluster
	if status, err := n.Operators().FullStatus(t.Context()); err == nil && json.Unmarshal(status, &c) == nil {
		if n.Stage() == node.Ready {
			c.List, _ = n.Operators().Nodes(t.Context())
		}
		report := c.Judge()
		for _, f := range slices.Concat(report.Problems, report.Warnings) {
			actions = append(actions, f.Action)
		}
	}
	return slices.ContainsFunc(actions, func(action string) bool { return strings.Contains(action, advice) })
}

// follow waits for a piece of advice, calls remedy, and waits until the advice is gone.
func follow(t *testing.T, n *node.Node, advice string, remedy func()) {
	t.Helper()
	followStanding(t, n, advice, remedy)
	awaitSlowly(t, "the advice has helped: "+advice, func() bool { return !advises(t, n, advice) })
}

// followStanding is follow for advice that stays, so remedy must check the result.
func followStanding(t *testing.T, n *node.Node, advice string, remedy func()) {
	t.Helper()
	awaitSlowly(t, "the advice: "+advice, func() bool { return advises(t, n, advice) })
	remedy()
}

func TestAdviceOnTheClockAndTheCAOfTheOnlyNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		n := newCluster(t, options{nodes: 1, config: withClock(&wall)}).node
		wall.set(time.Until(time.Unix(60, 0)))
		follow(t, n, "set it", func() { wall.set(0) })

		wall.set((3650 - 20) * 24 * time.Hour)
		followStanding(t, n, "give your services the output of `cloakroom nodes ca` again", func() {
			await(t, "the new CA verifies the node after the former has expired", func() bool {
				text, _ := n.Membership().Authority()
				roots := x509.NewCertPool()
				roots.AppendCertsFromPEM(text)
				_, err := leaf(t, n).Verify(x509.VerifyOptions{Roots: roots, CurrentTime: wall.now().AddDate(0, 0, 30)})
				return err == nil
			})
		})
	})
}

func TestAdviceOnClocksThatDisagree(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var second, third clock
		s := newCluster(t, options{disk: "continuous", shards: 3})
		s.join("n2", withClock(&second)).waitReady()
		s.join("n3", withClock(&third)).waitReady()
		s.waitSettled()
		second.set(2 * time.Hour)
		third.set(4 * time.Hour)
		follow(t, s.nodes["n1"].node, "synchronize them", func() {
			second.set(0)
			third.set(0)
		})
	})
}

func TestAdviceOnAnAuditLogThatFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		failing := func(on audit.OnFailure) (n *node.Node, repair func()) {
			file := new(unsyncable)
			e := newCluster(t, options{nodes: 1, config: func(cfg *node.Config) { cfg.AuditFile, cfg.Audit.File, cfg.Audit.OnFailure = "", file, on }})
			file.fails.Store(true)
			return e.node, func() { file.fails.Store(false) }
		}
		n, repair := failing(audit.Deny)
		follow(t, n, "make room on that disk, or repair it", repair)
		n, repair = failing(audit.Count)
		follow(t, n, "make room on its disk, or repair it", repair)
	})
}

func TestAdviceOnAFourthNodeBesideAPodWithoutAZone(t *testing.T) {
	if testing.Short() {
		t.Skip("joins three nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 2, disk: "continuous"})
		n3 := s.join("n3", func(cfg *node.Config) { cfg.Network.ZoneUnknown = true })
		n3.waitReady()
		s.waitSettled()
		if advises(t, s.node, "zone") {
			t.Error("three nodes need no zones")
		}
		s.join("n4").waitReady()
		follow(t, s.node, "give its pod a zone", func() {
			awaitSlowly(t, "the warning is no problem", func() bool { return s.problems() == "[]" })
			s.restart(n3, func(cfg *node.Config) { cfg.Network = &node.Network{Listen: cfg.Network.Listen, Zone: "a"} }).waitReady()
		})
	})
}

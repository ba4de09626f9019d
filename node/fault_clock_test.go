package node_test

import (
	"crypto/x509"
	"math"
	"strings"
	"testing"
	"time"

	"cloakroom/node"
	"cloakroom/securemem"
)

const hundredDays = 100 * 24 * time.Hour

func TestAJoinSucceedsOnceTheFirstNodesFastClockIsCorrected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		wall.set(hundredDays)
		e := newCluster(t, options{nodes: 1, config: withClock(&wall)})
		c := e.join("n2")
		c.waitLog("compare the clocks")
		wall.set(14 * time.Hour)
		c.waitReady()
	})
}

func TestANodeComesBackAfterARunWithAFastClock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 2, disk: "continuous"})
		s.kill("n2")
		s.reconfigure("n2", withClockAhead(hundredDays))
		c := s.start("n2")
		await(t, "it has signed a certificate, and names the clocks", func() bool {
			return strings.Contains(c.logs.String(), "not valid by this node's clock") && leaf(t, c.node).NotAfter.After(time.Now().Add(hundredDays))
		})
		s.kill("n2")
		s.reconfigure("n2", func(cfg *node.Config) { cfg.Now = nil })
		c = s.start("n2")
		c.waitReady()
		await(t, "a certificate of the usual length", func() bool { return leaf(t, c.node).NotAfter.Before(time.Now().Add(hundredDays)) })
	})
}

// waitWarning waits until the node's status contains text or, if want is false, no longer contains it.
func (c *testNode) waitWarning(want bool, text string) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(slowPoll) {
		status, _ := c.node.Operators().FullStatus(c.t.Context())
		if status != nil && strings.Contains(string(status), text) == want {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("%q in the status: want %v:\n%s", text, want, status)
		}
	}
}

func TestJoinReportsClockSkew(t *testing.T) {
	bubble(t, func(t *testing.T) {
		e := newCluster(t, options{nodes: 1})
		var wall clock
		wall.set(hundredDays)
		c := e.join("n2", withClock(&wall))
		c.waitLog("the clock of n1 is 100 days behind this node's")
		wall.set(time.Until(time.Unix(60, 0)))
		c.waitLog("years ahead of this node's")
		wall.set(0)
		c.waitReady()
	})
}

func TestClockSkewWarningLastsUntilCorrected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		var wall clock
		wall.set(time.Until(time.Unix(60, 0)))
		s.kill("n3")
		s.reconfigure("n3", withClock(&wall))
		first, c := s.nodes["n1"], s.start("n3")
		c.waitLog("the clock of n3 shows 1970-01-01")
		first.waitLog("years behind the other nodes") // although n3 accepts no certificate
		wall.set(0)
		c.waitReady()
		first.waitLog(`msg="a clock agrees again" node=n3`)

		wall.set(2 * time.Hour)
		first.waitWarning(true, "the clock of n3 is 2 hours ahead of the other nodes")
		await(t, "only the gauge of n3 shows it", func() bool {
			return c.node.Operators().Sample().ClockOffset > 7100 && math.Abs(first.node.Operators().Sample().ClockOffset) < 100
		})
		follow(t, first.node, "check its time synchronization", func() { wall.set(0) })
		first.waitWarning(false, "the clock of")
		if securemem.ErasureOn() { // any other build always warns
			for _, unlimited := range []string{"shop", "clinic"} {
				s.must(first.node.Operators().Revoke(t.Context(), "dev", unlimited))
			}
			first.waitWarning(false, `"warnings"`)
		}
	})
}

// When the certificates were not yet valid, each node used to need its own unseal.
func TestOneUnsealIsEnoughWithInvalidCertificates(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestANodeComesBackWithAnExpiredCertificate")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 2, disk: "continuous"})
		for _, ahead := range []time.Duration{4 * hundredDays, 8 * hundredDays, 0} {
			s.kill("n1", "n2")
			for _, name := range []string{"n1", "n2"} {
				s.reconfigure(name, withClockAhead(ahead))
			}
			first, second := s.start("n1"), s.start("n2")
			s.unseal(second)
			first.waitReady()
			second.waitReady()
			await(t, "the shard has the time", func() bool { return time.Until(first.node.ShardTime(0)) > ahead-time.Hour })
		}
		s.nodes["n1"].waitWarning(true, "expire by a time that is 800 days ahead of the clocks")
	})
}

func TestCAStaysValidAfterBootstrapWithAFastClock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var wall clock
		wall.set(4 * hundredDays)
		n := newCluster(t, options{nodes: 1, config: withClock(&wall)}).node
		text, _ := n.Membership().Authority()
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(text)
		wall.set(0)
		await(t, "the CA from before verifies the node", func() bool {
			_, err := leaf(t, n).Verify(x509.VerifyOptions{Roots: roots})
			return err == nil
		})
	})
}

func TestNobodyIsWipedAsExpiredOnceAFastClockIsCorrected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		a.deposit(`{"fields":{"display_name":"Ada Lovelace"}}`)
		before := len(a.node.Operators().OwnWarnings()) // a build that does not wipe has one
		a.advance(100)
		a.wall.advance(-100 * time.Hour)
		await(t, "the node notices", func() bool { return len(a.node.Operators().OwnWarnings()) > before })
		a.wipe()
		if a.node.Subjects() != 1 {
			t.Error("the subject was wiped")
		}
	})
}

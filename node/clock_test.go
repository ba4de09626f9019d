package node_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/node"
)

const hundredDays = 100 * 24 * time.Hour

func TestAClusterFoundedAheadTakesNodesOnceItsClockIsNearlyRight(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	ahead.Store(int64(hundredDays))
	e := openEntrance(t, func(cfg *node.Config) {
		cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	})
	c := e.start(e.newcomerConfig("n2", e.token()))
	await(t, "the log names the clocks", func() bool { return strings.Contains(c.logs.String(), "compare the clocks") })
	ahead.Store(int64(14 * time.Hour))
	c.in()
}

func TestANodeComesBackAfterARunWithAFastClock(t *testing.T) {
	t.Parallel()
	s := newStead(t, 2)
	s.kill("n2")
	s.reconfigure("n2", func(cfg *node.Config) { cfg.Now = func() time.Time { return time.Now().Add(hundredDays) } })
	c := s.start("n2")
	s.await("it has signed a certificate, and names the clocks", func() bool {
		return strings.Contains(c.logs.String(), "not valid by this node's clock") && leaf(t, c.node).NotAfter.After(time.Now().Add(hundredDays))
	})
	s.kill("n2")
	s.reconfigure("n2", func(cfg *node.Config) { cfg.Now = nil })
	c = s.start("n2")
	c.in()
	s.await("a certificate of the usual length", func() bool { return leaf(t, c.node).NotAfter.Before(time.Now().Add(hundredDays)) })
}

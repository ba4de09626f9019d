package membership

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/wire"
	"cloakroom/internal/dates"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/self"
)

const (
	// clockInterval is the pause between two rounds of reading the clocks of silent nodes.
	clockInterval = 5 * time.Second
	// clockMaxAge is how long a reading stays valid.
	clockMaxAge = 3 * clockInterval
	// clockTimeout bounds one request, and so the error of the reading.
	clockTimeout = 3 * time.Second
)

// reading is the time that another node reported, and this node's uptime at that moment.
type reading struct {
	node string // "": the node has not told the time
	said time.Time
	at   time.Duration
}

// ahead returns how far the other node's clock is ahead of this node's, allowing for the time since the reading.
func (r reading) ahead(n *self.Node) time.Duration {
	return r.said.Add(n.Uptime() - r.at).Sub(n.Now())
}

// AnswerClock answers an unauthenticated request for the time. It returns nil for any other request.
func AnswerClock(n *self.Node, request []byte) []byte {
	if new(wire.ClockRequest).Decode(request) != nil {
		return nil
	}
	return (&wire.ClockReply{Now: n.Now().UnixMilli(), Node: n.Name}).Append(nil)
}

// ask reads the clock of the node at addr, which must belong to the cluster with that CA key.
func ask(ctx context.Context, n *self.Node, addr string, pin [32]byte) (reading, error) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	body, _, err := cluster.AnonymousClient{Addr: addr, Pin: pin, Carrier: n.Carrier, Now: n.Now, AnyDate: true}.Ask(ctx, new(wire.ClockRequest).Append(nil))
	var reply wire.ClockReply
	if err != nil || reply.Decode(body) != nil || cert.CheckNode(reply.Node) != nil {
		return reading{}, err
	}
	return reading{reply.Node, time.UnixMilli(reply.Now), n.Uptime()}, nil
}

// AddClockOffset adds the difference between the two clocks to an error about a certificate's dates.
func AddClockOffset(ctx context.Context, n *self.Node, err error, addr string, pin [32]byte) error {
	if dates.Refused(err) == nil {
		return err
	}
	r, _ := ask(ctx, n, addr, pin) // without an answer, err says enough
	if r.node == "" || r.ahead(n).Abs() < time.Minute {
		return err
	}
	return fmt.Errorf("the clock of %s is %s this node's: %w", r.node, dates.Offset(r.ahead(n)), err)
}

// ClockReader keeps recent readings of other nodes' clocks. It is safe for concurrent use.
type ClockReader struct {
	node  *self.Node
	book  *AddressBook
	certs *Certificates
	asked atomic.Pointer[[]reading] // clock readings requested from silent nodes
}

// Offsets returns how far each node's clock is ahead of this one's, for this node and every node with
// a recent reading. The cluster port must be open.
func (c *ClockReader) Offsets() map[string]time.Duration {
	all := map[string]time.Duration{}
	if asked := c.asked.Load(); asked != nil {
		for _, r := range *asked {
			if r.node != "" && c.node.Uptime()-r.at < clockMaxAge {
				all[r.node] = r.ahead(c.node)
			}
		}
	}
	for _, o := range c.node.Cluster.Clocks() {
		if _, asked := all[o.Node]; o.Before >= 0 && (o.Before < clockInterval || o.Before < clockMaxAge && !asked) {
			all[o.Node] = o.Ahead
		}
	}
	all[c.node.Name] = 0
	return all
}

// Run reads the clocks of the nodes that stay silent for two rounds, until ctx ends.
func (c *ClockReader) Run(ctx context.Context) {
	var before []string // silent in the previous round
	wait.Every(ctx, clockInterval, func() {
		silent, pin := c.silent(), c.certs.Pin()
		readings := make([]reading, len(silent))
		var asking sync.WaitGroup
		for i, addr := range silent {
			if slices.Contains(before, addr) {
				asking.Go(func() { // ends with ctx, or after clockTimeout
					readings[i], _ = ask(ctx, c.node, addr, pin) // a failure leaves the reading empty
				})
			}
		}
		asking.Wait()
		before = silent
		c.asked.Store(&readings)
	})
}

// silent returns the addresses of the other nodes that this node has not heard from recently.
func (c *ClockReader) silent() []string {
	addrs := slices.Clone(c.book.Others())
	for _, n := range c.node.Cluster.Directory().Nodes {
		if !n.Active() || c.node.Cluster.Alive(n.Name) {
			addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == n.Address })
		}
	}
	return addrs
}

package entry

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/wire"
	"cloakroom/internal/dates"
	"cloakroom/internal/wait"
)

// Members exchange their time every second. But a clock that is far off keeps them from connecting, which
// is just when operators need to hear of it. So a node also tells its time to unauthenticated callers.
// Such a reading is used only in messages and metrics, never for a decision.
const (
	// clockInterval is the pause between two rounds of reading the clocks of silent nodes.
	clockInterval = 5 * time.Second
	// clockMaxAge is how long a reading stays valid.
	clockMaxAge = 3 * clockInterval
	// clockTimeout bounds one request, and so the error of the reading.
	clockTimeout = 3 * time.Second
)

// clockReading is the time that another node reported, and this node's uptime at that moment.
type clockReading struct {
	node string // "": the node runs a program that does not tell the time
	said time.Time
	at   time.Duration
}

// ahead returns how far the clock that was read is ahead of this node's now.
func (d *Door) ahead(r clockReading) time.Duration {
	return r.said.Add(d.cfg.Uptime() - r.at).Sub(d.cfg.Now())
}

// serveClock answers an unauthenticated request for the time. It returns nil for any other request.
func (d *Door) serveClock(request []byte) []byte {
	if new(wire.ClockRequest).Decode(request) != nil {
		return nil
	}
	return (&wire.ClockReply{Now: d.cfg.Now().UnixMilli(), Node: d.cfg.Name}).Append(nil)
}

// askClock reads the clock of the node at addr, which must belong to the cluster with that CA key.
func (d *Door) askClock(ctx context.Context, addr string, pin [32]byte) (clockReading, error) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	body, _, err := cluster.AnonymousClient{Addr: addr, Pin: pin, Now: d.cfg.Now, AnyDate: true}.Ask(ctx, new(wire.ClockRequest).Append(nil))
	var reply wire.ClockReply
	if err != nil || reply.Decode(body) != nil || cert.CheckNode(reply.Node) != nil {
		return clockReading{}, err
	}
	return clockReading{reply.Node, time.UnixMilli(reply.Now), d.cfg.Uptime()}, nil
}

// addClockOffset adds the difference between the two clocks to an error about a certificate's dates.
func (d *Door) addClockOffset(ctx context.Context, err error, addr string, pin [32]byte) error {
	if dates.Refused(err) == nil {
		return err
	}
	r, _ := d.askClock(ctx, addr, pin) // without an answer, err says enough
	if r.node == "" || d.ahead(r).Abs() < time.Minute {
		return err
	}
	return fmt.Errorf("the clock of %s is %s this node's: %w", r.node, dates.Offset(d.ahead(r)), err)
}

// Clocks returns how far each node's clock is ahead of this one's, for this node and every node with
// a recent reading. Call it after [Door.Attach].
func (d *Door) Clocks() map[string]time.Duration {
	all := map[string]time.Duration{}
	if asked := d.askedClocks.Load(); asked != nil {
		for _, r := range *asked {
			if r.node != "" && d.cfg.Uptime()-r.at < clockMaxAge {
				all[r.node] = d.ahead(r)
			}
		}
	}
	for _, c := range d.cluster.Clocks() {
		if _, asked := all[c.Node]; c.Before >= 0 && (c.Before < clockInterval || c.Before < clockMaxAge && !asked) {
			all[c.Node] = c.Ahead
		}
	}
	all[d.cfg.Name] = 0
	return all
}

// AskClocks reads the clocks of the nodes that stay silent for two rounds, until ctx ends.
func (d *Door) AskClocks(ctx context.Context) {
	var before []string // silent in the previous round
	var mute sync.Map   // addresses of older programs, which log each question as a failed join
	wait.Every(ctx, clockInterval, func() {
		silent, pin := d.silent(), d.creds.pin()
		readings := make([]clockReading, len(silent))
		var asking sync.WaitGroup
		for i, addr := range silent {
			if !slices.Contains(before, addr) {
				mute.Delete(addr)
			} else if _, older := mute.Load(addr); !older {
				asking.Go(func() { // ends with ctx, or after clockTimeout
					var err error
					if readings[i], err = d.askClock(ctx, addr, pin); err == nil && readings[i].node == "" {
						mute.Store(addr, true)
					}
				})
			}
		}
		asking.Wait()
		before = silent
		d.askedClocks.Store(&readings)
	})
}

// silent returns the addresses of the other nodes that this node has not heard from recently.
func (d *Door) silent() []string {
	addrs := slices.Clone(d.Others())
	for _, n := range d.cluster.Directory().Nodes {
		if !n.Active() || d.cluster.Alive(n.Name) {
			addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == n.Address })
		}
	}
	return addrs
}

package gossip

import (
	"bytes"
	"errors"
	"log/slog"
	"time"

	"github.com/hashicorp/memberlist"
)

// eventDelegate is memberlist's EventDelegate. It runs under memberlist's lock, so it must neither block
// nor call memberlist. It only wakes the goroutine refreshLoop; wake-ups that pile up are merged into one.
type eventDelegate Gossip

func (e *eventDelegate) NotifyJoin(*memberlist.Node)   { (*Gossip)(e).Refresh() }
func (e *eventDelegate) NotifyLeave(*memberlist.Node)  { (*Gossip)(e).Refresh() }
func (e *eventDelegate) NotifyUpdate(*memberlist.Node) {}

// aliveDelegate is memberlist's AliveDelegate. It rejects members that the directory does not register,
// such as an ended incarnation or a removed node. It also runs under memberlist's lock.
type aliveDelegate Gossip

var errUnknown = errors.New("not registered with that life")

func (a *aliveDelegate) NotifyAlive(peer *memberlist.Node) error {
	m, ok := parseName(peer.Name)
	if !ok || m != a.cfg.Self && !a.cfg.registered(m) {
		return errUnknown
	}
	return nil
}

// registered reports whether m is the registered incarnation of its node.
func (c *Config) registered(m Member) bool {
	for _, other := range c.Members() {
		if other == m {
			return true
		}
	}
	return false
}

// pingDelegate is memberlist's PingDelegate. It passes each answered ping to Config.Heard.
type pingDelegate Gossip

func (p *pingDelegate) AckPayload() []byte { return nil }

func (p *pingDelegate) NotifyPingComplete(other *memberlist.Node, _ time.Duration, _ []byte) {
	if m, ok := parseName(other.Name); ok && p.ctx.Err() == nil {
		p.cfg.Heard(m)
	}
}

// logWriter logs memberlist's output at debug level, because its reports about other nodes are only hints.
type logWriter struct{ to *slog.Logger }

func (l logWriter) Write(line []byte) (int, error) {
	text := line
	if at := bytes.IndexByte(text, '['); at >= 0 { // strip the date and time
		text = text[at:]
	}
	l.to.Debug("gossip", "detail", string(bytes.TrimSpace(text)))
	return len(line), nil
}

package simnet

import "slices"

// Rule is a firewall's rule for the connections that one host opens to another. Unlike a [Cut], it
// leaves alone the connections that the other host opens.
type Rule uint8

const (
	// Accept lets the connections through.
	Accept Rule = iota
	// Drop makes open connections silent, and new ones time out.
	Drop
	// DropNew makes new connections time out. Open ones keep working, as with a stateful firewall.
	DropNew
	// Reject resets open connections, and refuses new ones.
	Reject
	// ConnectOnly lets new connections open, but none carries a byte, as with a proxy that hangs.
	ConnectOnly
)

// SetRule sets the rule for the connections that from opens to to.
func (n *Net) SetRule(from, to string, rule Rule) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.link(from, to)
	l.rule = rule
	for _, h := range slices.Clone(l.halves) {
		if h.fromDialer {
			n.enforce(rule, h.writer)
		}
	}
	n.changed.ring()
}

// enforce applies a rule to an open connection. The caller holds mu.
func (n *Net) enforce(rule Rule, c *Conn) {
	switch rule {
	case Drop, ConnectOnly:
		c.in.dead, c.out.dead = true, true
	case Reject:
		n.reset(c)
		n.reset(c.peer)
	}
}

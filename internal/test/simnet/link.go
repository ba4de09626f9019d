package simnet

import (
	"slices"
	"time"
)

// Cut says whether a link delivers, delays or drops bytes.
type Cut uint8

const (
	// Open delivers the bytes.
	Open Cut = iota
	// Hold delays the bytes until the link is open again, like a short partition after which
	// TCP retransmits.
	Hold
	// Swallow drops the bytes. A connection that has lost bytes never delivers in that direction
	// again, as if a middlebox had forgotten it. Its ends notice only through their own timeouts.
	Swallow
)

// link is one direction between two hosts. Net.mu guards it.
type link struct {
	from, to *machine
	cut      Cut
	rule     Rule
	delay    Delay
	loss     float64 // chance of each write to break its connection
	serial   uint64  // connections so far
	halves   []*half // the directions of connections that use this link
}

// held reports whether the link delivers nothing now, because it is cut or a host is paused.
func (l *link) held() bool { return l.cut != Open || l.from.paused || l.to.paused }

// ring wakes everybody who waits for this link.
func (l *link) ring() {
	for _, h := range l.halves {
		h.bell.ring()
	}
}

func (l *link) remove(h *half) {
	if i := slices.Index(l.halves, h); i >= 0 {
		l.halves = slices.Delete(l.halves, i, i+1)
	}
}

// SetCut opens or cuts the link from one host to another, in that direction.
func (n *Net) SetCut(from, to string, cut Cut) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.link(from, to)
	l.cut = cut
	if cut == Swallow {
		for _, h := range l.halves {
			h.swallow()
		}
	}
	l.ring()
	n.changed.ring()
}

// SetDelay changes the delay from one host to another. Bytes in flight keep their arrival times.
func (n *Net) SetDelay(from, to string, d Delay) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.link(from, to).delay = d
}

// SetLoss sets the chance that a write from one host to another breaks its connection. Half of
// the breaks reset both ends, and the others are silent.
func (n *Net) SetLoss(from, to string, chance float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.link(from, to).loss = chance
}

// Break resets every connection between two hosts.
func (n *Net) Break(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range []*link{n.link(a, b), n.link(b, a)} {
		for _, h := range slices.Clone(l.halves) {
			n.reset(h.writer)
			n.reset(h.writer.peer)
		}
	}
}

// Heal opens every link, restores the initial delays, ends loss, and resumes every paused host.
// Crashed hosts and broken connections stay so.
func (n *Net) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.hosts {
		p.paused = false
	}
	for _, l := range n.links {
		l.cut, l.rule, l.loss, l.delay = Open, Accept, 0, n.cfg.Delay
	}
	for _, l := range n.links {
		l.ring()
	}
	n.changed.ring()
}

// Pause holds all bytes from and to a host, like SIGSTOP seen from outside. The host's own
// timers keep running, so a test must stop the host's clock by other means.
func (n *Net) Pause(host string) { n.setPaused(host, true) }

// Resume ends a pause. The held bytes arrive immediately.
func (n *Net) Resume(host string) { n.setPaused(host, false) }

func (n *Net) setPaused(host string, paused bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.machine(host).paused = paused
	n.ringAround(host)
}

// ringAround wakes everybody who waits for a link of host. The caller holds mu.
func (n *Net) ringAround(host string) {
	for r, l := range n.links {
		if r.from == host || r.to == host {
			l.ring()
		}
	}
	n.changed.ring()
}

// nextDelay returns a random delay for the next piece.
func (h *half) nextDelay() time.Duration {
	d := h.link.delay.Base
	if j := h.link.delay.Jitter; j > 0 {
		d += time.Duration(h.random.Int64N(int64(j)))
	}
	return d
}

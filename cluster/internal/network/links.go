package network

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
)

// Raft needs only the connections that a leader opens, but requests need those that others open to it.
// Two nodes are linked if each can call the other. See "Who leads" in cluster/DESIGN.md.

// link is what this node knows about its connections with another node.
type link struct {
	calledAt, answeredAt int64 // the ticks of that node's last poll, and of its last answer to one; or neverHeard
	testedAt             int64 // the tick at which this node last asked the other to dial it
	// The result of the last connection test: this node could not dial the other node, or the other could not dial this one.
	dialFailed, dialBackFailed bool
	// That test timed out, although the port was open.
	dialSlow, dialBackSlow bool
	// What the other node has last said in linksReply.Slow.
	nodeSlow bool
}

// updateLink changes the record of the link with a node.
func (tr *Tracker) updateLink(node string, update func(*link)) {
	if info, ok := tr.local.Directory().Node(node); ok {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		update(&tr.stateLocked(&info, tr.local.Ticks()).link)
	}
}

func (tr *Tracker) recent(tick int64) bool {
	return tick != neverHeard && tr.local.Ticks()-tick <= aliveTicks
}

// countLinks returns the number of other nodes whose link satisfies the function counts.
func (tr *Tracker) countLinks(counts func(node string, l *link) bool) (n int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for node, v := range tr.nodes {
		if counts(node, &v.link) {
			n++
		}
	}
	return n
}

// Links returns the number of nodes that this node is linked with.
func (tr *Tracker) Links() int {
	return tr.countLinks(func(_ string, l *link) bool { return tr.works(l) })
}

func (tr *Tracker) linkedWith(node string) bool {
	return tr.countLinks(func(name string, l *link) bool { return name == node && tr.works(l) }) > 0
}

func (tr *Tracker) works(l *link) bool {
	return tr.recent(l.calledAt) && tr.recent(l.answeredAt) && !l.dialFailed && !l.dialBackFailed
}

// justCutOff reports whether no node was heard during the last tick, although two were just before.
// One node that falls silent would not show on which side the fault is.
func (tr *Tracker) justCutOff() bool {
	heardWithin := func(ticks int64) int {
		since := max(tr.local.Ticks()-ticks, 0)
		return tr.countLinks(func(_ string, l *link) bool { return max(l.calledAt, l.answeredAt) >= since })
	}
	return heardWithin(1) == 0 && heardWithin(3) >= 2
}

// Slow reports whether another node has called itself slow when it was last asked.
func (tr *Tracker) Slow(node string) bool {
	return tr.countLinks(func(name string, l *link) bool { return name == node && l.nodeSlow }) > 0
}

// Rank says how well a node can lead. A node with more links ranks higher, and of two with as many, a slow one lower.
type Rank int

func rankOf(links int, slow bool) Rank {
	if slow {
		return Rank(2 * links)
	}
	return Rank(2*links + 1)
}

// Rank returns the rank of this node.
func (mo *Monitor) Rank() Rank { return rankOf(mo.tracker.Links(), mo.Slow()) }

// Calls reports whether a node has polled this one recently. If so, that node is running, even if this one cannot dial it.
func (tr *Tracker) Calls(node string) bool {
	return tr.countLinks(func(name string, l *link) bool { return name == node && tr.recent(l.calledAt) }) > 0
}

// CannotDial reports whether the nodes from and to both run, and from cannot open a connection to to.
// This node knows that only if it is one of the two.
func (tr *Tracker) CannotDial(from, to string) bool { return tr.dialFails(from, to, false) }

// DialsSlowly is like CannotDial, for a connection that opens, and then gets no answer in time.
func (tr *Tracker) DialsSlowly(from, to string) bool { return tr.dialFails(from, to, true) }

func (tr *Tracker) dialFails(from, to string, slow bool) bool {
	return tr.countLinks(func(name string, l *link) bool {
		return from == tr.local.Name && to == name && l.dialFailed && l.dialSlow == slow && tr.recent(l.calledAt) ||
			to == tr.local.Name && from == name && l.dialBackFailed && l.dialBackSlow == slow && tr.recent(l.answeredAt)
	}) > 0
}

// linksRequest and linksReply are the messages of the [Question] named "links".
type (
	linksRequest struct {
		DialBack  string // the asking node, if the other one is to test a new connection to it
		From      string `json:",omitempty"` // the asking node
		KnowsSlow bool   // always true; without it, a slow node of 0.12.0 reports one link less
	}
	linksReply struct {
		Links      int
		Slow       bool // it is slow or draining, so that no slow node yields to it; see [Monitor.Slow]
		Linked     bool // Links includes the asking node
		DialFailed bool
		DialSlow   bool // it timed out at an open port
	}
)

func (mo *Monitor) serveLinks(ctx context.Context, req linksRequest) (reply linksReply, _ error) {
	if info, ok := mo.local.Directory().Node(req.DialBack); ok {
		reply.DialFailed, reply.DialSlow = mo.testDial(ctx, &info)
		mo.tracker.updateLink(info.Name, func(l *link) { l.dialFailed, l.dialSlow = reply.DialFailed, reply.DialSlow })
	}
	reply.Links = mo.tracker.Links()
	reply.Linked = mo.tracker.linkedWith(req.From)
	self, _ := mo.local.Directory().Node(mo.local.Name)
	reply.Slow = mo.Slow() || self.State == directory.Draining
	return reply, nil
}

// testDial pings a node over a new connection. A firewall and an overloaded node both cause a timeout,
// so after one it tests whether the port is open.
func (mo *Monitor) testDial(ctx context.Context, info *directory.NodeInfo) (failed, slow bool) {
	began := mo.local.Config.Uptime()
	alive, err := mo.net.pingOnce(ctx, info)
	timedOut := errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil || mo.local.Config.Uptime()-began >= local.PingTimeout
	if err == nil || !timedOut {
		return !alive, false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), local.PingTimeout/4) // if this node is the slow one, ctx may have ended
	defer cancel()
	return true, mo.net.Accepts(ctx, info.Address)
}

const (
	// LinkTestTicks is the time between two tests of a link while all is well.
	LinkTestTicks = 10
	// maxLinkTests is how many links a node tests at once. Each costs a TLS handshake. Without a limit, the tests of
	// a large cluster could overload its nodes, time out, and so keep causing further tests.
	maxLinkTests = 4
)

// takeLinksToTest returns a few nodes whose links are due for a test, those that have waited longest first. A link is
// due if its last test is old, or if all is set.
func (tr *Tracker) takeLinksToTest(all bool) (due []string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	now := tr.local.Ticks()
	for node, v := range tr.nodes {
		old := now-max(v.link.testedAt, v.firstSeen) >= LinkTestTicks
		if tr.recent(v.lastHeard) && (old || all) {
			due = append(due, node)
		}
	}
	slices.SortFunc(due, func(a, b string) int {
		return cmp.Or(cmp.Compare(tr.nodes[a].link.testedAt, tr.nodes[b].link.testedAt), cmp.Compare(a, b))
	})
	due = due[:min(len(due), maxLinkTests)]
	for _, node := range due {
		tr.nodes[node].link.testedAt = now
	}
	return due
}

// TestLinks has a few nodes open a new connection to this one: those whose last test is old. With rankAll any may be
// among them, and it also asks all others that answer. It returns the rank of each node that it has asked, and
// whether any node cannot connect.
func (mo *Monitor) TestLinks(ctx context.Context, rankAll bool) (ranks map[string]Rank, failed bool) {
	tr := mo.tracker
	toTest := tr.takeLinksToTest(rankAll)
	if len(toTest) == 0 && !rankAll {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*local.PingTimeout)
	defer cancel()
	ranks = AskAll(mo.local.Directory(), func(node string) (Rank, bool) {
		tests := slices.Contains(toTest, node)
		wanted := tests || rankAll
		if !wanted || node == mo.local.Name || !tr.Alive(node) {
			return 0, false
		}
		request := linksRequest{From: mo.local.Name, KnowsSlow: true}
		if tests {
			request.DialBack = mo.local.Name
		}
		reply, err := mo.links.Ask(ctx, node, request)
		if err == nil {
			tr.updateLink(node, func(l *link) {
				l.nodeSlow = reply.Slow
				if tests {
					l.dialBackFailed = reply.DialFailed
					l.dialBackSlow = reply.DialSlow
				}
			})
		}
		if reply.Linked && !tr.linkedWith(node) {
			reply.Links-- // a node that has stood still does not know of the tests that failed meanwhile
		}
		return rankOf(reply.Links, reply.Slow), err == nil
	})
	return ranks, tr.countLinks(func(_ string, l *link) bool { return l.dialBackFailed && tr.recent(l.answeredAt) }) > 0
}

// CompareAsLeader asks a node whether it has as many links as this one, and whether it is slower. Comparing ranks would
// not do: just after a stall, a node still counts the links that the others have lost.
func (mo *Monitor) CompareAsLeader(ctx context.Context, node string) (linked, slower bool) {
	ctx, cancel := context.WithTimeout(ctx, local.PingTimeout)
	defer cancel()
	reply, err := mo.links.Ask(ctx, node, linksRequest{KnowsSlow: true})
	if err != nil {
		return false, false
	}
	mo.tracker.updateLink(node, func(l *link) { l.nodeSlow = reply.Slow })
	return reply.Links >= mo.tracker.Links(), reply.Slow && !mo.Slow()
}

package lease_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"cloakroom/cluster/internal/lease"
)

// event is scheduled for a moment in a process. It runs later if the process is paused then, and never if it is dead.
type event struct {
	at  time.Duration
	seq int
	in  *replica // the process; nil: outside any process
	do  func()
}

func (e event) before(f event) bool { return e.at < f.at || e.at == f.at && e.seq < f.seq }

// world is one group of replicas on a few nodes, as far as leases go: terms,
// logs, configurations, messages, and clocks that run at rates of their own.
type world struct {
	rng     *rand.Rand
	without rule
	now     time.Duration // true time, which no node can read
	events  []event       // a heap
	seq     int
	nodes   []*node
	cut     [nodes][nodes]time.Duration // until when each link is cut
	made    []*replica                  // all that ever lived
	log     []entry                     // what is committed

	acked   []ack // in the order of time and index
	settled int   // highest index of an acknowledged erasure
	broken  string
	count   counts
}

// ack says that a write was acknowledged.
type ack struct {
	at    time.Duration
	index int
}

// counts show whether a run exercised enough.
type counts struct{ events, reads, refused, grants, elections, erasures, young int }

func (c *counts) add(d counts) {
	*c = counts{c.events + d.events, c.reads + d.reads, c.refused + d.refused, c.grants + d.grants,
		c.elections + d.elections, c.erasures + d.erasures, c.young + d.young}
}

// node is a machine. Its uptime clock never stops and is never set, but its wall clock may be set.
type node struct {
	number       int
	rate         float64
	boot         time.Duration
	wall         time.Duration // error of the wall clock
	paused       time.Duration // when the pause ends
	incarnations *replica      // nil: none
	holder       *lease.Holder // used when leases belong to nodes
}

// entry is a log entry. It has no payload, because the index identifies a state.
type entry struct {
	term   int
	config *config // nil: not a change
}

// config is who belongs to the group, by number.
type config struct{ voters, learners []int }

func (c *config) has(id int) bool {
	return slices.Contains(c.voters, id) || slices.Contains(c.learners, id)
}

// replica is one replica: its identity, its log and its raft state.
type replica struct {
	number  int
	node    *node
	term    int
	led     int  // the term it was elected in last
	own     int  // the index of its entry of that term
	flag    bool // it believes that it leads
	log     []entry
	commit  int
	applied int
	slow    time.Duration // until when it applies slowly
	heard   time.Duration // when a leader was heard
	match   map[*replica]int
	gone    bool // it has lost its memory
	waiting []waiting
	holder  *lease.Holder
	table   *lease.Table
}

// waiting is what is to be done once an index is applied.
type waiting struct {
	index int
	do    func()
}

func (r *replica) id() string { return fmt.Sprint("r", r.number) }

// leads reports whether it can append to its log.
func (r *replica) leads() bool { return r.flag && r.term == r.led }

// config returns the latest configuration in the replica's log, committed or not, and its index.
func (r *replica) config() (*config, int) {
	for i := len(r.log) - 1; i >= 0; i-- {
		if r.log[i].config != nil {
			return r.log[i].config, i + 1
		}
	}
	return &config{}, 0
}

// push adds an event.
func (w *world) push(e event) {
	w.events = append(w.events, e)
	for i := len(w.events) - 1; i > 0; {
		up := (i - 1) / 2
		if !w.events[i].before(w.events[up]) {
			return
		}
		w.events[i], w.events[up], i = w.events[up], w.events[i], up
	}
}

// pop takes the earliest event.
func (w *world) pop() event {
	first, n := w.events[0], len(w.events)-1
	w.events[0], w.events[n] = w.events[n], event{}
	w.events = w.events[:n]
	for i := 0; ; {
		least := i
		for _, down := range []int{2*i + 1, 2*i + 2} {
			if down < n && w.events[down].before(w.events[least]) {
				least = down
			}
		}
		if least == i {
			return first
		}
		w.events[i], w.events[least], i = w.events[least], w.events[i], least
	}
}

// after has something happen in a process a while from now.
func (w *world) after(d time.Duration, in *replica, do func()) {
	w.seq++
	w.push(event{w.now + d, w.seq, in, do})
}

// run processes events until the time is over or a check has failed.
func (w *world) run(until time.Duration) {
	for len(w.events) > 0 && w.broken == "" {
		e := w.pop()
		if e.at > until {
			return
		}
		w.now = max(w.now, e.at)
		if e.in != nil && e.in.node.paused > w.now {
			e.at = e.in.node.paused
			w.push(e)
			continue
		}
		if e.in == nil || !e.in.gone {
			w.count.events++
			e.do()
		}
	}
}

// some is a random time up to d.
func (w *world) some(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d))) }

func (w *world) one(in int) bool { return w.rng.IntN(in) == 0 }

// clock is what leases are measured with.
func (w *world) clock(n *node) time.Duration {
	if w.without == uptime {
		return w.now + n.wall + time.Hour
	}
	return n.boot + time.Duration(n.rate*float64(w.now))
}

// send carries a message, which may be delayed, held or lost.
func (w *world) send(from, to *node, in *replica, do func()) {
	delay := 50*time.Microsecond + w.some(time.Millisecond)
	if from == to {
		delay = 0
	} else if open := w.cut[from.number][to.number]; open > w.now {
		if w.one(2) {
			return
		}
		delay += open - w.now
	} else if w.one(50) {
		delay += w.some(4 * time.Second)
	} else if w.one(200) {
		return
	}
	w.after(delay, in, do)
}

// reach reports whether two nodes hear each other now.
func (w *world) reach(a, b *node) bool {
	return a == b || w.cut[a.number][b.number] <= w.now && w.cut[b.number][a.number] <= w.now && b.paused <= w.now
}

// make starts a replica, empty.
func (w *world) make(n *node) *replica {
	r := &replica{number: len(w.made), node: n, heard: w.now, holder: new(lease.Holder), table: new(lease.Table)}
	if w.without == identity {
		r.holder = n.holder
	}
	w.made = append(w.made, r)
	n.incarnations = r
	w.after(w.some(length/6), r, func() { w.asks(r) })
	w.after(w.some(20*time.Millisecond), r, func() { w.reads(r) })
	w.after(w.some(time.Second), r, func() { w.watches(r) })
	return r
}

// watches makes a replica stand for election when it hears no leader.
func (w *world) watches(r *replica) {
	if w.now-r.heard > 500*time.Millisecond && !r.flag {
		w.elect(r)
	}
	w.after(500*time.Millisecond+w.some(500*time.Millisecond), r, func() { w.watches(r) })
}

// elect makes a replica stand for election in a new term. Each voter may or may not hear of it.
func (w *world) elect(c *replica) {
	config, _ := c.config()
	if c.gone || c.flag || !slices.Contains(config.voters, c.number) {
		return
	}
	c.term++
	votes := 0
	for _, id := range config.voters {
		v := w.made[id]
		switch {
		case v == c:
			votes++
		case !v.gone && v.term < c.term && w.reach(c.node, v.node) && !w.one(4):
			w.moves(v, c.term)
			if older(v, c) {
				votes++
			}
		}
	}
	if votes <= len(config.voters)/2 {
		return
	}
	w.count.elections++
	c.led, c.flag, c.match = c.term, true, map[*replica]int{}
	c.own = w.append(c, entry{term: c.term})
	w.startHeartbeats(c, c.led)
	w.burst()
	for _, n := range w.nodes { // replicas find the new leader and ask it for a lease
		if r := n.incarnations; r != nil && w.one(2) {
			w.after(w.some(20*time.Millisecond), r, func() { w.lookFor(r) })
		}
	}
	if w.one(2) {
		w.after(w.some(50*time.Millisecond), c, func() { c.table.Lead(uint64(c.led), w.clock(c.node)) })
	}
}

// older reports whether a voter's log is at most as new as the candidate's.
func older(v, c *replica) bool {
	last := func(r *replica) int {
		if len(r.log) == 0 {
			return 0
		}
		return r.log[len(r.log)-1].term
	}
	return last(v) < last(c) || last(v) == last(c) && len(v.log) <= len(c.log)
}

// moves tells a replica of a newer term. Its leader flag is cleared a little later.
func (w *world) moves(r *replica, term int) {
	if term <= r.term {
		return
	}
	r.term = term
	if r.flag {
		led := r.led
		w.after(w.some(1+w.some(500*time.Millisecond)), r, func() { r.flag = r.flag && r.led != led })
	}
}

// append adds an entry to a leader's log and returns its index.
func (w *world) append(l *replica, e entry) int {
	l.log = append(l.log, e)
	l.match[l] = len(l.log)
	w.advance(l)
	return len(l.log)
}

// startHeartbeats makes a leader replicate its log to all members periodically.
func (w *world) startHeartbeats(l *replica, term int) {
	if l.led != term || !l.flag {
		return
	}
	config, _ := l.config()
	for _, id := range slices.Concat(config.voters, config.learners) {
		w.replicate(l, w.made[id])
	}
	w.after(5*time.Millisecond+w.some(40*time.Millisecond), l, func() { w.startHeartbeats(l, term) })
}

// replicate brings a follower's log up to the leader's. The follower learns the commit index that the leader had before.
func (w *world) replicate(l, f *replica) {
	if f == l || f.gone || !l.flag || !w.reach(l.node, f.node) || w.one(3) {
		return
	}
	if l.term > l.led || f.term > l.term {
		w.moves(l, f.term)
		return
	}
	w.moves(f, l.term)
	f.log, f.heard = l.log[:len(l.log):len(l.log)], w.now
	l.match[f] = len(l.log)
	if f.commit < l.commit {
		f.commit = l.commit
		w.applies(f)
	}
	w.advance(l)
}

// advance raises a leader's commit index to its last own-term entry that a majority has.
func (w *world) advance(l *replica) {
	config, _ := l.config()
	for i := len(l.log); i > l.commit && l.log[i-1].term == l.led; i-- {
		have := 0
		for _, id := range config.voters {
			if l.match[w.made[id]] >= i {
				have++
			}
		}
		if have <= len(config.voters)/2 {
			continue
		}
		l.commit = i
		w.commits(l, i)
		w.applies(l)
		return
	}
}

// commits records the committed entries. If one ever changes, the model is wrong.
func (w *world) commits(l *replica, index int) {
	for i, e := range l.log[:index] {
		if i == len(w.log) {
			w.log = append(w.log, e)
		}
		if w.log[i].term != e.term {
			panic("the model is wrong: two entries are committed with one index")
		}
	}
}

// applies makes a replica apply the committed entries, after a random delay.
func (w *world) applies(r *replica) {
	delay := w.some(time.Millisecond)
	if r.slow > w.now {
		delay = w.some(r.slow - w.now)
	}
	upTo := r.commit
	w.after(delay, r, func() {
		r.applied = max(r.applied, upTo)
		rest := r.waiting
		r.waiting = nil
		for _, p := range rest {
			if p.index <= r.applied {
				p.do()
			} else {
				r.waiting = append(r.waiting, p)
			}
		}
	})
}

// once has a replica do something as soon as it has applied an index.
func (r *replica) once(index int, do func()) {
	if index <= r.applied {
		do()
	} else {
		r.waiting = append(r.waiting, waiting{index, do})
	}
}

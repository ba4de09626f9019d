package lease_test

import (
	"math/rand/v2"
	"slices"
	"time"

	"cloakroom/cluster/internal/lease"
)

const nodes = 4

// newWorld founds a group on three nodes. The quickest clock goes almost ten
// per cent faster than the slowest.
func newWorld(seed uint64, without rule) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 7)), without: without}
	slowest := 0.91 + 0.09*w.rng.Float64()
	for i := range nodes {
		w.nodes = append(w.nodes, &node{number: i, boot: w.some(time.Hour), holder: new(lease.Holder),
			rate: slowest * []float64{1, 1.099, 1 + 0.099*w.rng.Float64()}[w.rng.IntN(3)]})
	}
	first := &config{}
	for i := range 3 {
		w.make(w.nodes[i])
		first.voters = append(first.voters, i)
	}
	for _, r := range w.made {
		r.term, r.log = 1, []entry{{term: 1, config: first}}
	}
	for w.made[0].led == 0 {
		w.elect(w.made[0])
	}
	w.made[0].table.Bootstrap(uint64(w.made[0].led))
	return w
}

// play runs the world of a seed.
func play(seed uint64, without rule) *world {
	w := newWorld(seed, without)
	w.after(0, nil, w.writes)
	w.after(0, nil, w.faults)
	w.after(0, nil, w.changes)
	w.run(20 * time.Second)
	return w
}

// faults keeps injecting random faults.
func (w *world) faults() {
	w.after(w.some(1200*time.Millisecond), nil, w.faults)
	n := w.nodes[w.rng.IntN(nodes)]
	switch dice := w.rng.IntN(100); {
	case dice < 20:
		n.paused = w.now + 200*time.Millisecond + w.some(w.some(10*time.Second)+1)
		w.lags(n, n.paused)
	case dice < 40:
		w.isolate(n)
	case dice < 68:
		if n.incarnations != nil {
			w.elect(n.incarnations)
		}
	case dice < 75:
		w.crash(n)
	case dice < 88:
		if n.incarnations != nil {
			n.incarnations.slow = w.now + w.some(6*time.Second)
		}
	default:
		n.wall = w.some(time.Minute) - 30*time.Second
	}
}

// isolate cuts some of a node's links, some in one direction only.
func (w *world) isolate(n *node) {
	until := w.now + 200*time.Millisecond + w.some(8*time.Second)
	if other := w.rng.IntN(nodes); w.one(3) && other != n.number { // one link
		w.cut[n.number][other], w.cut[other][n.number] = until, until
		if r := w.nodes[w.rng.IntN(nodes)].incarnations; r != nil {
			r.slow = until
			w.after(w.some(500*time.Millisecond), r, func() { w.elect(r) })
		}
		return
	}
	for i := range nodes {
		if i != n.number && !w.one(4) {
			if !w.one(4) {
				w.cut[i][n.number] = until
			}
			if !w.one(4) {
				w.cut[n.number][i] = until
			}
		}
	}
	w.lags(n, until)
}

// lags makes a replica ask for a lease as soon as it is reachable again, and apply entries slowly for a while.
func (w *world) lags(n *node, back time.Duration) {
	r := n.incarnations
	if r == nil || w.one(2) {
		return
	}
	r.slow = back + w.some(3*time.Second)
	w.after(back-w.now+w.some(50*time.Millisecond), r, func() {
		w.lookFor(r)
		w.burst()
	})
}

// losesMajorityWithout reports whether losing this replica would leave any live replica's configuration without a majority.
func (w *world) losesMajorityWithout(lost *replica) bool {
	for _, r := range w.made {
		if r.gone {
			continue
		}
		config, _ := r.config()
		kept := 0
		for _, id := range config.voters {
			if v := w.made[id]; !v.gone && v != lost {
				kept++
			}
		}
		if kept <= len(config.voters)/2 && len(config.voters) > 0 {
			return true
		}
	}
	return false
}

// crash kills a node's process, unless that would leave the group without a majority.
func (w *world) crash(n *node) {
	if r := n.incarnations; r != nil && !w.losesMajorityWithout(r) {
		r.gone, r.flag, n.incarnations = true, false, nil
	}
}

// changes has leaders change the configuration, again and again.
func (w *world) changes() {
	w.after(w.some(500*time.Millisecond), nil, w.changes)
	l := w.granter()
	if l == nil || !l.leads() || l.node.paused > w.now {
		return
	}
	config, at := l.config()
	if at > l.commit || !w.isEstablishedLeader(l) || l.log[l.commit-1].term != l.led {
		return
	}
	if next := w.change(l, config); next != nil {
		w.append(l, entry{term: l.led, config: next})
	}
}

// change proposes a configuration that differs by one replica: it drops a dead one, promotes a learner, adds a learner, or removes a
// member.
func (w *world) change(l *replica, c *config) *config {
	next := &config{slices.Clone(c.voters), slices.Clone(c.learners)}
	for _, id := range slices.Concat(c.voters, c.learners) {
		if w.made[id].gone {
			return w.remove(next, w.made[id])
		}
	}
	n := w.nodes[w.rng.IntN(nodes)]
	switch r := n.incarnations; {
	case r == nil:
		r = w.make(n)
		next.learners = append(next.learners, r.number)
	case slices.Contains(c.learners, r.number):
		if l.match[r] < len(l.log)-3 || w.one(2) {
			return nil
		}
		next.learners = slices.DeleteFunc(next.learners, func(id int) bool { return id == r.number })
		next.voters = append(next.voters, r.number)
	case r != l && c.has(r.number) && len(c.voters) > 2 && w.one(4):
		return w.remove(next, r)
	default:
		return nil
	}
	return next
}

// remove takes a replica out of a configuration. Its node closes the replica some time after that is committed.
func (w *world) remove(next *config, r *replica) *config {
	same := func(id int) bool { return id == r.number }
	next.voters, next.learners = slices.DeleteFunc(next.voters, same), slices.DeleteFunc(next.learners, same)
	w.after(w.some(8*time.Second), r, func() { w.closes(r) })
	return next
}

func (w *world) closes(r *replica) {
	for i := len(w.log) - 1; i >= 0; i-- {
		if c := w.log[i].config; c != nil {
			if !c.has(r.number) && !w.losesMajorityWithout(r) {
				r.gone, r.flag, r.node.incarnations = true, false, nil
			}
			return
		}
	}
}

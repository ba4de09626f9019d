package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/internal/test/simnet"
)

// simScene is a shard at a moment when it has a leader, with the role of each node. The rules of leases and of the erasure barrier
// matter in only a few scenarios, and each fault here plays one of them.
type simScene struct {
	w       *simWorld
	d       *rand.Rand
	shard   cloakroom.ShardID
	leader  *simNode
	others  []*simNode // the other voters' nodes; the first may have a read replica instead
	readers []*simNode // the nodes with a read replica
	away    []*simNode // nodes without a replica
	subject int        // at first used by this scene only
	c       *simClient
}

// scene picks a shard with a leader and at least two other voters on live nodes, and deposits a subject that all of them apply. It
// returns nil if there is no such shard now.
func (w *simWorld) scene(seed uint64) *simScene {
	d := rand.New(rand.NewPCG(w.seed, seed))
	shard := cloakroom.ShardID(d.IntN(w.shards))
	at := w.leader(shard)
	if at < 0 {
		return nil
	}
	s := &simScene{w: w, d: d, shard: shard, leader: w.nodes[at]}
	s.c = s.client(s.leader)
	info, _ := s.leader.serves().Directory().Group(directory.ShardGroup(shard))
	voters := make(map[string]bool)
	for _, r := range info.Replicas {
		voters[r.Node] = voters[r.Node] || r.State == directory.Voter
	}
	for _, n := range w.nodes {
		votes, there := voters[n.name]
		switch {
		case n == s.leader || n.serves() == nil:
		case votes:
			s.others = append(s.others, n)
		case slices.ContainsFunc(info.ReadReplicas, func(r directory.ReplicaInfo) bool { return r.Node == n.name }):
			s.readers = append(s.readers, n)
		case !there:
			s.away = append(s.away, n)
		}
	}
	if len(s.others) < 2 || !s.deposit(time.Second) {
		return nil
	}
	if len(s.readers) > 0 && d.IntN(2) == 0 {
		s.others[0] = s.readers[0] // so that every scene is played with read replicas too
	}
	<-time.After(30 * time.Millisecond) // then it is applied everywhere
	return s
}

// serves returns the node's Cluster if it is serving, or nil.
func (n *simNode) serves() *Cluster {
	if l := n.alive(); l != nil {
		return l.serving.Load()
	}
	return nil
}

// client returns a client for the scene.
func (s *simScene) client(n *simNode) *simClient {
	c := s.w.reader(n)
	c.name, c.draw = "s-"+n.name, rand.New(rand.NewPCG(s.d.Uint64(), 1))
	return c
}

// third returns the voter's node that is neither the leader's nor n.
func (s *simScene) third(n *simNode) *simNode {
	for _, other := range s.others {
		if other != n {
			return other
		}
	}
	return n
}

// awaitPhase waits until the given offset within a second, counted from the world's start. Without other faults, nodes tick at full
// seconds and ask for leases at half seconds.
func (s *simScene) awaitPhase(of time.Duration) {
	now := time.Since(s.w.truth.begin) % time.Second
	<-time.After((of - now + time.Second) % time.Second)
}

// slower returns the follower node whose clock runs slower.
func (s *simScene) slower() *simNode {
	if a, b := s.others[0], s.others[1]; a.uptime().rate < b.uptime().rate {
		return a
	}
	return s.others[1]
}

// deposit writes a new subject to the shard.
func (s *simScene) deposit(limit time.Duration) bool {
	for s.subject == 0 || s.w.shardOf(s.subject) != s.shard {
		s.subject = int(s.w.subjects.Add(1))
	}
	return s.put(limit)
}

// put replaces the subject at the leader's node.
func (s *simScene) put(limit time.Duration) bool {
	l := s.leader.alive()
	if l == nil || l.serving.Load() == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	before := s.c.known[s.subject]
	s.c.put(ctx, l, s.subject, false)
	return s.c.known[s.subject] != before
}

// erase erases the subject at a node, with a timeout for the barrier. The returned channel is closed when it has finished.
func (s *simScene) erase(n *simNode, patience time.Duration) (over chan struct{}) {
	over = make(chan struct{})
	c := s.client(n)
	c.patience = patience
	s.w.faulting.Go(func() { // ends at its timeout
		defer close(over)
		l := n.alive()
		if l == nil || l.serving.Load() == nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		c.erase(ctx, l, s.subject)
	})
	return over
}

// keepReading keeps reading the subject at a node, at level lease.
func (s *simScene) keepReading(n *simNode, lasts time.Duration) {
	s.keepReadingAll(n, []int{s.subject}, lasts)
}

// keepReadingAll is like keepReading, for several subjects.
func (s *simScene) keepReadingAll(n *simNode, subjects []int, lasts time.Duration) {
	s.watch(n, n.alive, subjects, lasts)
}

// keepReadingAt is like keepReading, but reads at one incarnation, even after it has been replaced.
func (s *simScene) keepReadingAt(l *simIncarnation, lasts time.Duration) {
	s.watch(l.node, func() *simIncarnation { return l }, []int{s.subject}, lasts)
}

func (s *simScene) watch(n *simNode, incarnation func() *simIncarnation, subjects []int, lasts time.Duration) {
	end := time.Now().Add(lasts)
	c := s.client(n)
	s.w.faulting.Go(func() { // ends after the duration lasts
		for time.Now().Before(end) {
			<-time.After(between(c.draw, time.Millisecond, 12*time.Millisecond))
			if l := incarnation(); l != nil && l.serving.Load() != nil {
				c.quickLeaseRead(l, subjects)
			}
		}
	})
}

// quickLeaseRead reads at level lease with a short timeout, so it succeeds only under an existing lease.
func (c *simClient) quickLeaseRead(l *simIncarnation, subjects []int) {
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Millisecond)
	defer cancel()
	c.read(ctx, l, cloakroom.Lease, subjects...)
}

// leave cuts a node off from all others.
func (s *simScene) leave(n *simNode, cut simnet.Cut) {
	for i, other := range s.w.nodes {
		if other == n {
			s.w.isolate(i, cut)
		}
	}
	n.alone.Store(s.w.brief && cut != simnet.Open)
}

// back opens all links of a node.
func (s *simScene) back(n *simNode) { s.leave(n, simnet.Open) }

// remove asks the directory to remove a node's replica from the shard, and reports whether the shard's leader has done so.
func (s *simScene) remove(n *simNode, limit time.Duration) bool {
	c, group := s.leader.serves(), directory.ShardGroup(s.shard)
	l := n.alive()
	if c == nil || l == nil || !s.w.canLose(l, &group) {
		return false
	}
	s.w.removing.Add(1) // no other replica may be lost meanwhile
	defer s.w.removing.Add(-1)
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	id := s.replicaOn(c, n)
	result, err := c.ProposeDirectory(ctx, &directory.Command{SetReplica: &directory.SetReplica{
		Group: group, ID: id, State: directory.Leaving}})
	if err != nil || result.Err() != nil {
		return false
	}
	return s.w.soon(limit, func() bool {
		m := c.groups.Group(group).Member()
		if m == nil {
			return false
		}
		prev, members, err := m.Replica.Members()
		for i := range members {
			if members[i].ID == id {
				return false
			}
		}
		return err == nil && m.Replica.Progress().Commit >= prev
	})
}

// replicaOn returns the identity of the shard's replica on a node, or "" if it has none that is not leaving.
func (s *simScene) replicaOn(c *Cluster, n *simNode) string {
	info, _ := c.Directory().Group(directory.ShardGroup(s.shard))
	for r := range info.All() {
		if r.Node == n.name && r.State != directory.Leaving {
			return r.ID
		}
	}
	return ""
}

// learner adds a non-voting replica of the shard to a node that has none, and reports whether it has caught up.
func (s *simScene) learner(n *simNode, limit time.Duration) bool {
	c, group := s.leader.serves(), directory.ShardGroup(s.shard)
	there := n.serves()
	if c == nil || there == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	self, err := local.NewIdentity(c.local.Config.Rand)
	if err != nil {
		return false
	}
	view := c.Directory()
	node, _ := view.Node(n.name)
	result, err := c.ProposeDirectory(ctx, &directory.Command{AddReplica: &directory.AddReplica{Group: group, Seen: view.Epoch,
		Replica: directory.ReplicaInfo{ID: self.ID, Address: self.Addr, Node: n.name, Incarnation: node.Incarnation, State: directory.Preparing}}})
	if err != nil || result.Err() != nil {
		return false
	}
	return s.w.soon(limit, func() bool {
		m, lead := there.groups.Group(group).Member(), c.groups.Group(group).Member()
		return m != nil && lead != nil && m.Self.ID == self.ID && m.Replica.Progress().Applied >= lead.Replica.Progress().Applied
	})
}

// soon is like until, but polls more often.
func (w *simWorld) soon(d time.Duration, fine func() bool) bool {
	end := time.Now().Add(d)
	for !fine() {
		if time.Now().After(end) {
			return false
		}
		<-time.After(time.Millisecond)
	}
	return true
}

// follows reports whether a node's replica of the shard knows its leader.
func (s *simScene) follows(n *simNode) bool {
	c := n.serves()
	if c == nil {
		return false
	}
	_, known := c.groups.Group(directory.ShardGroup(s.shard)).Leader()
	return known
}

// slows makes a node's replica of the shard take that long for each entry.
func (s *simScene) slows(n *simNode, d time.Duration) {
	if l := n.alive(); l != nil {
		if m := l.machineOf(s.shard); m != nil {
			m.slow.Store(int64(d))
		}
	}
}

// holds stops a node's replica of the shard from applying entries for a while.
func (s *simScene) holds(n *simNode, d time.Duration) {
	if l := n.alive(); l != nil {
		if m := l.machineOf(s.shard); m != nil {
			m.held.stay(d)
		}
	}
}

func (s *simScene) String() string { return fmt.Sprintf("shard %d, led by %s", s.shard, s.leader.name) }

package cluster

import (
	"cloakroom"
	"cloakroom/cluster/directory"
)

// A shard is down once this node has had no sign of its leader for longer than an election
// takes. The cause does not matter: its nodes may be dead, silent or sealed, or their replicas
// parked. This only decides how long a read waits, never what it may see.

const (
	// downAfter is how many ticks a shard may be without a leader before it is down. An
	// election takes two at worst, and a slow disk can make it need a second ballot.
	downAfter = 4
	// leaseAge is how many ticks ago a replica that answers under a lease may have lost its leader.
	leaseAge = 2
)

// sawLeader notes that g had a leader at that tick.
func (g *group) sawLeader(tick int64) {
	if g.leaderSeenAt.Load() < tick { // a race can lose one sign, and another follows
		g.leaderSeenAt.Store(tick)
	}
}

// followsLeader reports whether the local replica leads g, or hears its leader.
func (g *group) followsLeader() bool {
	m := g.member.Load()
	if m == nil || !m.replica.InService() {
		return false
	}
	_, known := m.replica.Leader()
	return known
}

// noteLocalLeaders notes the leaders that the local replicas know. It reports whether that
// covers all shards. If not, the other nodes must be asked what they lead.
func (rt *router) noteLocalLeaders() (all bool) {
	all = true
	for _, s := range rt.allShards() {
		if s.followsLeader() {
			s.sawLeader(rt.tickCount.Load())
		} else {
			all = false
		}
	}
	return all
}

// noteRemoteLeader notes the shards that a node has just said it leads.
func (rt *router) noteRemoteLeader(node string, groups []uint32) {
	for _, number := range groups {
		if g := rt.group(groupID(number)); g != nil && g != rt.dir {
			g.sawLeader(rt.tickCount.Load())
			g.setLeaderHint(node)
		}
	}
}

func (rt *router) allShards() []*shard {
	if shards := rt.shards.Load(); shards != nil {
		return *shards
	}
	return nil
}

func (rt *router) down(g *group) bool {
	return rt.tickCount.Load()-g.leaderSeenAt.Load() > downAfter && !g.followsLeader()
}

// ShardDown reports whether a shard has had no leader for longer than an election takes, as
// far as this node knows. Waiting for such a shard is of no use.
func (rt *router) ShardDown(id cloakroom.ShardID) bool {
	s, err := rt.shard(id)
	return err == nil && rt.down(s.group)
}

// liveHolder returns the nth of the other nodes that hold a replica of g and were heard
// recently, or "". Only these are asked for a shard that is down, because they answer immediately.
func (rt *router) liveHolder(g *group, n int) string {
	info, _ := rt.Directory().Group(g.id)
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.Node != rt.cfg.Node && r.State != directory.Leaving && rt.net.tracker.Alive(r.Node) {
			if n--; n < 0 {
				return r.Node
			}
		}
	}
	return ""
}

// readNode returns the node to ask for a read. That is the result of guessLeader, unless that node
// is silent or has just failed and another live node has a replica. A call to a silent node would
// use up the attempt's whole timeout.
func (rt *router) readNode(g *group, try int, failed string) string {
	guess := rt.guessLeader(g, "", try)
	if guess != failed && rt.net.tracker.Alive(guess) {
		return guess
	}
	for _, n := range [...]int{try % 2, 1 - try%2} { // tries alternate, so that one holder does not hide the other
		if node := rt.liveHolder(g, n); node != "" && node != failed {
			return node
		}
	}
	return guess
}

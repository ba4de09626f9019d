package placement_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

const mib = 1 << 20

// model is a cluster whose replicas take memory. They are built and dropped in random order, and every step is checked.
type model struct {
	t      testing.TB
	rand   *rand.Rand
	v      *directory.View
	limits map[string]int64
	disks  map[string]int64
	dead   map[string]bool
	failed map[string]bool // by replica ID
	avoid  map[placement.Target]bool
	sizes  []int64
	ids    int
	steps  []placement.Step
	behind map[string]bool // the nodes whose read replicas have no lease
}

// newModel returns a settled cluster of empty shards on nodes n1, n2, … with these limits in MiB.
func newModel(t testing.TB, seed uint64, shards, zones int, limits ...int64) *model {
	m := &model{t: t, rand: rand.New(rand.NewPCG(seed, 1)), limits: map[string]int64{}, disks: map[string]int64{},
		dead: map[string]bool{}, failed: map[string]bool{}, avoid: map[placement.Target]bool{}, sizes: make([]int64, shards),
		v: &directory.View{Epoch: 1, Settings: directory.Settings{Replication: 3, Level: directory.Level, RecoveryMode: directory.Continuous}}}
	for i, limit := range limits {
		m.join(limit*mib, fmt.Sprint("zone-", i%zones))
	}
	for i := range shards {
		m.v.Shards = append(m.v.Shards, directory.ShardInfo{ID: cloakroom.ShardID(i)})
		for n := range m.v.Wanted() {
			m.put(i, m.v.Nodes[(3*i+n)%len(limits)].Name, directory.Voter)
		}
	}
	m.settle()
	return m
}

func (m *model) join(limit int64, zone string) string {
	name := fmt.Sprint("n", len(m.v.Nodes)+1)
	m.v.Nodes = append(m.v.Nodes, directory.NodeInfo{Name: name, Incarnation: name, Zone: zone})
	slices.SortFunc(m.v.Nodes, func(a, b directory.NodeInfo) int { return slices.Compare([]byte(a.Name), []byte(b.Name)) })
	m.limits[name], m.disks[name] = limit, 1<<50
	return name
}

func (m *model) node(name string) *directory.NodeInfo {
	return &m.v.Nodes[slices.IndexFunc(m.v.Nodes, func(n directory.NodeInfo) bool { return n.Name == name })]
}

func (m *model) put(shard int, node string, state directory.ReplicaState) string {
	m.ids++
	r := directory.ReplicaInfo{ID: fmt.Sprint("r", m.ids), Node: node, Incarnation: node, State: state}
	m.v.Shards[shard].Replicas = append(m.v.Shards[shard].Replicas, r)
	return r.ID
}

func (m *model) resize(bytes int64) {
	for i := range m.sizes {
		m.sizes[i] = bytes
	}
}

// left returns what deposits may still fill on a node, once its replicas are complete.
func (m *model) left(node string) int64 {
	left := m.limits[node] - placement.Reserve(m.limits[node], len(m.sizes))
	for i := range m.v.Shards {
		for _, r := range m.v.Shards[i].Replicas {
			if r.Node == node {
				left -= m.sizes[i]
			}
		}
	}
	return left
}

// deposit grows a shard, unless one of its voters is full.
func (m *model) deposit(shard int, bytes int64) bool {
	for _, r := range m.v.Shards[shard].Replicas {
		if m.works(r) && m.left(r.Node) < bytes {
			return false
		}
	}
	m.sizes[shard] += bytes
	return true
}

func (m *model) works(r directory.ReplicaInfo) bool {
	return r.State == directory.Voter && !m.dead[r.Node] && !m.failed[r.ID]
}

// redundancy counts the working voters of a shard, and their zones.
func (m *model) redundancy(shard int) (voters, zones int) {
	seen := map[string]bool{}
	for _, r := range m.v.Shards[shard].Replicas {
		if m.works(r) {
			voters++
			seen[m.node(r.Node).Zone] = true
		}
	}
	return voters, len(seen)
}

// short counts the shards that lack a copy.
func (m *model) short() (shards int) {
	for i := range m.sizes {
		if voters, _ := m.redundancy(i); voters < m.v.Wanted() {
			shards++
		}
	}
	return shards
}

// health returns the nodes' reports. It also gives the directory the voters that need no step.
func (m *model) health() placement.Health {
	h := placement.Health{Alive: map[string]bool{}, Dead: m.dead, Usage: map[string]placement.Usage{}, Avoid: m.avoid, Built: map[string]bool{}}
	m.v.Directory.Replicas = nil
	voters := placement.Voters(m.v, directory.DirectoryGroup)
	for _, draining := range []bool{false, true} {
		for _, n := range m.v.Nodes {
			if m.dead[n.Name] || n.Emptying() != draining {
				continue
			}
			h.Alive[n.Name] = true
			h.Usage[n.Name] = placement.Usage{Limit: m.limits[n.Name], Disk: m.disks[n.Name], Replicas: map[string]placement.ReplicaUsage{}}
			if have := len(m.v.Directory.Replicas); have < m.v.Wanted() || have < voters && !draining {
				m.v.Directory.Replicas = append(m.v.Directory.Replicas, directory.ReplicaInfo{ID: n.Name, Node: n.Name, Incarnation: n.Name, State: directory.Voter})
			}
		}
	}
	for i := range m.v.Shards {
		leader := slices.IndexFunc(m.v.Shards[i].Replicas, m.works)
		for j, r := range m.v.Shards[i].Replicas {
			if u, alive := h.Usage[r.Node]; alive {
				has := placement.ReplicaUsage{Bytes: m.sizes[i], Leads: j == leader, Failed: m.failed[r.ID]}
				if r.State == directory.Preparing {
					h.Built[r.ID] = len(m.v.Shards[i].Replicas) == 2
					has.Bytes = m.rand.Int64N(has.Bytes + 1)
				}
				u.Used, u.Replicas[r.ID] = u.Used+has.Bytes, has
				h.Usage[r.Node] = u
			}
		}
		for _, r := range m.v.Shards[i].ReadReplicas {
			if u, alive := h.Usage[r.Node]; alive {
				u.Replicas[r.ID] = placement.ReplicaUsage{Bytes: m.sizes[i], Leased: !m.behind[r.Node]}
				u.Used += m.sizes[i]
				u.Disk -= m.sizes[i]
				h.Usage[r.Node] = u
			}
		}
	}
	return h
}

// step takes and checks the next step, and reports whether there was one.
func (m *model) step() bool {
	step, due := placement.Next(m.v, m.health(), 2)
	if !due {
		return false
	}
	m.steps = append(m.steps, step)
	shard := int(step.Group) - 1
	wasReader := m.takeReadReplica(shard, step.Replica)
	if wasReader && step.Kind == placement.Leave {
		return true
	}
	if step.Kind == placement.Add {
		if slices.ContainsFunc(m.v.Shards[shard].ReadReplicas, func(r directory.ReplicaInfo) bool { return r.Node == step.Node }) {
			m.t.Fatalf("%+v puts a replica beside a read replica\n%v", step, m)
		}
		m.put(shard, step.Node, directory.Preparing)
		if m.left(step.Node) < 0 || m.disks[step.Node] < m.sizes[shard] {
			m.t.Fatalf("%+v overfills the node\n%v", step, m)
		}
		return true
	}
	voters, zones := m.redundancy(shard)
	replicas := m.v.Shards[shard].Replicas
	r := &replicas[slices.IndexFunc(replicas, func(r directory.ReplicaInfo) bool { return r.ID == step.Replica })]
	r.State = directory.Leaving
	all := map[string]bool{}
	for _, n := range m.v.Nodes {
		all[n.Zone] = true
	}
	delete(all, "")
	keepsZones := len(all) >= 3 && !m.node(r.Node).Emptying() // an operator may drain a zone
	if votersLeft, zonesLeft := m.redundancy(shard); votersLeft < min(voters, 3) || keepsZones && zonesLeft < min(zones, 3) {
		m.t.Fatalf("%+v loses redundancy\n%v", step, m)
	}
	return true
}

// finishOne promotes or drops a random replica, and reports whether there was one.
func (m *model) finishOne() bool {
	for _, i := range m.rand.Perm(len(m.sizes)) {
		s := &m.v.Shards[i]
		for j, r := range s.Replicas {
			if r.State == directory.Leaving {
				s.Replicas = slices.Delete(s.Replicas, j, j+1)
				return true
			}
			paired := len(s.Replicas) > 2 // a single voter gets a second only together with a third
			if r.State == directory.Preparing && paired && !m.dead[r.Node] && !m.failed[r.ID] {
				s.Replicas[j].State = directory.Voter
				return true
			}
		}
	}
	return false
}

// advance takes a step or finishes a change, and reports whether there was anything to do.
func (m *model) advance() bool {
	return m.rand.IntN(3) == 0 && m.finishOne() || m.step() || m.finishOne()
}

// settle advances until the cluster is at rest, and returns the number of steps.
func (m *model) settle() int {
	m.steps = nil
	for m.advance() {
		if len(m.steps) > 30*len(m.sizes) {
			m.t.Fatalf("no end: %+v\n%v", m.steps[len(m.steps)-8:], m)
		}
	}
	return len(m.steps)
}

func (m *model) forecast() (placement.Shortage, placement.Remedy) {
	h := m.health()
	s := placement.FindShortage(m.v, h)
	return s, placement.FindRemedy(m.v, h, &s)
}

func (m *model) String() (text string) {
	for _, n := range m.v.Nodes {
		text += fmt.Sprintf("%s %s %s dead=%t, %d of %d MiB left:", n.Name, n.Zone, n.State, m.dead[n.Name], m.left(n.Name)/mib, m.limits[n.Name]/mib)
		for i := range m.v.Shards {
			for _, r := range m.v.Shards[i].Replicas {
				if r.Node == n.Name {
					text += fmt.Sprintf(" %d%.1s(%d)", i, r.State, m.sizes[i]/mib)
				}
			}
		}
		text += "\n"
	}
	return text
}

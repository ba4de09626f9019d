package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer/peertest"
	"cloakroom/cluster/state"
	"cloakroom/internal/test/simnet"
	"cloakroom/securemem"
)

// simWorld is a simulated cluster in a bubble: its nodes, their network, and the checks that span all of them.
type simWorld struct {
	t        testing.TB
	seed     uint64
	shards   int
	living   int // number of active subjects
	clients  int
	within   time.Duration // faults begin within this time
	sketched bool          // see shrink
	net      *simnet.Net
	roots    *x509.CertPool // the CA and the nodes' own certificates; see newSimWorld
	nodes    []*simNode
	truth    *simInvariants
	history  *simHistory
	logs     *simLogs
	log      *simLog
	hazards  hazards        // safeguards that are disabled on all nodes
	disks    bool           // logs are on disks, which outlive a crash
	brief    bool           // the run has only the scripted faults
	kinds    []simFaultKind // that may happen
	took     time.Duration  // in simulated time

	readReplicas bool       // the cluster is founded with cluster.read_replicas
	owners       *simOwners // set if writers compete for unique values

	subjects atomic.Int64                       // handed out so far
	latest   [cloakroom.MaxShards]atomic.Uint64 // index of a recent write of each shard
	versions atomic.Uint64
	open     chan struct{}  // closed when the world ends
	ending   sync.WaitGroup // goroutines that kill or start incarnations
	faulting sync.WaitGroup

	ambush atomic.Pointer[func(leader *simNode, subject int)] // called at the next acknowledged write

	suffered, spared  atomic.Int64 // faults that were injected, and faults that were skipped
	settled, settling atomic.Int64 // barriers, and how long they took, nanoseconds
	wrongClock        atomic.Bool  // a clock is currently set wrong on purpose
	removing          atomic.Int32 // replicas that are being taken out of their groups
}

// simNode is a machine that runs successive incarnations of a node.
type simNode struct {
	world  *simWorld
	name   string
	clock  *simClock
	memory *securemem.Memory
	cert   tls.Certificate // shared by all its incarnations

	mu          sync.Mutex
	up          *simUptime
	incarnation *simIncarnation // nil while it is down
	count       int             // incarnations so far
	disk        simDisk
	paused      atomic.Bool
	alone       atomic.Bool // reaches nobody and is reached by nobody

	shortOfMemory atomic.Bool // see recordMemory
}

// simIncarnation is one start of a node.
type simIncarnation struct {
	world  *simWorld
	node   *simNode
	number int
	host   *simnet.Host
	cancel context.CancelFunc
	done   chan struct{} // closed when starting it has ended
	dead   atomic.Bool   // crashed: its answers are discarded

	cluster atomic.Pointer[Cluster] // once New has returned
	serving atomic.Pointer[Cluster] // once Start has returned
	epoch   atomic.Uint64           // of the view looked at last

	stores [cloakroom.MaxShards]simUntil // blocks writes to each shard's log
	desk   simUntil                      // blocks writes to the directory's log
	stall  atomic.Pointer[simStall]      // holds an entry before it is proposed

	mu       sync.Mutex
	machines map[cloakroom.ShardID]*simMachine // the newest of each shard
}

func (l *simIncarnation) String() string { return fmt.Sprintf("%s/%d", l.node.name, l.number) }

// newSimWorld makes a world of n nodes, none of them started.
func newSimWorld(t testing.TB, seed uint64, n, shards int, memory *securemem.Memory) *simWorld {
	t.Helper()
	net, err := simnet.New(simnet.Config{Seed: seed, Canary: []byte(simCanary)})
	if err != nil {
		t.Fatal(err)
	}
	ca := peertest.NewCA(t, [16]byte{9})
	w := &simWorld{t: t, seed: seed, shards: shards, net: net,
		roots: ca.Roots(), truth: newSimInvariants(), history: newSimHistory(), open: make(chan struct{})}
	w.log = newSimLog(w.truth)
	w.logs = &simLogs{truth: w.truth, out: make(map[*byte][]byte)}
	draw := rand.New(rand.NewPCG(seed, 1))
	ups := drawUptimes(draw, n)
	for i := range n {
		w.nodes = append(w.nodes, &simNode{world: w, memory: memory, name: fmt.Sprintf("n%d", i+1), up: ups[i], cert: ca.Node(fmt.Sprintf("n%d", i+1)),
			clock: newSimClock(1 + (draw.Float64()-0.5)/500)}) // 0.1 % fast or slow
		// Trusting each certificate directly spares every handshake two checks of the CA's signature.
		// The tests on a testCluster and those of package peer verify chains.
		w.roots.AddCert(w.nodes[i].cert.Leaf)
		w.nodes[i].clock.step(time.Duration(draw.Int64N(int64(2*time.Second))) - time.Second)
	}
	return w
}

// tell logs an action of the simulation.
func (w *simWorld) tell(format string, args ...any) {
	w.log.logger("sim").Info(fmt.Sprintf(format, args...))
}

// incarnations returns the incarnations that are up.
func (w *simWorld) incarnations() []*simIncarnation {
	var all []*simIncarnation
	for _, n := range w.nodes {
		if l := n.alive(); l != nil {
			all = append(all, l)
		}
	}
	return all
}

// alive returns the node's incarnation, nil if it is down.
func (n *simNode) alive() *simIncarnation {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.incarnation
}

// start begins an incarnation in the background, because New and Start may block. If it fails, another is started, as a supervisor
// would do.
func (n *simNode) start(found bool) {
	w := n.world
	host, err := w.net.Start(n.name)
	if err != nil {
		w.t.Errorf("start %s: %v", n.name, err)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.mu.Lock()
	n.count++
	n.disk.boot = max(n.disk.boot, n.disk.counted) + 1
	l := &simIncarnation{world: w, node: n, number: n.count, host: host, cancel: cancel, done: make(chan struct{}),
		machines: make(map[cloakroom.ShardID]*simMachine)}
	n.incarnation = l
	n.mu.Unlock()
	w.ending.Go(func() { // ends with the incarnation
		l.labelGoroutines()
		err := l.run(ctx, found)
		close(l.done)
		if err != nil && !l.dead.Load() {
			w.tell("%v did not start: %v", l, err)
			n.crash(simnet.Reset)
			<-time.After(time.Second)
			select {
			case <-w.open:
			default:
				if n.alive() == nil { // the faults may be over, and all started
					n.start(false)
				}
			}
		}
	})
}

// run starts an incarnation, up to the point where it serves requests.
func (l *simIncarnation) run(ctx context.Context, found bool) error {
	c, err := l.config(found).enter(ctx)
	if err != nil {
		return fmt.Errorf("new: %w", err)
	}
	l.cluster.Store(c)
	if err := c.Start(ctx); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	l.serving.Store(c)
	l.world.tell("%v serves", l)
	return nil
}

// config returns the configuration of an incarnation.
func (l *simIncarnation) config(found bool) nodeConfig {
	w, n := l.world, l.node
	left := w.hazards
	left.beforeStore = l.store
	cfg := Config{
		Node: n.name, ClusterID: directory.ID{9}, Shards: w.shards, Clock: n.clock, Uptime: n.uptime().now,
		Settings: directory.Settings{Replication: 3, RecoveryMode: "none", LeaseMillis: 3000, DeadAfterSec: simDeadAfter, Level: directory.Level},
		Rand:     &simRand{rand.New(rand.NewPCG(w.seed, hashed(l.String())))},
		Logger:   w.log.logger(l.String()), Machine: l.machine, RecordMemory: n.recordMemory,
		SealBatch:    l.seal,
		SealSnapshot: func(w io.Writer, _ SnapshotInfo) (io.WriteCloser, error) { return simSealed{w}, nil },
		OpenSnapshot: func(r io.Reader, _ SnapshotInfo) (io.Reader, error) { return simOpened{r}, nil },
		SnapshotSize: func(n int64) int64 { return n },
		OpenBatch:    unseal, MapLog: w.logs.take, UnmapLog: w.logs.give, LogBudget: 1 << 20,
		Network: &Network{Listen: n.name + ":7000", Certificate: n.cert, Roots: w.roots, Carrier: l.host,
			Hooks: PeerHooks{Prove: peertest.Keys("").Prove, Unregistered: true}},
	}
	if w.disks {
		n.disk.into(&cfg, n, found)
	}
	cfg.Settings.ReadReplicas = w.readReplicas
	if !found {
		for _, other := range w.nodes {
			if other != n {
				cfg.Network.Seeds = append(cfg.Network.Seeds, other.name+":7000")
			}
		}
	}
	return nodeConfig{cfg, left.rewire}
}

// store is called before entries are written to a group's log.
func (l *simIncarnation) store(group string) {
	if group == directory.DirectoryGroup.String() {
		l.desk.wait()
	}
	for shard := range l.world.shards {
		if group == directory.ShardGroup(cloakroom.ShardID(shard)).String() {
			l.stores[shard].wait()
		}
	}
}

// machineOf returns the newest machine of a shard, nil if there is none.
func (l *simIncarnation) machineOf(shard cloakroom.ShardID) *simMachine {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.machines[shard]
}

// machine makes the state of a shard.
func (l *simIncarnation) machine(shard cloakroom.ShardID) (Machine, error) {
	slab := l.node.memory.Arena().NewSlab("simulation")
	m, err := state.New(state.Config{Slab: slab})
	if err != nil {
		slab.Close()
		return nil, err
	}
	sim := &simMachine{stateMachine: newStateMachine(m, slab.Close), incarnation: l, shard: shard}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.machines[shard] = sim
	return sim, nil
}

// crash ends the node's incarnation, with all its memory.
func (n *simNode) crash(end simnet.End) {
	n.mu.Lock()
	l := n.incarnation
	n.incarnation = nil
	if l != nil {
		l.dead.Store(true)
		l.host.Crash(end) // first, so that it cannot acknowledge writes that no longer reach its disk
	}
	if l != nil && n.world.disks {
		n.disk.cut(end == simnet.Silent)
	}
	n.mu.Unlock()
	if l == nil {
		return
	}
	if end == simnet.Silent { // the machine, not the process alone
		n.uptime().reboot()
	}
	n.pause(false)
	l.cancel()
	n.world.ending.Go(func() { // shuts down the crashed incarnation, which is cut off
		<-l.done // it may be about to come up
		if c := l.cluster.Load(); c != nil {
			c.Kill()
		}
	})
}

// abandon cuts the node's incarnation off for good, so that another can start. The old one keeps running, and answers its local
// clients.
func (n *simNode) abandon() {
	n.mu.Lock()
	l := n.incarnation
	n.incarnation = nil
	n.up = &simUptime{rate: n.up.rate, begin: time.Now()} // another machine takes its place
	n.mu.Unlock()
	if l != nil {
		l.host.Crash(simnet.Silent)
	}
}

// uptime returns the uptime clock of the node's machine.
func (n *simNode) uptime() *simUptime {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.up
}

// stopAbandoned stops an incarnation that abandon left running.
func (n *simNode) stopAbandoned(l *simIncarnation) {
	l.dead.Store(true)
	l.cancel()
	n.world.ending.Go(func() { // ends with the incarnation
		<-l.done // it may be about to come up
		if c := l.cluster.Load(); c != nil {
			c.Kill()
		}
	})
}

// pause pauses a node as far as that can be simulated, or resumes it.
func (n *simNode) pause(paused bool) {
	n.paused.Store(paused)
	n.clock.pause(paused)
	if paused {
		n.world.net.Pause(n.name)
	} else {
		n.world.net.Resume(n.name)
	}
}

// end closes all nodes in order and waits for everything.
func (w *simWorld) end() {
	close(w.open)
	w.net.Heal()
	w.logs.lookAll()
	for _, n := range w.nodes {
		n.mu.Lock()
		l := n.incarnation
		n.incarnation = nil
		n.mu.Unlock()
		if l == nil {
			continue
		}
		n.clock.pause(false)
		l.cancel()
		w.ending.Go(func() {
			<-l.done
			if c := l.cluster.Load(); c != nil {
				c.Close()
			}
		})
	}
	w.ending.Wait()
	for _, leak := range w.net.Leaks() {
		w.truth.violated("plaintext crossed from %s", leak)
	}
}

// simRand is the seeded source of random identities.
type simRand struct{ *rand.Rand }

func (r *simRand) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(r.Uint32())
	}
	return len(p), nil
}

// hashed gives each incarnation its own random seed.
func hashed(s string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	return h
}

// subjectToken and fieldToken name the records of a subject.
func subjectToken(subject int) (t cloakroom.RecordToken) {
	binary.BigEndian.PutUint64(t[:], hashed(fmt.Sprint(subject)))
	binary.BigEndian.PutUint32(t[8:], uint32(subject))
	return t
}

func fieldToken(subject int) cloakroom.RecordToken {
	t := subjectToken(subject)
	t[15] = 1
	return t
}

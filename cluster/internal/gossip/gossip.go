// Package gossip uses memberlist to learn which nodes the other nodes can still
// reach: a second opinion beside this node's own calls. It gives hints and
// decides nothing. Only the directory says which nodes are members.
//
// Create a [Gossip] with [New], pass incoming connections to [Gossip.Serve], and call [Gossip.Start].
// [Gossip.Alive] then reports on other members. Call [Gossip.Refresh] when the directory changes, and
// [Gossip.Close] at the end.
//
// A member's name in the gossip is its node and incarnation (one run of its process). Its address is
// derived from the incarnation, so the gossip carries no real addresses, personal data or authoritative
// state. Connections come from the cluster port, which knows the real addresses and admits only members.
//
// A Gossip is safe for concurrent use, but the funcs in its [Config] must not call it.
package gossip

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// Member is one incarnation of a node.
type Member struct{ Node, Incarnation string }

// name returns the member's name in memberlist.
func (m Member) name() string { return m.Node + ":" + m.Incarnation }

// parseName is the inverse of [Member.name].
func parseName(name string) (Member, bool) {
	node, incarnation, found := strings.Cut(name, ":")
	raw, err := hex.DecodeString(incarnation)
	return Member{node, incarnation}, found && node != "" && !strings.Contains(node, "/") &&
		err == nil && len(raw) == 16 && hex.EncodeToString(raw) == incarnation
}

// Config configures a Gossip. All fields except Logger, Heard and Probe are required.
type Config struct {
	Self    Member // Incarnation: 32 hex digits
	Cluster [16]byte

	// Members returns the registered nodes and their incarnations; it may include this node.
	// It is called often, also under memberlist's lock, so it must be fast.
	Members func() []Member
	// Dial connects to the registered incarnation of a node. The other side passes the connection to
	// its Serve.
	Dial   func(ctx context.Context, node string) (net.Conn, error)
	Now    func() time.Time
	Logger *slog.Logger // default: none

	// Heard is called when a member has answered a ping from this node.
	Heard func(Member)
	// Probe is the interval between pings, which go to one member after another; default 1 s.
	Probe time.Duration
}

const (
	// refreshInterval is the longest time between two rounds of refreshLoop.
	refreshInterval = 5 * time.Second
	// leaveTimeout bounds how long Leave waits for its announcement to be sent.
	leaveTimeout = time.Second
	// maxJoinAttempts is how many members are tried in one round by a node that knows no live member.
	maxJoinAttempts = 3
)

// check fills defaults and reports every fault.
func (c *Config) check() error {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Heard == nil {
		c.Heard = func(Member) {}
	}
	if c.Probe == 0 {
		c.Probe = time.Second
	}
	var faults []error
	if _, ok := parseName(c.Self.name()); !ok {
		faults = append(faults, errors.New("gossip: Self needs a node and a life of 32 hex digits"))
	}
	if c.Members == nil || c.Dial == nil || c.Now == nil {
		faults = append(faults, errors.New("gossip: Members, Dial and Now are needed"))
	}
	if c.Probe < 0 {
		faults = append(faults, errors.New("gossip: Probe is negative"))
	}
	return errors.Join(faults...)
}

// Gossip is this node's participant in the gossip.
type Gossip struct {
	cfg       Config
	transport *transport
	list      *memberlist.Memberlist // nil before Start

	wake    chan struct{} // capacity 1: wakes refreshLoop
	alive   atomic.Pointer[map[Member]struct{}]
	next    int // position in the members at which joinUnknown continues; used only by refreshLoop
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	once    sync.Once
}

// New returns a Gossip that accepts connections. It sends nothing before [Gossip.Start].
func New(cfg Config) (*Gossip, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	g := &Gossip{cfg: cfg, wake: make(chan struct{}, 1)}
	g.alive.Store(&map[Member]struct{}{})
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.transport = newTransport(&g.cfg)
	return g, nil
}

// Start starts gossiping. It must be called only once.
func (g *Gossip) Start() error {
	conf := g.cfg.memberlist()
	conf.Transport = g.transport
	conf.Events, conf.Alive, conf.Ping = (*eventDelegate)(g), (*aliveDelegate)(g), (*pingDelegate)(g)
	list, err := memberlist.Create(conf)
	if err != nil {
		return fmt.Errorf("start gossip: %w", err)
	}
	g.list = list
	g.running.Go(g.refreshLoop) // ends with Close
	return nil
}

// memberlist returns memberlist's configuration. Packets already travel over TLS, so the TCP fallback
// ping would take the same path, and encryption is unnecessary. DESIGN.md says why compression is off.
func (c *Config) memberlist() *memberlist.Config {
	conf := memberlist.DefaultLANConfig()
	conf.Name = c.Self.name()
	conf.Label = hex.EncodeToString(c.Cluster[:])
	conf.RequireNodeNames = true
	conf.ProbeInterval, conf.ProbeTimeout = c.Probe, c.Probe/2
	conf.AwarenessMaxMultiplier = 2 // a probe outlasts Close by up to this many intervals
	conf.DisableTcpPings = true
	conf.TCPTimeout = streamTimeout
	conf.EnableCompression = false
	conf.UDPBufferSize = maxPacket / 2
	conf.LogOutput = logWriter{c.Logger}
	return conf
}

// Serve takes ownership of a connection that another node opened with its Config.Dial.
// The cluster port calls it.
func (g *Gossip) Serve(conn net.Conn, from Member) { g.transport.serve(conn, from) }

// Alive reports whether the gossip considers a member alive. It is also false for a member that the
// gossip has not heard of yet.
func (g *Gossip) Alive(m Member) bool {
	_, there := (*g.alive.Load())[m]
	return there
}

// Refresh triggers a refresh of the members, without waiting for it. Call it when the directory has changed.
func (g *Gossip) Refresh() {
	select {
	case g.wake <- struct{}{}:
	default: // a refresh is already pending
	}
}

// refreshLoop keeps the result of Alive up to date until Close. It also contacts registered members that
// memberlist does not know: new ones, and those that were unreachable for so long that it forgot them.
func (g *Gossip) refreshLoop() {
	ticker := time.NewTicker(refreshInterval)
	defer ticker.Stop()
	for {
		known := g.sync()
		if g.joinUnknown(known) {
			g.sync()
		}
		select {
		case <-g.wake:
		case <-ticker.C:
		case <-g.ctx.Done():
			return
		}
	}
}

// sync copies memberlist's live members, except this node, to g.alive, and returns them.
func (g *Gossip) sync() map[Member]struct{} {
	alive := map[Member]struct{}{}
	for _, node := range g.list.Members() {
		if m, ok := parseName(node.Name); ok && m != g.cfg.Self {
			alive[m] = struct{}{}
		}
	}
	g.alive.Store(&alive)
	return alive
}

// joinUnknown does a full state exchange with one registered member that is not in known. If known is
// empty, it tries up to maxJoinAttempts members. It reports whether one answered.
func (g *Gossip) joinUnknown(known map[Member]struct{}) bool {
	var unknown []Member
	for _, m := range g.cfg.Members() {
		if _, is := known[m]; !is && m != g.cfg.Self {
			unknown = append(unknown, m)
		}
	}
	tries := 1
	if len(known) == 0 {
		tries = maxJoinAttempts
	}
	for range min(tries, len(unknown)) {
		m := unknown[g.next%len(unknown)]
		g.next++
		if n, err := g.list.Join([]string{m.name() + "/" + virtual(m).String()}); err == nil && n > 0 {
			return true
		}
		if g.ctx.Err() != nil {
			return false
		}
	}
	return false
}

// Leave tells the other members that this node will not return, so that they stop probing it. Call it
// only for a decommissioned node. A node that restarts must appear as failed, and then as a new incarnation.
func (g *Gossip) Leave() error {
	if g.list == nil || g.ctx.Err() != nil {
		return nil
	}
	if err := g.list.Leave(leaveTimeout); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// Close stops gossiping and closes the connections that this node dialled. memberlist may continue a probe
// for twice [Config.Probe] afterwards, and offers no way to wait for it. Call Close before closing the
// cluster port, and not concurrently with Start.
func (g *Gossip) Close() {
	g.once.Do(func() {
		g.cancel()
		g.transport.Shutdown()
		g.running.Wait()
		if g.list != nil {
			g.list.Shutdown()
		}
	})
}

// Stats are the counters of a Gossip since it was made.
type Stats struct {
	Alive   int    // other members that are considered alive
	Sent    uint64 // number of packets
	Dropped uint64 // packets dropped because the member was unreachable or a queue was full
}

// Stats returns the counters.
func (g *Gossip) Stats() Stats {
	return Stats{Alive: len(*g.alive.Load()), Sent: g.transport.sent.Load(), Dropped: g.transport.dropped.Load()}
}

package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"cloakroom/internal/ui/cli"
	"cloakroom/internal/wait"
	"cloakroom/node"
)

// cluster runs the nodes of a dev process. The nodes share only the process: each has its own
// memory, ports and membership.
//
// It is safe for concurrent use. mu is held only to read or change the slots. Slow work runs
// without mu, after acquire has marked the slot as starting or dying.
type cluster struct {
	config func() node.Config // common to all nodes; startNode adds the slot's name and addresses
	hooks  *hooks

	browsers *browserPorts
	port     *sharedListener // the API port of the only node, which stays open during a reset; else nil

	reservations []net.Conn // see reservePort

	mu    sync.Mutex
	slots []*nodeSlot
}

// nodeSlot holds a node's name and addresses, which stay the same across kills and restarts.
type nodeSlot struct {
	name    string
	listen  string // API address; port 0 is replaced once the port is open
	cluster string // cluster address, likewise; empty if there is only one node
	socket  string // path of the operator listener; empty without --ui
	node    *node.Node
	state   slotState
}

type slotState string

const (
	dead     slotState = "dead"
	starting slotState = "starting"
	alive    slotState = "alive"
	dying    slotState = "dying"
)

// newCluster makes slots for n nodes. The first listens on listen, and the others on the following
// ports. With port 0, each takes any free port.
func newCluster(n int, listen string) (*cluster, error) {
	addrs, err := consecutive(listen, n)
	if err != nil {
		return nil, fmt.Errorf("--listen: %w", err)
	}
	c := &cluster{browsers: &browserPorts{}}
	for i, addr := range addrs {
		s := &nodeSlot{name: fmt.Sprintf("n%d", i+1), listen: addr, state: dead}
		if n > 1 {
			s.cluster = "127.0.0.1:0" // all peers are in this process
		}
		c.slots = append(c.slots, s)
	}
	return c, nil
}

// consecutive returns n addresses with consecutive ports, starting at first. Port 0 stays 0.
func consecutive(first string, n int) ([]string, error) {
	host, text, err := net.SplitHostPort(first)
	if err != nil {
		return nil, errors.New("want HOST:PORT")
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port > 0 && port+uint64(n)-1 > 1<<16-1 {
		return nil, fmt.Errorf("want a port from 0 to %d", 1<<16-n)
	}
	addrs := slices.Repeat([]string{first}, n)
	for i := 0; i < n && port > 0; i++ {
		addrs[i] = net.JoinHostPort(host, strconv.FormatUint(port+uint64(i), 10))
	}
	return addrs, nil
}

// start opens all API ports, then starts the nodes in order. The first node founds the cluster.
func (c *cluster) start(ctx context.Context) error {
	var timeout time.Duration // a port that the user has chosen is refused at once if it is in use
	if strings.HasSuffix(c.slots[0].listen, ":0") {
		timeout = reopenTimeout
	}
	if err := c.reservePorts(ctx); err != nil {
		return err
	}
	listeners := make([]net.Listener, len(c.slots))
	defer func() {
		for _, listener := range listeners {
			if listener != nil {
				listener.Close()
			}
		}
	}()
	for i, s := range c.slots {
		var err error
		if c.port != nil {
			listeners[i] = c.port.borrow()
		} else if listeners[i], err = listen(ctx, s.listen, timeout); err != nil {
			return err
		}
		s.listen = listeners[i].Addr().String()
	}
	for i, s := range c.slots {
		s.state = starting
		if err := c.startNode(ctx, s, listeners[i]); err != nil {
			s.state = dead
			return err
		}
		s.state, listeners[i] = alive, nil
	}
	return c.waitHealthy(ctx, nil)
}

// reopenTimeout is how long a port that this process has closed may stay busy. A child process that is just being
// started has a copy of the listener.
const reopenTimeout = 5 * time.Second

// listen opens a TCP listener. It retries for timeout, because a port that was just closed may be busy.
func listen(ctx context.Context, addr string, timeout time.Duration) (net.Listener, error) {
	until := time.Now().Add(timeout)
	for {
		listener, err := net.Listen("tcp", addr)
		if err == nil {
			return listener, nil
		}
		if time.Now().After(until) {
			return nil, fmt.Errorf("listen: %w (another address: --listen 127.0.0.1:0)", err)
		}
		if wait.For(ctx, pollInterval) != nil {
			return nil, fmt.Errorf("listen: %w", ctx.Err())
		}
	}
}

// startNode starts the node of a slot and serves its API on listener, which the node owns after a
// success. If listener is nil, startNode opens the port once the node is ready.
func (c *cluster) startNode(ctx context.Context, s *nodeSlot, listener net.Listener) error {
	cfg := c.config()
	cfg.Name, cfg.Beside = s.name, c.runningNodes()
	cfg.Memory.Share = len(c.slots)
	if s.cluster != "" {
		cfg.Network = &node.Network{Listen: s.cluster}
	}
	n, err := node.New(ctx, cfg)
	if err != nil {
		return err
	}
	if err := c.open(ctx, s, n, listener); err != nil {
		return errors.Join(err, n.Kill())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.node = n
	return nil
}

func (c *cluster) open(ctx context.Context, s *nodeSlot, n *node.Node, listener net.Listener) error {
	if err := c.hooks.apply(n); err != nil {
		return err
	}
	if s.socket != "" {
		if err := serveOperators(n, s.socket); err != nil {
			return err
		}
	}
	if listener != nil {
		return n.Serve(listener)
	}
	listener, err := listen(ctx, s.listen, reopenTimeout)
	if err != nil {
		return err
	}
	if err := n.Serve(listener); err != nil {
		return errors.Join(err, listener.Close())
	}
	return nil
}

// runningNodes returns the nodes that are alive.
func (c *cluster) runningNodes() (nodes []*node.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.slots {
		if s.state == alive {
			nodes = append(nodes, s.node)
		}
	}
	return nodes
}

// pollInterval is the pause between two checks while a dev process waits for a port or its nodes.
const pollInterval = 20 * time.Millisecond

// waitHealthy waits until every running node is ready. If all nodes run, it also waits until every
// group tolerates as many failures as its size allows. It reports progress to progress, which may be nil.
func (c *cluster) waitHealthy(ctx context.Context, progress func(done, of int)) error {
	for {
		done, of := c.countHealthy()
		if progress != nil {
			progress(done, of)
		}
		if done == of {
			return nil
		}
		if wait.For(ctx, pollInterval) != nil {
			return fmt.Errorf("%d of %d groups tolerate the loss of a node: %w", done, of, ctx.Err())
		}
	}
}

// countHealthy returns how many groups are healthy, and how many there are. It uses the view of
// the node that sees the fewest healthy groups.
func (c *cluster) countHealthy() (done, of int) {
	nodes := c.runningNodes()
	want := 0
	if len(nodes) == len(c.slots) {
		want = (min(len(nodes), 3) - 1) / 2
	}
	done = -1
	for _, n := range nodes {
		h := n.Health()
		good := 0
		for _, g := range h.Groups {
			if g.Settled && g.Tolerates >= want {
				good++
			}
		}
		if done < 0 || good < done {
			done, of = good, len(h.Groups)
		}
		if !h.Ready && done == of {
			done--
		}
	}
	return done, of
}

// errNoNode means that a request names a node number that does not exist.
var errNoNode = cli.Usagef("no such node")

// errUnsafe means that a kill was refused because a group would lose its majority.
var errUnsafe = cli.WithCode(cli.ExitNotNow, errors.New("not safe"))

// acquire moves a node's slot from the state want to the state then. It fails in any other state.
func (c *cluster) acquire(number int, want, then slotState) (*nodeSlot, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if number < 1 || number > len(c.slots) {
		return nil, fmt.Errorf("%w: this dev process has the nodes 1 to %d", errNoNode, len(c.slots))
	}
	s := c.slots[number-1]
	if s.state != want {
		return nil, fmt.Errorf("node %d is %s%s", number, s.state, map[slotState]string{
			dead: " already: restart brings it back", alive: " already: kill ends it",
			starting: " at this moment", dying: " at this moment"}[s.state])
	}
	s.state = then
	return s, nil
}

// release sets the final state of a slot from acquire. A dead slot drops its node.
func (c *cluster) release(s *nodeSlot, state slotState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.state = state
	if state == dead {
		s.node = nil
	}
}

// kill ends a node like a crash. Unless forced, it refuses if a group would lose its majority,
// because data that is only in memory cannot be recovered.
func (c *cluster) kill(number int, force bool) error {
	finish, err := c.beginKill(number, force)
	if err != nil {
		return err
	}
	return finish()
}

// beginKill marks a node as dying, or refuses. The caller must call finish, which waits
// for the handlers of the node.
func (c *cluster) beginKill(number int, force bool) (finish func() error, err error) {
	s, err := c.acquire(number, alive, dying)
	if err != nil {
		return nil, err
	}
	if risk := c.atRisk(s); len(risk) > 0 && !force {
		c.release(s, alive)
		return nil, fmt.Errorf("%w: without node %d %s would lose the majority of %s replicas, for good; %s",
			errUnsafe, number, abbreviate(risk), itsOrTheir(risk), c.killAdvice(s))
	}
	return func() error {
		defer c.release(s, dead)
		c.browsers.nodeDied(number - 1)
		return s.node.Kill()
	}, nil
}

// atRisk returns the groups that would lose their majority if the node of s died. With a nil s it
// returns the groups that have lost it already. It takes the running nodes, by name and incarnation,
// from the slots, because the nodes notice each other's deaths only seconds later.
func (c *cluster) atRisk(s *nodeSlot) (groups []string) {
	var nodes []*node.Node
	c.mu.Lock()
	for _, o := range c.slots {
		if o.state == alive {
			nodes = append(nodes, o.node)
		}
	}
	c.mu.Unlock()
	if len(nodes) == 0 {
		return []string{"the cluster"}
	}
	var without node.Voter
	if s != nil {
		without = node.Voter{Node: s.name, Life: s.node.Life()}
	}
	living := map[node.Voter]bool{}
	for _, n := range nodes {
		living[node.Voter{Node: n.Name(), Life: n.Life()}] = true
	}
	return groupsWithoutQuorum(nodes[0].Health().Groups, living, without)
}

// groupsWithoutQuorum returns the groups that have too few living voters. If without is set, that
// voter counts as dead, and only its own groups are returned.
func groupsWithoutQuorum(groups []node.GroupHealth, living map[node.Voter]bool, without node.Voter) (names []string) {
	for _, g := range groups {
		left := 0
		for _, v := range g.Voters {
			if living[v] && v != without {
				left++
			}
		}
		if left < g.Quorum && (without == node.Voter{} || slices.Contains(g.Voters, without)) {
			names = append(names, g.Name)
		}
	}
	return names
}

// killAdvice explains why the node of s must not be killed now, and what to do first.
func (c *cluster) killAdvice(s *nodeSlot) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch len(c.slots) {
	case 1:
		return "one node tolerates no loss (--nodes 3 does); --force kills it anyway"
	case 2:
		return "two nodes tolerate no loss (--nodes 3 does); --force kills it anyway"
	}
	for i, o := range c.slots {
		if o != s && (o.state == dead || o.state == dying) {
			return fmt.Sprintf("node %d is dead: restart it first, or give --force", i+1)
		}
	}
	return "another node is catching up: wait until dev list shows all alive, or give --force"
}

func itsOrTheir(groups []string) string {
	if len(groups) == 1 {
		return "its"
	}
	return "their"
}

func abbreviate(groups []string) string {
	const few = 3
	if len(groups) > few {
		return fmt.Sprintf("%s and %d others", strings.Join(groups[:few], ", "), len(groups)-few)
	}
	return strings.Join(groups, ", ")
}

// restart starts a new incarnation of a dead node with the same name and addresses, and waits until
// the cluster is healthy again.
func (c *cluster) restart(ctx context.Context, number int, progress func(done, of int)) error {
	s, err := c.acquire(number, dead, starting)
	if err != nil {
		return err
	}
	if lost := c.atRisk(nil); len(lost) > 0 {
		c.release(s, dead)
		return fmt.Errorf("too many nodes died together: %s lost the majority of %s replicas, which were in memory only; stop dev and start it anew", abbreviate(lost), itsOrTheir(lost))
	}
	if err := c.startNode(ctx, s, nil); err != nil {
		c.release(s, dead)
		return err
	}
	err = c.browsers.nodeStarted(number-1, s.node)
	c.release(s, alive)
	return errors.Join(err, c.waitHealthy(ctx, progress))
}

// list returns the state of every node.
func (c *cluster) list(urlOf func(addr string) string) []nodeInfo {
	c.mu.Lock()
	slots := make([]nodeSlot, len(c.slots))
	for i, s := range c.slots {
		slots[i] = *s
	}
	c.mu.Unlock()
	list := make([]nodeInfo, len(slots))
	for i, s := range slots {
		list[i] = nodeInfo{Node: i + 1, State: string(s.state), URL: urlOf(s.listen), Cluster: s.cluster}
		if s.state != alive {
			continue
		}
		for _, g := range s.node.Health().Groups {
			if g.Leads {
				list[i].Leads++
			}
			if g.CatchingUp {
				list[i].State = "catching up"
			}
		}
	}
	return list
}

// close closes all API ports first, so that no running request loses its shard. It then kills all
// nodes at once: no data is kept, so an orderly shutdown would gain nothing.
func (c *cluster) close() error {
	defer c.releasePorts()
	nodes := c.runningNodes()
	faults := make([]error, 2*len(nodes))
	for round, end := range []func(*node.Node) error{(*node.Node).Shut, (*node.Node).Kill} {
		var ending sync.WaitGroup
		for i, n := range nodes {
			ending.Go(func() { faults[round*len(nodes)+i] = end(n) }) // ends with the node
		}
		ending.Wait()
	}
	return errors.Join(faults...)
}

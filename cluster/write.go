package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/wire"
)

// writer sends commands to the leader of their shard. For the shards that this node leads, it
// acquires memory, batches commands into log entries, and advances shard time.
type writer struct {
	local   *local.Node
	groups  *groups.Table
	tracker *network.Tracker
	net     *network.Network
	router  *network.Router
	monitor *network.Monitor

	batchers [cloakroom.MaxShards]*batcher // set before the table of shards is published
	// The pool is allocated separately, because the runtime keeps a pool, and so the struct that
	// contains it, alive for two garbage collections.
	proposals *sync.Pool
	acquired  atomic.Int64 // record memory that the commands in flight may need

	skewed atomic.Bool  // clocks disagree in a shard that this node leads
	agreed atomic.Int64 // the time on which the nodes' clocks agree, in Unix milliseconds
}

func newWriter(c *Cluster) *writer {
	return &writer{
		local:     c.local,
		groups:    c.groups,
		tracker:   c.net.Tracker,
		net:       c.net,
		router:    c.net.Router,
		monitor:   c.net.Monitor,
		proposals: new(sync.Pool),
	}
}

// Propose applies commands to a shard. It returns one result per command, in order, and the index
// that a read can wait for. Each command is atomic, but the call as a whole is not. The shard's
// leader may be on any node. While there is no leader, Propose waits for one, unless the shard
// has long been without a majority. Reservations of unique values need a call of their own. It commits nothing,
// and returns the index 0: they last while the shard keeps its leader.
//
// [cloakroom.ErrOverloaded], [cloakroom.ErrMemoryFull], [cloakroom.ErrStarting] and
// [cloakroom.ErrUnavailable] mean that no command was applied. [cloakroom.ErrOutcomeUnknown]
// means that some or all may have been applied, or may still be. If ctx ends first, the error is
// ErrUnavailable if there was no leader, ErrOverloaded if the commands were still queued, and
// ErrOutcomeUnknown if they were in flight.
func (c *Cluster) Propose(ctx context.Context, shard cloakroom.ShardID,
	commands []command.Command) ([]command.Result, cloakroom.Index, error) {
	s, err := c.groups.Shard(shard)
	if err != nil {
		return nil, cloakroom.Index{}, err
	}
	if len(commands) == 0 {
		return nil, cloakroom.Index{}, nil
	}
	if c.net.Monitor.LostMajority(s.Group) {
		return nil, cloakroom.Index{}, fmt.Errorf("propose to shard %d: no majority: %w", shard, local.ErrNotLeader)
	}
	p := c.writer.newProposal(commands)
	defer c.writer.putProposal(p)
	generation := s.Generation.Load() // read first, so that no index of an old log counts for a new one
	err = c.net.Router.SendToLeader(ctx, s.Group, &proposeRequest{c.writer, s, p})
	c.writer.batchers[shard].noteOutcome(p, err, c.local.Ticks())
	if err != nil {
		c.net.Tracker.NoteRefusal(err)
		// All replicas apply the same erasures, so the full node compacts when this one does.
		if errors.Is(err, cloakroom.ErrMemoryFull) && c.local.Config.Reclaimable() > 0 && !c.net.Tracker.DisksFull(s) {
			err = cloakroom.Because(err,
				"compaction is freeing the room of erased values, so try again in a few seconds")
		}
		return nil, cloakroom.Index{}, fmt.Errorf("propose to shard %d: %w", shard, err)
	}
	if p.index != 0 && !c.local.Alone() {
		at := cloakroom.Index{Shard: shard, Generation: generation, Index: p.index}
		c.reader.ownWrites[shard].note(at, commands, c.local.Uptime(), c.local.LeaseLength())
	}
	return p.results, s.Index(p.index), nil
}

// proposeRequest sends the commands of one Propose to the shard's leader, on this node or another. It is a
// network.LeaderRequest.
type proposeRequest struct {
	writer *writer
	s      *groups.Shard
	p      *proposal
}

func (e *proposeRequest) RunLocal(ctx context.Context) error {
	return e.writer.proposeLocal(ctx, e.s, e.p)
}

func (e *proposeRequest) RunRemote(ctx context.Context, node string) (string, error) {
	return e.writer.proposeRemote(ctx, node, e.s, e.p)
}

// proposeLocal acquires memory for p and proposes it to the local replica.
func (w *writer) proposeLocal(ctx context.Context, s *groups.Shard, p *proposal) (err error) {
	if w.groups.DiskFault() != nil { // writing to a deleted log file would succeed, but not be durable
		return fmt.Errorf("the leader's disk has failed: %w", local.ErrNotLeader)
	}
	p.reset()
	p.memory, err = w.acquireMemory(s, p.growth())
	if err != nil {
		p.memory, err = w.acquireWhenFull(s, p, err)
	}
	if err != nil {
		return err
	}
	if list := p.asReservations(); list != nil {
		p.memory.release() // it has shown that the write will find room
		return w.reserve(s, p, list)
	}
	b := w.batchers[s.ShardID]
	if m, _ := s.Lead(); m != nil {
		w.refreshIdleTime(b, m)
	}
	return b.propose(ctx, p)
}

// maxForward limits the bytes of commands in one RPC. A larger message would delay all others on
// the same connection.
const maxForward = 2 << 20

// proposeRemote sends p to a node that may lead its shard, in as many RPCs as necessary.
func (w *writer) proposeRemote(ctx context.Context, node string, s *groups.Shard,
	p *proposal) (hint string, err error) {
	p.reset()
	for from := 0; from < len(p.ends); {
		to := from + 1
		for to < len(p.ends) && to-from < wire.MaxItems && p.ends[to]-p.start(from) <= maxForward {
			to++
		}
		if hint, err = w.forward(ctx, node, s, p, from, to); err != nil {
			if from > 0 {
				err = fmt.Errorf("%w: applied in part: %w", cloakroom.ErrOutcomeUnknown, withoutSentinels(err))
			}
			return hint, err
		}
		from = to
	}
	return "", nil
}

// forward sends the items [from, to) of p to node in one RPC.
func (w *writer) forward(ctx context.Context, node string, s *groups.Shard, p *proposal,
	from, to int) (hint string, err error) {
	req := wire.ProposeRequest{Group: uint32(s.ID), Generation: s.Generation.Load(),
		Count: to - from, Items: p.items[p.start(from):p.ends[to-1]]}
	var reply wire.ProposeReply
	if from == 0 && to == len(p.ends) {
		reply.Results = p.results // it has capacity for all results
	}
	if err := w.net.Invoke(ctx, node, wire.Propose, req.Append(nil), &reply); err != nil {
		return "", local.RedirectIfUnapplied(err)
	}
	if reply.Code != wire.OK {
		return w.router.NodeOf(reply.Hint), local.RedirectIfUnapplied(reply.Code.Err())
	}
	if len(reply.Results) != to-from {
		return "", fmt.Errorf("%s answered %d of %d commands: %w",
			node, len(reply.Results), to-from, cloakroom.ErrOutcomeUnknown)
	}
	p.index = reply.Index
	if from == 0 {
		p.results = reply.Results
	} else {
		p.results = append(p.results, reply.Results...)
	}
	return "", nil
}

// servePropose applies another node's commands, if this node leads the shard.
func (w *writer) servePropose(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.ProposeRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.ProposeReply{}
	s, err := w.groups.ShardOf(directory.GroupID(req.Group), req.Generation)
	if err == nil {
		ctx, cancel := local.WithReplyMargin(ctx)
		defer cancel()
		p := w.getProposal()
		defer w.putProposal(p)
		p.setItems(req.Items, req.Ends(p.ends))
		err = w.proposeLocal(ctx, s, p)
		if m := s.Member(); m != nil && m.Replica.Leads() { // a follower only sends the other node on
			w.batchers[s.ShardID].noteOutcome(p, err, w.local.Ticks())
		}
		if err == nil {
			reply.Index = p.index
			reply.Results = p.results
		} else {
			w.tracker.NoteRefusal(err)
			reply.Hint = s.LeaderHint()
		}
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

// errDisksFull refuses deposits while too many of a shard's disks are nearly full.
var errDisksFull = fmt.Errorf("the disks of too many nodes that hold the shard are nearly full: %w",
	cloakroom.ErrMemoryFull)

// acquireMemory sets memory aside for commands that may grow s, which this node leads, by bytes. It returns
// nil if bytes is 0. It returns [cloakroom.ErrMemoryFull] if the commands would use the memory
// reserve of a voter, or if too many of the shard's disks are nearly full.
func (w *writer) acquireMemory(s *groups.Shard, bytes int64) (*heldMemory, error) {
	if bytes == 0 {
		return nil, nil
	}
	if w.tracker.DisksFull(s) {
		return nil, errDisksFull
	}
	return w.acquireAboveReserve(s, bytes, w.tracker.Reserve)
}

// acquireAboveReserve is acquireMemory without the check of the disks. reserve returns how much of a node's
// memory limit must stay free.
func (w *writer) acquireAboveReserve(s *groups.Shard, bytes int64, reserve func(limit int64) int64) (*heldMemory, error) {
	free, limit := w.local.Config.RecordMemory()
	granted := w.tracker.Granted.Add(bytes)
	acquired := w.acquired.Add(bytes)
	now := network.Usage{Granted: granted, Free: free - acquired}
	full := "" // the name of a node that lacks the memory
	if limit > 0 && now.Free < reserve(limit) {
		full = w.local.Name
	} else if !w.local.Alone() {
		full = w.tracker.FullVoter(s, now, reserve)
	}
	if full != "" {
		w.acquired.Add(-bytes)
		w.tracker.Granted.Add(-bytes)
		return nil, fmt.Errorf("%w on %s", cloakroom.ErrMemoryFull, full)
	}
	return &heldMemory{total: &w.acquired, bytes: bytes}, nil
}

// getProposal returns an empty proposal from the pool, so that a single deposit allocates little
// more than its results. The pool belongs to the cluster and not to the process, because in a
// simulation a channel may not leave its synctest bubble.
func (w *writer) getProposal() *proposal {
	p, _ := w.proposals.Get().(*proposal)
	if p == nil {
		p = &proposal{done: make(chan struct{}, 1)}
	}
	p.items = p.items[:0]
	p.ends = p.ends[:0]
	p.abandoned = false
	p.onDone = nil
	p.results = nil
	p.reset()
	return p
}

// newProposal returns a proposal with the encoded commands.
func (w *writer) newProposal(commands []command.Command) *proposal {
	p := w.getProposal()
	size := 0
	for i := range commands {
		size += commands[i].Size() + command.ItemOverhead
	}
	p.items = slices.Grow(p.items, size)
	for i := range commands {
		p.add(&commands[i])
	}
	p.results = make([]command.Result, 0, len(commands))
	return p
}

// putProposal returns p to the pool, unless its caller abandoned it to the batcher.
func (w *writer) putProposal(p *proposal) {
	if p.abandoned {
		return
	}
	// The pool must not keep these alive.
	p.results = nil
	p.memory = nil
	p.onDone = nil
	if cap(p.items) <= cloakroom.MaxEntryBytes {
		w.proposals.Put(p)
	}
}

// startBatcher starts accepting writes for a shard.
func (w *writer) startBatcher(s *groups.Shard) {
	b := &batcher{Group: s.Group, shard: s.ShardID, cfg: &w.local.Config, queue: newQueue(w.local.Config.QueueBytes)}
	b.running.Go(b.run) // stopped by drain
	w.batchers[s.ShardID] = b
}

// queued returns the bytes of commands in a shard's queue.
func (w *writer) queued(s *groups.Shard) int { return w.batchers[s.ShardID].queue.size() }

// abandon fails the queued writes of shards, and stops waiting for the outcomes of those in flight.
func (w *writer) abandon(shards []*groups.Shard) {
	for _, s := range shards {
		w.batchers[s.ShardID].queue.refuse(local.ErrClosing)
		s.CancelOutcomes()
	}
}

// flush refuses further writes to shards, and waits for the queued ones.
func (w *writer) flush(shards []*groups.Shard) {
	var wg sync.WaitGroup
	for _, s := range shards {
		wg.Go(w.batchers[s.ShardID].drain)
	}
	wg.Wait()
}

// raiseShardLevel queues a command that brings a shard to the cluster level, if the shard is
// below it. m leads the shard. It does not wait; if the command is lost, the next tick retries.
func (w *writer) raiseShardLevel(b *batcher, m *groups.Member) {
	level := w.local.Directory().Settings.Level
	machine, has := m.Machine.(interface{ Level() uint32 })
	if !has || machine.Level() >= level {
		return
	}
	if !b.levelPending.CompareAndSwap(false, true) {
		return
	}
	p := w.newProposal([]command.Command{{Kind: command.Level, Value: uint64(level)}})
	p.onDone = func() { b.levelPending.Store(false) }
	if err := b.queue.push(p); err != nil {
		p.finish()
	}
}

package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// writer takes commands to the leader of their shard. For the shards led here it claims
// memory, forms the entries, and moves shard time.
type writer struct {
	*groups
	tracker *tracker
	net     *network
	router  *router
	monitor *monitor

	batchers [cloakroom.MaxShards]*batcher // set before the table of shards is published
	// A pool is allocated separately: the runtime holds on to it for two rounds of the
	// collector, and so to whatever contains it.
	proposals *sync.Pool
	claimed   atomic.Int64 // record memory that commands on their way may need

	skewed atomic.Bool  // clocks disagree in a shard led here
	agreed atomic.Int64 // see storeAgreedTime, unix milliseconds

	rewinding sync.WaitGroup // the tick starts these, and waits for them
}

// Propose has shard carry out commands and returns one result for each, in
// order, once they are applied, together with the index a read can wait for.
// Each command is applied whole or not at all, by itself. The shard's leader
// may be on any node; while there is none, Propose waits for one.
//
// [cloakroom.ErrOverloaded], [cloakroom.ErrMemoryFull], [cloakroom.ErrStarting]
// and [cloakroom.ErrUnavailable] mean that nothing was done;
// [cloakroom.ErrOutcomeUnknown] that some or all of it may have been, or may
// yet be. When ctx ends first it is ErrUnavailable if there was no leader,
// ErrOverloaded if the commands were still waiting for their turn, and
// ErrOutcomeUnknown if they were on their way.
func (w *writer) Propose(ctx context.Context, shard cloakroom.ShardID, commands []command.Command) ([]command.Result, cloakroom.Index, error) {
	s, err := w.shard(shard)
	if err != nil {
		return nil, cloakroom.Index{}, err
	}
	if len(commands) == 0 {
		return nil, cloakroom.Index{}, nil
	}
	p := w.newProposal(commands)
	defer w.putProposal(p)
	if err := w.router.sendToLeader(ctx, s.group, &proposeRequest{w, s, p}); err != nil {
		w.tracker.noteRefusal(err)
		return nil, cloakroom.Index{}, fmt.Errorf("propose to shard %d: %w", shard, err)
	}
	return p.results, s.index(p.index), nil
}

// proposing is the errand of Propose.
type proposeRequest struct {
	writer *writer
	s      *shard
	p      *proposal
}

func (e *proposeRequest) runLocal(ctx context.Context) error {
	return e.writer.proposeLocal(ctx, e.s, e.p)
}

func (e *proposeRequest) runRemote(ctx context.Context, node string) (string, error) {
	return e.writer.proposeRemote(ctx, node, e.s, e.p)
}

// proposeLocal claims memory for p and proposes it to the local replica.
func (w *writer) proposeLocal(ctx context.Context, s *shard, p *proposal) (err error) {
	p.reset()
	if p.claim, err = w.claim(s, p.growth()); err != nil {
		if p.claim, err = w.claimWhenFull(s, p, err); err != nil {
			return err
		}
	}
	b := w.batchers[s.shard]
	if m, _ := s.lead(); m != nil {
		w.refreshIdleTime(b, m)
	}
	return b.propose(ctx, p)
}

// maxForward bounds the items of one call, in bytes: a larger message would
// hold up all others on the same connection.
const maxForward = 2 << 20

// proposeRemote sends p to a node that may lead its shard, in as many calls as
// it takes.
func (w *writer) proposeRemote(ctx context.Context, node string, s *shard, p *proposal) (hint string, err error) {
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

// forward sends the items of p from one to before another.
func (w *writer) forward(ctx context.Context, node string, s *shard, p *proposal, from, to int) (hint string, err error) {
	req := wire.ProposeRequest{Group: uint32(s.id), Generation: s.generation.Load(),
		Count: to - from, Items: p.items[p.start(from):p.ends[to-1]]}
	var reply wire.ProposeReply
	if from == 0 && to == len(p.ends) {
		reply.Results = p.results // room for all
	}
	if err := w.net.invoke(ctx, node, wire.Propose, req.Append(nil), &reply); err != nil {
		return "", redirectIfUnapplied(err)
	}
	if reply.Code != wire.OK {
		return w.router.nodeOf(reply.Hint), redirectIfUnapplied(reply.Code.Err())
	}
	if len(reply.Results) != to-from {
		return "", fmt.Errorf("%s answered %d of %d commands: %w", node, len(reply.Results), to-from, cloakroom.ErrOutcomeUnknown)
	}
	p.index = reply.Index
	if from == 0 {
		p.results = reply.Results
	} else {
		p.results = append(p.results, reply.Results...)
	}
	return "", nil
}

// servePropose carries out the commands of another node, if this one leads.
func (w *writer) servePropose(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.ProposeRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.ProposeReply{}
	s, err := w.shardOf(directory.GroupID(req.Group), req.Generation)
	if err == nil {
		ctx, cancel := withReplyMargin(ctx)
		defer cancel()
		p := w.getProposal()
		defer w.putProposal(p)
		p.setItems(req.Items, req.Ends(p.ends))
		if err = w.proposeLocal(ctx, s, p); err == nil {
			reply.Index, reply.Results = p.index, p.results
		} else {
			w.tracker.noteRefusal(err)
			reply.Hint = s.leaderHint()
		}
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

// errDisksFull refuses deposits while disks have too little room for the log.
var errDisksFull = fmt.Errorf("the disks of too many nodes that hold the shard are nearly full: %w", cloakroom.ErrMemoryFull)

// claim reserves memory for commands that may make a shard led here grow by
// that many bytes; it returns nil for none, and [cloakroom.ErrMemoryFull] if
// they would touch the reserve of a node that holds a replica of the shard.
func (w *writer) claim(s *shard, bytes int64) (*claim, error) {
	if bytes == 0 {
		return nil, nil
	}
	if w.tracker.disksFull(s) {
		return nil, errDisksFull
	}
	return w.claimMemory(s, bytes, w.tracker.reserve)
}

// claimMemory is claim without the disks. reserve returns how much of a node's limit must stay free.
func (w *writer) claimMemory(s *shard, bytes int64, reserve func(limit int64) int64) (*claim, error) {
	free, limit := w.cfg.RecordMemory()
	now := usage{granted: w.tracker.granted.Add(bytes), free: free - w.claimed.Add(bytes)}
	full := ""
	if limit > 0 && now.free < reserve(limit) {
		full = w.cfg.Node
	} else if !w.alone() {
		full = w.tracker.fullVoter(s, now, reserve)
	}
	if full != "" {
		w.claimed.Add(-bytes)
		w.tracker.granted.Add(-bytes)
		return nil, fmt.Errorf("%w on %s", cloakroom.ErrMemoryFull, full)
	}
	return &claim{total: &w.claimed, bytes: bytes}, nil
}

// blank returns a proposal without items. They are used again: a single
// deposit allocates its results and little else. The pool is the cluster's,
// not the process's, since in a simulation a channel may not leave its bubble.
func (w *writer) getProposal() *proposal {
	p, _ := w.proposals.Get().(*proposal)
	if p == nil {
		p = &proposal{done: make(chan struct{}, 1)}
	}
	p.items, p.ends, p.abandoned, p.onDone = p.items[:0], p.ends[:0], false, nil
	p.results = nil
	p.reset()
	return p
}

// newProposal encodes commands.
func (w *writer) newProposal(commands []command.Command) *proposal {
	p := w.getProposal()
	size := 0
	for i := range commands {
		size += commands[i].Size() + command.ItemOverhead
	}
	p.items = slices.Grow(p.items, size)
	for i := range commands {
		p.items = command.AppendItem(p.items, &commands[i])
		p.ends = append(p.ends, len(p.items))
	}
	p.results = make([]command.Result, 0, len(commands))
	return p
}

// recycle gives p back, unless it was left to the batcher.
func (w *writer) putProposal(p *proposal) {
	if p.abandoned {
		return
	}
	p.results, p.claim, p.onDone = nil, nil, nil // they lead to others
	if cap(p.items) <= cloakroom.MaxEntryBytes {
		w.proposals.Put(p)
	}
}

// startBatcher starts to take writes for a shard.
func (w *writer) startBatcher(s *shard) {
	b := &batcher{group: s.group, shard: s.shard, cfg: &w.cfg, queue: newQueue(w.cfg.QueueBytes)}
	b.running.Go(b.run) // stopped by drain
	w.batchers[s.shard] = b
}

// queued returns how many bytes of commands wait for a shard.
func (w *writer) queued(s *shard) int { return w.batchers[s.shard].queue.size() }

// abandon refuses what is queued for shards, and stops waiting for what is in flight.
func (w *writer) abandon(shards []*shard) {
	for _, s := range shards {
		w.batchers[s.shard].queue.refuse(errClosing)
		s.cancelOutcomes()
	}
}

// flush has all shards finish what is queued, and refuses further writes.
func (w *writer) flush(shards []*shard) {
	var wg sync.WaitGroup
	for _, s := range shards {
		wg.Go(w.batchers[s.shard].drain)
	}
	wg.Wait()
}

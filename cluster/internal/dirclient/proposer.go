package dirclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
	"cloakroom/internal/wait"
)

// proposer applies directory changes while this node leads the directory. One goroutine proposes
// one command per entry. The commands that wait are proposed together and share their writes to disk. Their
// order is free, because none of their callers has had an answer yet.
type proposer struct {
	*groups.Group
	running sync.WaitGroup
	encrypt func(dst, data []byte) ([]byte, error)
	uptime  func() time.Duration

	mu      sync.RWMutex // guards closed, and sends to changes
	closed  bool
	changes chan *change
}

const (
	// maxChanges limits the queue of changes.
	maxChanges = 256
	// maxBatch and maxBatchBytes end a batch of changes. raft sends a follower 32 entries at once.
	maxBatch      = 32
	maxBatchBytes = 256 << 10
	// After debits have taken longer than slowCommit, the next batch waits for 1/pauseShare of that time. A busy node
	// sends another as soon as it has its answer. It would otherwise just miss that batch, and wait for two commits.
	slowCommit = 100 * time.Millisecond
	pauseShare = 16
)

// change is one queued command.
type change struct {
	data   []byte
	taken  atomic.Bool // set by the proposer or by a caller that gives up, whichever is first
	result directory.Result
	err    error
	done   chan struct{}
}

func (c *change) isDebit() bool { return directory.IsDebit(c.data) }

// isFrequent reports whether another change like c often follows at once.
func (c *change) isFrequent() bool { return c.isDebit() || directory.IsSetLogins(c.data) }

func (c *change) finish(err error) {
	c.err = err
	close(c.done)
}

// newProposer creates a proposer and starts its goroutine.
func newProposer(g *groups.Group, uptime func() time.Duration, encrypt func(dst, data []byte) ([]byte, error)) *proposer {
	d := &proposer{Group: g, encrypt: encrypt, uptime: uptime, changes: make(chan *change, maxChanges)}
	d.running.Go(d.run) // stopped by close
	return d
}

// run applies changes until the proposer is closed and its queue is empty.
func (pr *proposer) run() {
	for first := range pr.changes {
		batch := pr.takeBatch(first)
		begun := pr.uptime()
		pr.apply(batch)
		if took := pr.uptime() - begun; took > slowCommit && slices.ContainsFunc(batch, (*change).isDebit) {
			_ = wait.For(pr.OutcomeCtx, min(took/pauseShare, slowCommit)) // a shorter pause does no harm
		}
	}
}

// takeBatch returns c and the changes that wait behind it, except those whose callers have given up.
func (pr *proposer) takeBatch(c *change) (batch []*change) {
	for size := 0; ; c = <-pr.changes {
		if c.taken.CompareAndSwap(false, true) {
			batch = append(batch, c)
			size += len(c.data)
		}
		if len(pr.changes) == 0 || len(batch) == maxBatch || size >= maxBatchBytes {
			return batch
		}
	}
}

// apply commits a batch, and finishes each of its changes.
func (pr *proposer) apply(batch []*change) {
	m, _ := pr.Lead()
	var proposed []*change
	var entries [][]byte
	for _, c := range batch {
		entry, err := pr.prepare(m, c)
		if err != nil {
			c.finish(err)
			continue
		}
		proposed = append(proposed, c)
		entries = append(entries, entry)
	}
	if len(proposed) == 0 {
		return
	}
	outcomes := m.Replica.ApplyAll(entries)
	ctx, cancel := context.WithTimeout(pr.OutcomeCtx, groups.ShortOutcomeTimeout) // for all undecided entries together
	defer cancel()
	// Either way followers learn of the commit at once, and can update their views. The next of the frequent
	// changes would wait for the fsync of an empty entry.
	if slices.ContainsFunc(proposed, (*change).isFrequent) {
		m.Replica.Announce()
	} else if len(pr.changes) == 0 {
		m.Replica.ProposeNoop()
	}
	for i, c := range proposed {
		c.finish(c.takeResult(ctx, m, outcomes[i]))
	}
}

// prepare returns the entry for c, once the log has room. m is nil if this node does not lead.
func (pr *proposer) prepare(m *groups.Member, c *change) ([]byte, error) {
	if m == nil {
		return nil, local.ErrNotLeader
	}
	if m.Replica.Full() && !isUrgent(c.data) {
		return nil, errDiskFull
	}
	if err := m.Replica.AwaitSpace(context.Background()); err != nil {
		return nil, groups.RedirectIfDeposed(m, err)
	}
	entry, err := pr.encrypt(nil, c.data)
	if err != nil {
		return nil, fmt.Errorf("encrypt command: %w", err)
	}
	return entry, nil
}

// takeResult sets c.result from the outcome of its entry. It waits for an outcome that is undecided.
func (c *change) takeResult(ctx context.Context, m *groups.Member, outcome replica.Outcome) error {
	if lost := new(replica.Undecided); errors.As(outcome.Err, &lost) {
		_, outcome.Result, outcome.Err = groups.AwaitOutcome(ctx, lost, groups.ShortOutcomeTimeout)
	}
	if outcome.Err != nil {
		return groups.RedirectIfDeposed(m, outcome.Err)
	}
	c.result = outcome.Result.(directory.Result)
	return nil
}

// isUrgent reports whether a command is applied even on a nearly full disk. The remaining space
// is for erasures, expiries, revocations, repairs, and for letting a node return or be drained.
func isUrgent(data []byte) bool {
	var cmd directory.Command
	if directory.Decode(data, &cmd) != nil {
		return false
	}
	switch {
	case cmd.RecordErasures != nil, cmd.SetFlags != nil, cmd.RevokePrincipal != nil, cmd.SuspendPrincipal != nil, cmd.EndOldTokens != nil, cmd.PutPrincipal != nil,
		cmd.PutNode != nil, cmd.AdmitNode != nil, cmd.NextSealing != nil, cmd.DrainNode != nil, cmd.RemoveNode != nil,
		cmd.AddReplica != nil, cmd.SetReplica != nil, cmd.DropReplica != nil, cmd.RefoundGroup != nil,
		cmd.ReviveGroup != nil, cmd.Seeded != nil, cmd.AcceptLoss != nil, cmd.NoteExpiry != nil:
		return true
	case cmd.SetLogins != nil: // an expiry
		return len(cmd.SetLogins.Put) == 0
	case cmd.Debit != nil: // reads need budget, so debits must keep working
		return cmd.Debit.Principal != ""
	}
	return false
}

// propose queues one encoded command and waits for its result. It returns local.ErrNotLeader if this
// node does not lead the directory.
func (pr *proposer) propose(ctx context.Context, data []byte) (directory.Result, error) {
	c := &change{data: data, done: make(chan struct{})}
	if err := pr.push(c); err != nil {
		return directory.Result{}, err
	}
	select {
	case <-c.done:
		return c.result, c.err
	case <-ctx.Done():
		if c.taken.CompareAndSwap(false, true) {
			return directory.Result{}, fmt.Errorf("%w: %w", cloakroom.ErrOverloaded, ctx.Err())
		}
		return directory.Result{}, fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, ctx.Err())
	}
}

func (pr *proposer) push(c *change) error {
	pr.mu.RLock()
	defer pr.mu.RUnlock()
	if pr.closed {
		return local.ErrClosing
	}
	select {
	case pr.changes <- c:
		return nil
	default:
		return fmt.Errorf("%d changes wait: %w", maxChanges, cloakroom.ErrOverloaded)
	}
}

// close refuses new changes and waits for the queued ones.
func (pr *proposer) close() {
	pr.mu.Lock()
	pr.closed = true
	close(pr.changes)
	pr.mu.Unlock()
	pr.running.Wait()
	pr.CancelOutcomes()
}

// errDiskFull refuses a directory change while the leader's disk is nearly full.
var errDiskFull = fmt.Errorf("the disk of the node that leads the directory is nearly full: %w", cloakroom.ErrUnavailable)

// diskFullError returns errDiskFull with the node's name and its free space in the message.
func diskFullError(node string, free uint64) error {
	return cloakroom.Because(errDiskFull, fmt.Sprintf("%s leads the directory, and its folder has %d MiB left: make room there. With less than %d MiB only what cannot wait is changed",
		node, free>>20, wal.DefaultFloor>>20))
}

// stampAndEncrypt encrypts a command for the directory's log. It first stamps a budget debit with this
// leader's uptime, by which budgets measure their windows.
func (dc *Client) stampAndEncrypt(dst, data []byte) ([]byte, error) {
	data, err := directory.StampDebit(data, dc.local.Incarnation, dc.local.Uptime())
	if err != nil {
		return nil, err
	}
	return dc.groups.EncryptDirectory(dst, data)
}

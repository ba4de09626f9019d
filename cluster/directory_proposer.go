package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
)

// proposer applies directory changes while this node leads the directory. One goroutine proposes
// one command per entry: changes are rare, and each depends on the result of the one before.
type proposer struct {
	*group
	running sync.WaitGroup
	seal    func(dst, data []byte) ([]byte, error)

	mu      sync.RWMutex // guards closed, and sends to changes
	closed  bool
	changes chan *change
}

// maxChanges limits the queue of changes.
const maxChanges = 256

// change is one queued command.
type change struct {
	data    []byte
	claimed atomic.Bool // set by the proposer or by a caller that gives up, whichever is first
	result  directory.Result
	err     error
	done    chan struct{}
}

// newProposer creates a proposer and starts its goroutine.
func newProposer(g *group, seal func(dst, data []byte) ([]byte, error)) *proposer {
	d := &proposer{group: g, seal: seal, changes: make(chan *change, maxChanges)}
	d.running.Go(d.run) // stopped by close
	return d
}

// run applies changes until the proposer is closed and its queue is empty.
func (pr *proposer) run() {
	for c := range pr.changes {
		if !c.claimed.CompareAndSwap(false, true) {
			continue // the caller has given up
		}
		c.err = pr.apply(c)
		close(c.done)
	}
}

func (pr *proposer) apply(c *change) error {
	m, _ := pr.lead()
	if m == nil {
		return errNotLeader
	}
	if m.replica.Full() && !isUrgent(c.data) {
		return errDiskFull
	}
	if err := m.replica.AwaitSpace(context.Background()); err != nil {
		return redirectIfDeposed(m, err)
	}
	sealed, err := pr.seal(nil, c.data)
	if err != nil {
		return fmt.Errorf("seal command: %w", err)
	}
	_, answer, err := m.replica.Apply(sealed)
	if lost := new(replica.Undecided); errors.As(err, &lost) {
		_, answer, err = awaitOutcome(pr.outcomeCtx, lost, shortOutcomeTimeout)
	}
	if err != nil {
		return redirectIfDeposed(m, err)
	}
	c.result = answer.(directory.Result)
	if len(pr.changes) == 0 {
		m.replica.ProposeNoop() // the other nodes' views wait for this commit
	}
	return nil
}

// isUrgent reports whether a command is applied even on a nearly full disk. The remaining space
// is for erasures, revocations, repairs, and for letting a node return or be drained.
func isUrgent(data []byte) bool {
	var cmd directory.Command
	if directory.Decode(data, &cmd) != nil {
		return false
	}
	switch {
	case cmd.RecordErasures != nil, cmd.SetFlags != nil, cmd.RevokePrincipal != nil, cmd.SuspendPrincipal != nil, cmd.EndOldTokens != nil, cmd.PutPrincipal != nil,
		cmd.PutNode != nil, cmd.AdmitNode != nil, cmd.NextSealing != nil, cmd.DrainNode != nil, cmd.RemoveNode != nil,
		cmd.AddReplica != nil, cmd.SetReplica != nil, cmd.DropReplica != nil, cmd.RefoundGroup != nil,
		cmd.ReviveGroup != nil, cmd.Seeded != nil, cmd.AcceptLoss != nil:
		return true
	case cmd.Claim != nil: // so that reads keep working
		return cmd.Claim.Principal != ""
	}
	return false
}

// propose queues one encoded command and waits for its result. It returns errNotLeader if this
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
		if c.claimed.CompareAndSwap(false, true) {
			return directory.Result{}, fmt.Errorf("%w: %w", cloakroom.ErrOverloaded, ctx.Err())
		}
		return directory.Result{}, fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, ctx.Err())
	}
}

func (pr *proposer) push(c *change) error {
	pr.mu.RLock()
	defer pr.mu.RUnlock()
	if pr.closed {
		return errClosing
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
	pr.cancelOutcomes()
}

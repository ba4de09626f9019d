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

// desk is the one goroutine that changes the directory while this node leads it, one
// command per entry: changes are rare, and each needs the view of the one before.
type proposer struct {
	*group
	running sync.WaitGroup
	seal    func(dst, data []byte) ([]byte, error)

	mu      sync.RWMutex // guards closed, and sends to changes
	closed  bool
	changes chan *change
}

// maxChanges bounds the changes that wait.
const maxChanges = 256

// change is one command on its way.
type change struct {
	data    []byte
	claimed atomic.Bool // set by whoever comes first: the clerk, or a caller who leaves
	result  directory.Result
	err     error
	done    chan struct{}
}

// newProposer makes the desk and starts its clerk.
func newProposer(g *group, seal func(dst, data []byte) ([]byte, error)) *proposer {
	d := &proposer{group: g, seal: seal, changes: make(chan *change, maxChanges)}
	d.running.Go(d.run) // stopped by close
	return d
}

// serve carries out changes until the desk is closed and none is left.
func (pr *proposer) run() {
	for c := range pr.changes {
		if !c.claimed.CompareAndSwap(false, true) {
			continue // its caller has left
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
	if err := m.replica.AwaitRoom(context.Background()); err != nil {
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
		m.replica.Nudge() // the others' views wait for it
	}
	return nil
}

// pressing reports whether a command is carried out all the same: room is kept
// for erasures, for taking rights away, and for what heals the cluster, lets a
// node come back or empties the very node.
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
	case cmd.Claim != nil: // reads go on
		return cmd.Claim.Principal != ""
	}
	return false
}

// propose carries out one encoded command here. errNotLeader says that this node
// does not lead the directory.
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

// close finishes what waits and lets nothing more in.
func (pr *proposer) close() {
	pr.mu.Lock()
	pr.closed = true
	close(pr.changes)
	pr.mu.Unlock()
	pr.running.Wait()
	pr.cancelOutcomes()
}

package dirclient

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// proposer applies directory changes while this node leads the directory. One goroutine proposes
// one command per entry: changes are rare, and each depends on the result of the one before.
type proposer struct {
	*groups.Group
	running sync.WaitGroup
	encrypt func(dst, data []byte) ([]byte, error)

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
func newProposer(g *groups.Group, encrypt func(dst, data []byte) ([]byte, error)) *proposer {
	d := &proposer{Group: g, encrypt: encrypt, changes: make(chan *change, maxChanges)}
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
	m, _ := pr.Lead()
	if m == nil {
		return local.ErrNotLeader
	}
	if m.Replica.Full() && !isUrgent(c.data) {
		return errDiskFull
	}
	if err := m.Replica.AwaitSpace(context.Background()); err != nil {
		return groups.RedirectIfDeposed(m, err)
	}
	encrypted, err := pr.encrypt(nil, c.data)
	if err != nil {
		return fmt.Errorf("encrypt command: %w", err)
	}
	_, answer, err := m.Replica.Apply(encrypted)
	if lost := new(replica.Undecided); errors.As(err, &lost) {
		_, answer, err = groups.AwaitOutcome(pr.OutcomeCtx, lost, groups.ShortOutcomeTimeout)
	}
	if err != nil {
		return groups.RedirectIfDeposed(m, err)
	}
	c.result = answer.(directory.Result)
	if len(pr.changes) == 0 {
		m.Replica.ProposeNoop() // followers then learn of the commit at once, and can update their views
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
	case cmd.Claim != nil: // reads need budget, so claims for it must keep working
		return cmd.Claim.Principal != ""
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

// stampAndEncrypt encrypts a command for the directory's log. It first stamps a budget claim with this
// leader's uptime, by which budgets measure their windows.
func (dc *Client) stampAndEncrypt(dst, data []byte) ([]byte, error) {
	data, err := directory.StampClaim(data, dc.local.Incarnation, dc.local.Uptime())
	if err != nil {
		return nil, err
	}
	return dc.groups.EncryptDirectory(dst, data)
}

package cluster

import (
	"context"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// dirClient submits changes to the directory, whichever node leads it.
type dirClient struct {
	*groups
	net     *network
	router  *router
	monitor *monitor

	proposer *proposer       // applies changes while this node leads the directory
	erasures *erasureBatcher // erasures that wait to be recorded in the ledger
}

// ProposeDirectory applies one command to the directory, whichever node leads it, and returns
// once this node's view includes the change. The error concerns only the delivery, as with
// [Cluster.Propose]. [directory.Result.Err] says whether the directory accepted the command.
func (dc *dirClient) ProposeDirectory(ctx context.Context, cmd *directory.Command) (directory.Result, error) {
	result, err := dc.change(ctx, cmd)
	if err != nil {
		return directory.Result{}, err
	}
	shown := func(v *directory.View) bool { return v.Epoch >= result.Epoch }
	if err := dc.views.await(ctx, shown); err != nil {
		return directory.Result{}, fmt.Errorf("change directory: %w: %w", cloakroom.ErrOutcomeUnknown, err)
	}
	return result, nil
}

// Order is like ProposeDirectory, but returns the directory's refusal as the error.
func (dc *dirClient) Order(ctx context.Context, cmd *directory.Command) error {
	result, err := dc.ProposeDirectory(ctx, cmd)
	if err != nil {
		return err
	}
	return result.Err()
}

// change applies one command to the directory. It does not wait for this node's view.
func (dc *dirClient) change(ctx context.Context, cmd *directory.Command) (directory.Result, error) {
	data, err := cmd.Append(nil)
	if err != nil {
		return directory.Result{}, err
	}
	e := &changeRequest{dirClient: dc, data: data}
	if err := dc.router.sendToLeader(ctx, dc.dir, e); err != nil {
		return directory.Result{}, fmt.Errorf("change directory: %w", err)
	}
	return e.result, nil
}

// NextSealingNumber allocates a sealing number that was never used before. An unknown outcome
// may waste a number, which is harmless. It does not wait for this node's view, because the local
// disk may be stalled, and the number is in the result.
func (dc *dirClient) NextSealingNumber(ctx context.Context) (cloakroom.SealingNumber, error) {
	result, err := dc.change(ctx, &directory.Command{NextSealing: &directory.NextSealing{}})
	if err == nil {
		err = result.Err()
	}
	if err != nil {
		return 0, fmt.Errorf("take sealing number: %w", err)
	}
	return result.SealingNumber, nil
}

// KeepAuditHead stores the head of this node's audit log in the directory: the sequence number
// of the latest entry, and the hash over all entries.
func (dc *dirClient) KeepAuditHead(ctx context.Context, seq uint64, hash [32]byte) error {
	head := directory.AuditHead{Node: dc.cfg.Node, Incarnation: dc.life, Seq: seq, Hash: hash, At: dc.cfg.Clock.Now().UnixMilli()}
	if err := dc.Order(ctx, &directory.Command{PutAuditHead: &directory.PutAuditHead{Head: head}}); err != nil {
		return fmt.Errorf("keep audit head: %w", err)
	}
	return nil
}

// AuditHeads returns the audit heads in the local directory replica; see
// [directory.Machine.AuditHeads].
func (dc *dirClient) AuditHeads() []directory.AuditHead {
	if m := dc.dir.member.Load(); m != nil {
		return m.dirState.AuditHeads()
	}
	return nil
}

// changeRequest is the leaderRequest of a directory change.
type changeRequest struct {
	dirClient *dirClient
	data      []byte
	result    directory.Result
}

func (e *changeRequest) runLocal(ctx context.Context) (err error) {
	e.result, err = e.dirClient.proposer.propose(ctx, e.data)
	if errors.Is(err, errDiskFull) {
		return diskFullError(e.dirClient.cfg.Node, e.dirClient.freeDisk())
	}
	return err
}

func (e *changeRequest) runRemote(ctx context.Context, node string) (string, error) {
	var reply wire.ChangeReply
	req := wire.ChangeRequest{Data: e.data}
	if err := e.dirClient.net.invoke(ctx, node, wire.Change, req.Append(nil), &reply); err != nil {
		return "", redirectIfUnapplied(err)
	}
	if reply.Code == wire.Unavailable {
		if full := e.dirClient.monitor.checkLeaderDisk(ctx, node); full != nil {
			return "", full
		}
	}
	if reply.Code != wire.OK {
		return e.dirClient.router.nodeOf(reply.Hint), redirectIfUnapplied(reply.Code.Err())
	}
	var err error
	if e.result, err = directory.DecodeResult(reply.Result); err != nil {
		return "", fmt.Errorf("%w: bad answer: %v", cloakroom.ErrOutcomeUnknown, err)
	}
	return "", nil
}

// serveChange applies another node's directory command, if this node leads the directory.
func (dc *dirClient) serveChange(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.ChangeRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.ChangeReply{}
	ctx, cancel := withReplyMargin(ctx)
	defer cancel()
	// The data is copied because the proposer retains it, and body is valid only during this call.
	result, err := dc.proposer.propose(ctx, append([]byte(nil), req.Data...))
	if err != nil {
		reply.Hint = dc.dir.leaderHint()
	} else {
		reply.Result = result.Append(nil)
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

// orderWithTimeout is Order, limited to stepTimeout.
func (dc *dirClient) orderWithTimeout(ctx context.Context, cmd *directory.Command) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return dc.Order(ctx, cmd)
}

// orderIfMajority is Order for an operator's command about a node. It refuses while the directory
// has no majority: the command would wait in the queue, and be applied when it is no longer wanted.
func (dc *dirClient) orderIfMajority(ctx context.Context, what string, cmd *directory.Command) error {
	if status, _ := dc.monitor.groupStatus(dc.dir, nil); !dc.alone() && !status.Majority {
		return fmt.Errorf("%s: %w", what, cloakroom.Because(cloakroom.ErrUnavailable,
			"the directory has no majority, so nothing can be decided: start the other nodes first; if they are gone for good, 'cloakroom recover' goes on without them"))
	}
	if err := dc.Order(ctx, cmd); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// maxConflictRetries limits how many commands retryOnConflict proposes.
const maxConflictRetries = 8

// retryOnConflict proposes the commands that next builds from the newest view, until next
// returns nil. A conflict only means that the view was old, so next is called again.
func (dc *dirClient) retryOnConflict(ctx context.Context, next func() (*directory.Command, error)) error {
	var last error
	for range maxConflictRetries {
		cmd, err := next()
		if cmd == nil || err != nil {
			return err
		}
		result, err := dc.ProposeDirectory(ctx, cmd)
		if err != nil {
			return err
		}
		if last = result.Err(); last != nil && !errors.Is(last, cloakroom.ErrConflict) {
			return fmt.Errorf("%v: %w", last, cloakroom.ErrConflict)
		}
	}
	return fmt.Errorf("%w: %v", cloakroom.ErrUnavailable, last)
}

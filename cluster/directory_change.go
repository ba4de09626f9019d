package cluster

import (
	"context"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// registrar changes the directory, wherever it is led.
type dirClient struct {
	*groups
	net     *network
	router  *router
	monitor *monitor

	proposer *proposer       // changes, while this node leads the directory
	erasures *erasureBatcher // erasures on their way to the ledger
}

// ProposeDirectory carries out one command on the directory, wherever it is
// led, and returns once the view of this node shows it. The error is about the
// way there, as with [Cluster.Propose]; whether the directory accepted the
// command is in the result ([directory.Result.Err]).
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

// Order is ProposeDirectory for a command whose answer is yes or no: a refusal by the
// directory is the error.
func (dc *dirClient) Order(ctx context.Context, cmd *directory.Command) error {
	result, err := dc.ProposeDirectory(ctx, cmd)
	if err != nil {
		return err
	}
	return result.Err()
}

// change carries out one command on the directory.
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

// NextSealingNumber takes a sealing number that nobody had before. An unknown
// outcome may waste one; numbers need not be dense. It does not wait for the
// view of this node, whose disk may stand still: the number is in the answer.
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

// KeepAuditHead has the directory keep where the audit log of this node stands:
// the number of its latest entry, and the hash over all of them.
func (dc *dirClient) KeepAuditHead(ctx context.Context, seq uint64, hash [32]byte) error {
	head := directory.AuditHead{Node: dc.cfg.Node, Life: dc.life, Seq: seq, Hash: hash, At: dc.cfg.Clock.Now().UnixMilli()}
	if err := dc.Order(ctx, &directory.Command{PutAuditHead: &directory.PutAuditHead{Head: head}}); err != nil {
		return fmt.Errorf("keep audit head: %w", err)
	}
	return nil
}

// AuditHeads returns the audit heads that the directory keeps, as far as this
// node knows; see [directory.Machine.AuditHeads].
func (dc *dirClient) AuditHeads() []directory.AuditHead {
	if m := dc.dir.member.Load(); m != nil {
		return m.dirState.AuditHeads()
	}
	return nil
}

// changing is the errand of ProposeDirectory.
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

// serveChange carries out a directory command of another node, if this one
// leads the directory.
func (dc *dirClient) serveChange(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.ChangeRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.ChangeReply{}
	ctx, cancel := withReplyMargin(ctx)
	defer cancel()
	// The desk keeps it, and body is only lent.
	result, err := dc.proposer.propose(ctx, append([]byte(nil), req.Data...))
	if err != nil {
		reply.Hint = dc.dir.leaderHint()
	} else {
		reply.Result = result.Append(nil)
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

// step carries out one directory command on the way of a group. It returns
// what the directory says to it.
func (dc *dirClient) orderWithTimeout(ctx context.Context, cmd *directory.Command) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return dc.Order(ctx, cmd)
}

// propose carries out a command about a node. Without a majority of the directory it is
// refused: it would wait at the node that took it, and be carried out once nobody wants it
// any more.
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

// maxConflictRetries bounds how often a change that met a conflict is made up anew.
const maxConflictRetries = 8

// repeat carries out the commands that next makes up from the newest view,
// until it makes up none. A conflict is another chance: the view was old.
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

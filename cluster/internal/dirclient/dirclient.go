// Package dirclient changes the directory. A [Client] sends each command to the directory's leader,
// and proposes the commands of all nodes while this node leads. It also batches erasures for the
// ledger, and raises the cluster level. A Client is safe for concurrent use.
package dirclient

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// Client submits changes to the directory, whichever node leads it.
type Client struct {
	local  *local.Node
	groups *groups.Table
	net    *network.Network

	proposer *proposer       // applies changes while this node leads the directory
	erasures *erasureBatcher // erasures that wait to be recorded in the ledger

	offered       *erasureBatcher // erasures for which no caller waits
	droppedOffers atomic.Int64    // since the last warning

	loginChanges chan struct{} // has an element for each change of logins in flight
}

// Config configures a [Client].
type Config struct {
	Local  *local.Node
	Groups *groups.Table
	Net    *network.Network
}

// New returns a client, and starts its proposer. The caller must call Close.
func New(cfg Config) *Client {
	dc := &Client{local: cfg.Local, groups: cfg.Groups, net: cfg.Net, erasures: newErasureBatcher(), offered: newErasureBatcher()}
	dc.loginChanges = make(chan struct{}, maxLoginChanges)
	dc.proposer = newProposer(cfg.Groups.Dir, cfg.Local.Uptime, dc.stampAndEncrypt)
	return dc
}

// Close refuses new changes, and waits for the queued ones.
func (dc *Client) Close() { dc.proposer.close() }

// ProposeDirectory applies one command, and returns once this node's view includes the change.
// The error concerns only the delivery. The result says whether the directory accepted the command.
func (dc *Client) ProposeDirectory(ctx context.Context, cmd *directory.Command) (directory.Result, error) {
	result, err := dc.Change(ctx, cmd)
	if err != nil {
		return directory.Result{}, err
	}
	includes := func(v *directory.View) bool { return v.Epoch >= result.Epoch }
	if err := dc.local.Views.Await(ctx, includes); err != nil {
		return directory.Result{}, fmt.Errorf("change directory: %w: %w", cloakroom.ErrOutcomeUnknown, err)
	}
	return result, nil
}

// Order is like ProposeDirectory, but returns the directory's refusal as the error.
func (dc *Client) Order(ctx context.Context, cmd *directory.Command) error {
	result, err := dc.ProposeDirectory(ctx, cmd)
	if err != nil {
		return err
	}
	return result.Err()
}

// Change applies one command to the directory. Unlike ProposeDirectory, it does not wait until this node's view has the change.
func (dc *Client) Change(ctx context.Context, cmd *directory.Command) (directory.Result, error) {
	data, err := cmd.Append(nil)
	if err != nil {
		return directory.Result{}, err
	}
	result, err := dc.ChangeEncoded(ctx, data)
	if err != nil {
		return directory.Result{}, fmt.Errorf("change directory: %w", err)
	}
	return result, nil
}

// ChangeEncoded is Change for a command that is already encoded.
func (dc *Client) ChangeEncoded(ctx context.Context, data []byte) (directory.Result, error) {
	e := &changeRequest{dirClient: dc, data: data}
	err := dc.net.Router.SendToLeader(ctx, dc.groups.Dir, e)
	return e.result, err
}

// changeRequest is the network.LeaderRequest of a directory change.
type changeRequest struct {
	dirClient *Client
	data      []byte
	result    directory.Result
}

func (e *changeRequest) RunLocal(ctx context.Context) (err error) {
	e.result, err = e.dirClient.proposer.propose(ctx, e.data)
	if errors.Is(err, errDiskFull) {
		return diskFullError(e.dirClient.local.Name, e.dirClient.groups.FreeDisk())
	}
	return err
}

func (e *changeRequest) RunRemote(ctx context.Context, node string) (string, error) {
	var reply wire.ChangeReply
	req := wire.ChangeRequest{Data: e.data}
	if err := e.dirClient.net.Invoke(ctx, node, wire.Change, req.Append(nil), &reply); err != nil {
		return "", local.RedirectIfUnapplied(err)
	}
	if reply.Code == wire.Unavailable {
		if full := e.dirClient.checkLeaderDisk(ctx, node); full != nil {
			return "", full
		}
	}
	if reply.Code != wire.OK {
		return e.dirClient.net.Router.NodeOf(reply.Hint), local.RedirectIfUnapplied(reply.Code.Err())
	}
	var err error
	if e.result, err = directory.DecodeResult(reply.Result); err != nil {
		return "", fmt.Errorf("%w: bad answer: %v", cloakroom.ErrOutcomeUnknown, err)
	}
	return "", nil
}

// ServeChange applies another node's directory command, if this node leads the directory.
func (dc *Client) ServeChange(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.ChangeRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.ChangeReply{}
	ctx, cancel := local.WithReplyMargin(ctx)
	defer cancel()
	// The data is copied because the proposer retains it, and body is valid only during this call.
	result, err := dc.proposer.propose(ctx, append([]byte(nil), req.Data...))
	if err != nil {
		reply.Hint = dc.groups.Dir.LeaderHint()
	} else {
		reply.Result = result.Append(nil)
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

// OrderWithTimeout is Order, limited to local.StepTimeout.
func (dc *Client) OrderWithTimeout(ctx context.Context, cmd *directory.Command) error {
	ctx, cancel := context.WithTimeout(ctx, local.StepTimeout)
	defer cancel()
	return dc.Order(ctx, cmd)
}

// maxConflictRetries limits how many commands RetryOnConflict proposes.
const maxConflictRetries = 8

// RetryOnConflict proposes the commands that next builds from the newest view, until next
// returns nil. A conflict only means that the view was old, so next is called again.
func (dc *Client) RetryOnConflict(ctx context.Context, next func() (*directory.Command, error)) error {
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

// checkLeaderDisk is called after the directory's leader, node, has refused a change. It returns
// errDiskFull if that node's disk is nearly full.
func (dc *Client) checkLeaderDisk(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, local.StateTimeout)
	defer cancel()
	if s, ok := dc.net.Monitor.State(ctx, node); ok && s.FreeDisk < wal.DefaultFloor {
		return diskFullError(node, s.FreeDisk)
	}
	return nil
}

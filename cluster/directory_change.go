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
type registrar struct {
	*groups
	net     *network
	router  *router
	monitor *monitor

	desk   *desk   // changes, while this node leads the directory
	scribe *scribe // erasures on their way to the ledger
}

// ProposeDirectory carries out one command on the directory, wherever it is
// led, and returns once the view of this node shows it. The error is about the
// way there, as with [Cluster.Propose]; whether the directory accepted the
// command is in the result ([directory.Result.Err]).
func (rg *registrar) ProposeDirectory(ctx context.Context, cmd *directory.Command) (directory.Result, error) {
	result, err := rg.change(ctx, cmd)
	if err != nil {
		return directory.Result{}, err
	}
	shown := func(v *directory.View) bool { return v.Epoch >= result.Epoch }
	if err := rg.views.await(ctx, shown); err != nil {
		return directory.Result{}, fmt.Errorf("change directory: %w: %w", cloakroom.ErrOutcomeUnknown, err)
	}
	return result, nil
}

// Order is ProposeDirectory for a command whose answer is yes or no: a refusal by the
// directory is the error.
func (rg *registrar) Order(ctx context.Context, cmd *directory.Command) error {
	result, err := rg.ProposeDirectory(ctx, cmd)
	if err != nil {
		return err
	}
	return result.Err()
}

// change carries out one command on the directory.
func (rg *registrar) change(ctx context.Context, cmd *directory.Command) (directory.Result, error) {
	data, err := cmd.Append(nil)
	if err != nil {
		return directory.Result{}, err
	}
	e := &changing{registrar: rg, data: data}
	if err := rg.router.carry(ctx, rg.dir, e); err != nil {
		return directory.Result{}, fmt.Errorf("change directory: %w", err)
	}
	return e.result, nil
}

// NextSealingNumber takes a sealing number that nobody had before. An unknown
// outcome may waste one; numbers need not be dense. It does not wait for the
// view of this node, whose disk may stand still: the number is in the answer.
func (rg *registrar) NextSealingNumber(ctx context.Context) (cloakroom.SealingNumber, error) {
	result, err := rg.change(ctx, &directory.Command{NextSealing: &directory.NextSealing{}})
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
func (rg *registrar) KeepAuditHead(ctx context.Context, seq uint64, hash [32]byte) error {
	head := directory.AuditHead{Node: rg.cfg.Node, Life: rg.life, Seq: seq, Hash: hash, At: rg.cfg.Clock.Now().UnixMilli()}
	if err := rg.Order(ctx, &directory.Command{PutAuditHead: &directory.PutAuditHead{Head: head}}); err != nil {
		return fmt.Errorf("keep audit head: %w", err)
	}
	return nil
}

// AuditHeads returns the audit heads that the directory keeps, as far as this
// node knows; see [directory.Machine.AuditHeads].
func (rg *registrar) AuditHeads() []directory.AuditHead {
	if m := rg.dir.member.Load(); m != nil {
		return m.ledger.AuditHeads()
	}
	return nil
}

// changing is the errand of ProposeDirectory.
type changing struct {
	registrar *registrar
	data      []byte
	result    directory.Result
}

func (e *changing) here(ctx context.Context) (err error) {
	e.result, err = e.registrar.desk.propose(ctx, e.data)
	if errors.Is(err, errDiskFull) {
		return diskFull(e.registrar.cfg.Node, e.registrar.room())
	}
	return err
}

func (e *changing) there(ctx context.Context, node string) (string, error) {
	var reply wire.ChangeReply
	req := wire.ChangeRequest{Data: e.data}
	if err := e.registrar.net.ask(ctx, node, wire.Change, req.Append(nil), &reply); err != nil {
		return "", elsewhere(err)
	}
	if reply.Code == wire.Unavailable {
		if full := e.registrar.monitor.refusedForRoom(ctx, node); full != nil {
			return "", full
		}
	}
	if reply.Code != wire.OK {
		return e.registrar.router.nodeOf(reply.Hint), elsewhere(reply.Code.Err())
	}
	var err error
	if e.result, err = directory.DecodeResult(reply.Result); err != nil {
		return "", fmt.Errorf("%w: bad answer: %v", cloakroom.ErrOutcomeUnknown, err)
	}
	return "", nil
}

// serveChange carries out a directory command of another node, if this one
// leads the directory.
func (rg *registrar) serveChange(ctx context.Context, body []byte) ([]byte, error) {
	var req wire.ChangeRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	reply := wire.ChangeReply{}
	ctx, cancel := early(ctx)
	defer cancel()
	// The desk keeps it, and body is only lent.
	result, err := rg.desk.propose(ctx, append([]byte(nil), req.Data...))
	if err != nil {
		reply.Hint = rg.dir.leaderHint()
	} else {
		reply.Result = result.Append(nil)
	}
	reply.Code = wire.CodeOf(err)
	return reply.Append(nil), nil
}

// step carries out one directory command on the way of a group. It returns
// what the directory says to it.
func (rg *registrar) step(ctx context.Context, cmd *directory.Command) error {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	return rg.Order(ctx, cmd)
}

// propose carries out a command about a node. Without a majority of the directory it is
// refused: it would wait at the node that took it, and be carried out once nobody wants it
// any more.
func (rg *registrar) propose(ctx context.Context, what string, cmd *directory.Command) error {
	if status, _ := rg.monitor.groupStatus(rg.dir, nil); !rg.alone() && !status.Majority {
		return fmt.Errorf("%s: %w", what, cloakroom.Because(cloakroom.ErrUnavailable,
			"the directory has no majority, so nothing can be decided: start the other nodes first; if they are gone for good, 'cloakroom recover' goes on without them"))
	}
	if err := rg.Order(ctx, cmd); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// maxRepeats bounds how often a change that met a conflict is made up anew.
const maxRepeats = 8

// repeat carries out the commands that next makes up from the newest view,
// until it makes up none. A conflict is another chance: the view was old.
func (rg *registrar) repeat(ctx context.Context, next func() (*directory.Command, error)) error {
	var last error
	for range maxRepeats {
		cmd, err := next()
		if cmd == nil || err != nil {
			return err
		}
		result, err := rg.ProposeDirectory(ctx, cmd)
		if err != nil {
			return err
		}
		if last = result.Err(); last != nil && !errors.Is(last, cloakroom.ErrConflict) {
			return fmt.Errorf("%v: %w", last, cloakroom.ErrConflict)
		}
	}
	return fmt.Errorf("%w: %v", cloakroom.ErrUnavailable, last)
}

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/node/folder"
	"cloakroom/node/operator"
	"cloakroom/securemem/recovery"
)

// recoveryJob is one recovery from its plan to its end. It outlasts the calls about it:
// reading copies and waiting for leases take longer than a call may.
type recoveryJob struct {
	ticket    string
	cancel    context.CancelFunc
	running   sync.WaitGroup
	confirmed chan struct{}

	mu    sync.Mutex
	state operator.RecoveryProgress
}

func (j *recoveryJob) progress() operator.RecoveryProgress {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state
}

func (j *recoveryJob) tell(p operator.RecoveryProgress) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.state = p
}

// confirm has a plan carried out, if one waits for that.
func (j *recoveryJob) confirm() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.state.State == operator.Planned {
		j.state.State = operator.Recovering
		close(j.confirmed)
	}
}

// stop ends the job, if there is one.
func (j *recoveryJob) stop() {
	if j != nil {
		j.cancel()
		j.running.Wait()
	}
}

// startRecovery begins a job. keys is the hash of the keyring that the custodians opened.
func (n *Node) startRecovery(order operator.RecoveryOrder, ticket string, keys [32]byte) *recoveryJob {
	ctx, cancel := context.WithCancel(n.ctx)
	j := &recoveryJob{ticket: ticket, cancel: cancel, confirmed: make(chan struct{}), state: operator.RecoveryProgress{State: operator.Planning}}
	j.running.Go(func() { // ends with ctx
		err := n.runRecovery(ctx, j, order, keys)
		end := operator.RecoveryProgress{State: operator.Recovered, Plan: j.progress().Plan}
		if err != nil {
			end.State, end.Error = operator.Failed, err.Error()
			if why, told := err.(interface{ Detail() string }); told {
				end.Error = why.Detail()
			}
			n.cfg.Logger.Warn("no recovery", "error", end.Error)
		}
		j.tell(end)
	})
	return j
}

const (
	// upPatience is how long a node that was just unsealed has to come up by itself.
	upPatience = 3 * time.Second
	// seedPatience is how long shards have to get their states.
	seedPatience = 15 * time.Minute
)

func (n *Node) runRecovery(ctx context.Context, j *recoveryJob, order operator.RecoveryOrder, keys [32]byte) error {
	if !until(ctx, time.Minute, func() bool { return n.up() == nil }) {
		return errors.New("this node does not come up: its log says why")
	}
	if keys != n.keys.Hash() {
		return errors.New("the keyring file that the shares open does not hold the keys of this node")
	}
	until(ctx, upPatience, func() bool { return n.Stage() == Ready })
	plan, err := n.planRecovery(ctx, order)
	if err != nil {
		return err
	}
	j.tell(operator.RecoveryProgress{State: operator.Planned, Plan: planOf(plan, n.cluster.LeasesLeft(plan))})
	select {
	case <-j.confirmed:
	case <-time.After(recovery.Patience):
		return fmt.Errorf("nobody confirmed the plan within %v: give the shares again", recovery.Patience)
	case <-ctx.Done():
		return ctx.Err()
	}
	target := "gone: " + strings.Join(order.Gone, " ")
	if err := n.recordOwn("recover", target, "intent"); err != nil {
		return err
	}
	err = n.cluster.Recover(ctx, plan)
	if failed := n.recordOwn("recover", target, outcomeOf(err)); failed != nil {
		n.cfg.Logger.Error("the end of a recovery cannot be written to the audit log", "error", failed)
	}
	if err == nil && !until(ctx, seedPatience, func() bool { return n.recovered(plan) }) {
		return errors.New("the recovery is decided, but not every shard answers yet: the logs of the nodes say why")
	}
	return err
}

// planRecovery finds the backup, if the order names one, and has the plan made.
func (n *Node) planRecovery(ctx context.Context, order operator.RecoveryOrder) (*cluster.Plan, error) {
	from := cluster.Recovery{Gone: order.Gone}
	if order.From != "" {
		whose, err := folder.Look(n.folder.FS(), order.From)
		if err != nil {
			return nil, fmt.Errorf("want the copied folder of a node, on the machine of %s: %w", n.cfg.Name, err)
		}
		if id := directory.ID(whose.Cluster); id != n.id {
			return nil, fmt.Errorf("%s is of the cluster %s, and this is %s", order.From, id, n.id)
		}
		from.Directory, from.Shards = folder.Logs(order.From)
	}
	return n.cluster.PlanRecovery(ctx, from)
}

// recovered reports whether this node is up, and each shard of a plan that has a copy is led.
func (n *Node) recovered(plan *cluster.Plan) bool {
	if n.Stage() != Ready || n.current(n.rulesNow(), 0) != nil {
		return false
	}
	view, all := n.cluster.Directory(), n.cluster.Status()
	return !slices.ContainsFunc(plan.Shards, func(f cluster.Finding) bool {
		return f.Copy.Replica != "" && (view.Shards[f.Shard].Seed != nil || all.Shards[f.Shard].Leader == "")
	})
}

// planOf says a plan for operators.
func planOf(p *cluster.Plan, wait time.Duration) *operator.RecoveryPlan {
	told := &operator.RecoveryPlan{Alone: p.Alone, Shards: []operator.ShardPlan{}, Newest: p.Newest.UTC(), WaitSec: int(wait.Round(time.Second).Seconds()), Warnings: slices.Clone(p.Warnings)}
	for _, f := range p.Shards {
		shard := operator.ShardPlan{Shard: int(f.Shard), Had: f.Had, Kept: int(f.Copy.Subjects), Node: f.Node, Backup: f.Backup != ""}
		if f.Copy.Time > 0 {
			shard.Newest = time.UnixMilli(f.Copy.Time).UTC()
		}
		told.Shards, told.Warnings = append(told.Shards, shard), append(told.Warnings, f.Faults...)
		if f.Copy.Schema > p.Schema {
			told.Warnings = append(told.Warnings, "the directory lacks a change of the schema that a shard knows: make the same change again before anything is written or erased")
		}
	}
	slices.Sort(told.Warnings)
	told.Warnings = slices.Compact(told.Warnings)
	return told
}

// until reports whether a condition is met within that time, and before ctx ends.
func until(ctx context.Context, patience time.Duration, met func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	look := time.NewTicker(50 * time.Millisecond)
	defer look.Stop()
	for !met() {
		select {
		case <-look.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

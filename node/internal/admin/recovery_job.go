package admin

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
	"cloakroom/cluster/wal"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/folder"
	"cloakroom/node/internal/stage"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

// recoveryJob is one recovery, from planning to its end. It runs in the background, because reading copies
// and waiting for leases take longer than an operator's call may.
type recoveryJob struct {
	ticket    string
	cancel    context.CancelFunc
	running   sync.WaitGroup
	confirmed chan struct{}
	restarts  bool // the node restarts as soon as the plan is confirmed

	mu    sync.Mutex
	state sysapi.RecoveryProgress
}

func (j *recoveryJob) progress() sysapi.RecoveryProgress {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.state
}

func (j *recoveryJob) setProgress(p sysapi.RecoveryProgress) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.state = p
}

// confirm releases a job that waits for the confirmation of its plan.
func (j *recoveryJob) confirm() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.state.State == sysapi.Planned {
		j.state.State = sysapi.Recovering
		close(j.confirmed)
	}
}

// stop cancels the job and waits for it. j may be nil.
func (j *recoveryJob) stop() {
	if j != nil {
		j.cancel()
		j.running.Wait()
	}
}

// awaitConfirmation waits until somebody confirms the plan.
func (j *recoveryJob) awaitConfirmation(ctx context.Context) error {
	select {
	case <-j.confirmed:
		return nil
	case <-time.After(recovery.ShareTimeout):
		return fmt.Errorf("nobody confirmed the plan within %v: give the shares again", recovery.ShareTimeout)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// startJob runs a recovery in the background.
func (r *Recoverer) startJob(ticket string, run func(context.Context, *recoveryJob) error) *recoveryJob {
	ctx, cancel := context.WithCancel(r.cfg.Context)
	j := &recoveryJob{ticket: ticket, cancel: cancel, confirmed: make(chan struct{}), state: sysapi.RecoveryProgress{State: sysapi.Planning}}
	j.running.Go(func() { // ends with ctx
		err := run(ctx, j)
		end := sysapi.RecoveryProgress{State: sysapi.Recovered, Plan: j.progress().Plan}
		if err != nil {
			end.State, end.Error = sysapi.Failed, err.Error()
			if why, told := err.(interface{ Detail() string }); told {
				end.Error = why.Detail()
			}
			r.cfg.Logger.Warn("no recovery", "error", end.Error)
		}
		j.setProgress(end)
	})
	return j
}

const (
	// startTimeout is how long a node that was just unsealed has to become ready without a recovery.
	startTimeout = 3 * time.Second
	// seedTimeout is how long the shards have to load their recovered states.
	seedTimeout = 15 * time.Minute
)

// consent describes what the custodians have given for an order, and what they were told.
type consent struct {
	shares       *directory.Recovery
	keyring      directory.SetKeyring // the version that the shares decrypted
	unknownSince time.Time
}

// runRecovery is the job for a recovery order.
func (r *Recoverer) runRecovery(ctx context.Context, j *recoveryJob, order sysapi.RecoveryOrder, given consent) error {
	if !wait.Until(ctx, time.Minute, func() bool { return r.cfg.Stage.Unsealed() == nil }) {
		return errors.New("this node does not come up: its log says why")
	}
	if given.keyring.Hash != r.cfg.Keys.Keyring().Hash() {
		return errors.New("the keyring file that the shares open does not hold the keys of this node")
	}
	if order.AcceptUnknownErasures {
		return r.runAcceptance(ctx, j, given.unknownSince)
	}
	wait.Until(ctx, startTimeout, func() bool { return r.cfg.Stage.Get() == stage.Ready })
	from, err := r.sourceOf(order, r.cfg.Keys.Keyring())
	if err != nil {
		return err
	}
	from.Shares = given.shares
	from.Keyring = given.keyring
	plan, err := r.cfg.Cluster.PlanRecovery(ctx, from)
	if err != nil {
		return err
	}
	told := planOf(plan, r.cfg.Cluster.LeasesLeft(plan))
	told.Shares = given.shares.Fingerprint()
	j.setProgress(sysapi.RecoveryProgress{State: sysapi.Planned, Plan: told})
	if err := j.awaitConfirmation(ctx); err != nil {
		return err
	}
	target := "gone: " + strings.Join(order.Gone, " ")
	if err := r.cfg.RecordOwn("recover", target, "intent"); err != nil {
		return err
	}
	err = r.cfg.Cluster.Recover(ctx, plan)
	if failed := r.cfg.RecordOwn("recover", target, problem.Outcome(err)); failed != nil {
		r.cfg.Logger.Error("the end of a recovery cannot be written to the audit log", "error", failed)
	}
	if err == nil && !wait.Until(ctx, seedTimeout, func() bool { return r.recovered(plan) || r.spreadsRestore() }) {
		return errors.New("the recovery is decided, but not every shard answers yet: the logs of the nodes say why")
	}
	return err
}

// sourceOf checks the backup, if the order names one, against the keys, and returns the order for the cluster.
func (r *Recoverer) sourceOf(order sysapi.RecoveryOrder, ring *keyring.Keyring) (cluster.Recovery, error) {
	from := cluster.Recovery{Gone: order.Gone}
	if order.From != "" {
		if info, err := r.cfg.Folder.FS().Stat(order.From); err == nil && info.Mode().IsRegular() {
			from.File = order.From
			return from, r.checkFile(order, ring)
		}
		if logs, _ := wal.Folders(r.cfg.Folder.FS(), order.From); len(logs) > 0 {
			from.Shards = order.From // logs that a node has set aside; those of another cluster fail their signatures
			return from, nil
		}
		whose, err := folder.Inspect(r.cfg.Folder.FS(), order.From)
		if err != nil {
			return from, fmt.Errorf("want a backup file, the copied folder of a node, or logs that a node has set aside, on the machine of %s: %w", r.cfg.Name, err)
		}
		if id := directory.ID(whose.Cluster); id != r.cfg.ClusterID {
			return from, fmt.Errorf("%s is of the cluster %s, and this is %s", order.From, id, r.cfg.ClusterID)
		}
		from.Directory, from.Shards = folder.Logs(order.From)
	}
	return from, nil
}

// recovered reports whether this node is ready, and every shard for which the plan found a copy has loaded
// it and has a leader.
func (r *Recoverer) recovered(plan *cluster.Plan) bool {
	if r.cfg.Stage.Get() != stage.Ready || r.cfg.Cluster.Stale(r.cfg.Cluster.LeasedView(), 0) {
		return false
	}
	view, all := r.cfg.Cluster.Directory(), r.cfg.Cluster.Status()
	return !slices.ContainsFunc(plan.Shards, func(f cluster.Finding) bool {
		return f.Copy.Replica != "" && (view.Shards[f.Shard].Seed != nil || all.Shards[f.Shard].Leader == "")
	})
}

// planOf converts a plan to the document for operators.
func planOf(p *cluster.Plan, wait time.Duration) *sysapi.RecoveryPlan {
	told := &sysapi.RecoveryPlan{
		Alone:    p.Alone,
		Shards:   []sysapi.ShardPlan{},
		Newest:   p.Newest.UTC(),
		WaitSec:  int(wait.Round(time.Second).Seconds()),
		Warnings: slices.Clone(p.Warnings),
	}
	for _, f := range p.Shards {
		shard := sysapi.ShardPlan{Shard: int(f.Shard), Had: f.Had, Kept: int(f.Copy.Subjects), Node: f.Node, Backup: f.Backup != ""}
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

package reconcile

import (
	"errors"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
)

// readReplicaLoop is the state of [Reconciler.ReadReplicasLoop].
type readReplicaLoop struct {
	*Reconciler

	lastAdded   int64            // the tick of the last step towards a further read replica
	pausedUntil int64            // the tick before which the node adds none
	pausedFor   placement.Reason // why it has dropped one
	askAt       int64            // the tick before which it asks no leader for a size
	sizes       map[directory.GroupID]int64
	registering bool // it waits for the directory to list a new one

	// One call to other nodes at a time runs in the background, because a drop must not wait for it.
	calls   sync.WaitGroup
	calling bool
	results chan callResult // capacity 1, so a call ends although the loop has stopped
}

// callResult is what a call in the background returns to the loop.
type callResult struct {
	sizes map[directory.GroupID]int64 // from ask
	err   error                       // from register
}

// ReadReplicasLoop measures this node, and carries out what [placement.PlanReadReplicas] decides, until the cluster
// closes.
func (rec *Reconciler) ReadReplicasLoop() {
	l := &readReplicaLoop{Reconciler: rec, lastAdded: rec.local.Ticks(), results: make(chan callResult, 1)}
	defer l.calls.Wait()
	for {
		grown := rec.groups.Grown.Wait()
		views := rec.local.Views.Changed()
		tick := rec.local.NextTick()
		view := rec.local.Directory()
		hasSome := view.ReadReplicasOn(rec.local.Name) > 0
		if !hasSome {
			grown = nil // there is nothing to drop
		}
		if hasSome || view.Settings.ReadReplicas {
			again := l.step(view)
			pause := time.NewTimer(readReplicaInterval)
			select {
			case result := <-l.results:
				pause.Stop()
				l.finishCall(result)
				continue
			case <-pause.C:
			case <-rec.local.Ctx.Done():
				return
			}
			if again {
				continue
			}
		} else {
			l.sizes = nil // they would become stale
		}
		select {
		case result := <-l.results:
			l.finishCall(result)
		case <-grown:
		case <-views:
		case <-tick:
		case <-rec.local.Ctx.Done():
			return
		}
	}
}

// step makes one plan, and carries it out. It reports whether the next one is due without a further event.
func (l *readReplicaLoop) step(view *directory.View) (again bool) {
	now := l.local.Ticks()
	node := l.measureNode(view)
	node.Sizes = l.sizes
	node.Blocked = l.whyBlocked(view)
	node.Impatient = now-l.lastAdded >= MaxBackoffTicks

	plan := placement.PlanReadReplicas(node)
	l.groups.ReadReplicasReason.Store(new(string(plan.Why)))
	if len(plan.Ask) == 0 {
		l.sizes = nil // they are used, or would become stale
	}
	for _, d := range plan.Drop {
		l.local.Logger.Info("dropping a read replica", "group", d.Group.String(), "reason", string(d.Why))
		l.reads.set(d.Group, &readDecision{id: d.ID, drop: true, bytes: d.Bytes})
	}
	switch {
	case plan.Pause:
		l.pausedUntil = now + MaxBackoffTicks
		l.pausedFor = plan.Why
	case len(plan.Drop) > 0:
		l.noteProgress()
		return true
	case l.calling:
	case plan.Add != nil && plan.Add.Waiting:
		l.reads.set(plan.Add.Group, &readDecision{id: plan.Add.ID})
		l.noteProgress()
		return true
	case plan.Add != nil:
		l.register(view, plan.Add.Group)
	case len(plan.Ask) > 0 && now >= l.askAt:
		l.askAt = now + 1
		l.ask(view, plan.Ask)
	}
	if plan.AwaitsLoading {
		return true
	}
	// A replica that loads can force a drop.
	mayDrop := view.ReadReplicasOn(l.local.Name) > 0
	return mayDrop && node.IsLoading()
}

// whyBlocked returns why this node may add no read replica now, whatever its room; or "".
func (l *readReplicaLoop) whyBlocked(view *directory.View) placement.Reason {
	self, _ := view.Node(l.local.Name)
	stays := self.Active() && self.Incarnation == l.local.Incarnation && !self.Emptying() && !l.local.Leaving.Load()
	switch {
	case !view.Settings.ReadReplicas:
		return placement.TurnedOff
	case view.Restoring():
		return placement.Restoring
	case !stays:
		return placement.NodeLeaves
	case l.groups.DiskFault() != nil:
		return placement.DiskFailed
	case l.local.Ticks() < l.pausedUntil:
		return l.pausedFor
	case l.registering:
		return placement.Registering
	}
	return ""
}

// noteProgress lets the node go on to the next read replica without waiting for a tick.
func (l *readReplicaLoop) noteProgress() {
	l.lastAdded = l.local.Ticks()
	l.askAt = 0
}

// ask asks the leaders of the shards for a size.
func (l *readReplicaLoop) ask(view *directory.View, shards []directory.GroupID) {
	l.calling = true
	l.calls.Go(func() { // ends with the call's timeout, or when the cluster closes
		l.results <- callResult{sizes: l.firstShardSize(view, shards)}
	})
}

// register asks the directory for a new read replica of g on this node.
func (l *readReplicaLoop) register(view *directory.View, g directory.GroupID) {
	self, err := local.NewIdentity(l.local.Config.Rand)
	if err != nil {
		return
	}
	l.reads.set(g, &readDecision{id: self.ID})
	r := directory.ReplicaInfo{
		ID:          self.ID,
		Address:     self.Addr,
		Node:        l.local.Name,
		Incarnation: l.local.Incarnation,
		State:       directory.ReadOnly,
	}
	add := &directory.AddReplica{Group: g, Seen: view.Epoch, Replica: r}
	l.registering = true
	l.calling = true
	l.calls.Go(func() { // ends with the call's timeout, or when the cluster closes
		err := l.dirClient.OrderWithTimeout(l.local.Ctx, &directory.Command{AddReplica: add})
		_ = l.local.Sleep(l.local.Ctx, nil, readReplicaInterval) // so that conflicts do not repeat without a pause
		l.results <- callResult{err: err}
	})
}

// finishCall uses the result of ask or register.
func (l *readReplicaLoop) finishCall(result callResult) {
	l.calling = false
	if !l.registering {
		l.sizes = result.sizes
		return
	}
	l.registering = false
	if result.err == nil || errors.Is(result.err, cloakroom.ErrConflict) {
		l.noteProgress()
	}
}

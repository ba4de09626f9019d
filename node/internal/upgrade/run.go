package upgrade

import (
	"context"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
)

// checkInterval is how often a node saves its countdown, and the directory's leader asks what holds the level.
const checkInterval = time.Minute

// Run counts the time for which this node has run, and raises the level once nothing holds it. It returns when the
// cluster is at this program's newest level, or ctx ends. The node must have a folder.
func (u *Upgrader) Run(ctx context.Context) {
	c := u.node.Cluster
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	counted := u.node.Uptime()
	for c.Directory().Settings.Level < directory.Level {
		now := u.node.Uptime()
		own := u.advance(now - counted)
		counted = now
		if err := own.save(u.node.Folder); err != nil {
			u.node.Logger.Warn("the time until the level rises cannot be saved", "error", err)
		}
		if own.Left == 0 && c.Budgets().Leads() {
			u.raiseUnlessHeld(ctx)
		}
		select {
		case <-ticker.C:
		case <-u.changed:
		case <-ctx.Done():
			return
		}
	}
}

func (u *Upgrader) advance(ran time.Duration) countdown {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.countdown.advance(ran)
	return u.countdown
}

func (u *Upgrader) raiseUnlessHeld(ctx context.Context) {
	c := u.node.Cluster
	states := c.States(ctx)
	if len(Holds(c.Directory(), states, c.Now())) > 0 {
		return
	}
	if err := u.raise(ctx, directory.Level); err != nil {
		u.node.Logger.Warn(raiseFailed, "error", err)
	}
}

// NoteBackupJob records a call from a backup job whose program knows the levels up to level. Such a program refuses a
// backup of a higher one.
func (u *Upgrader) NoteBackupJob(principal string, level uint32) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.jobCalled = true
	if level >= directory.Level {
		return
	}
	unsaved := u.countdown.Left < oldJobDelay-checkInterval
	u.countdown.Left = oldJobDelay
	u.countdown.OldJob = principal
	if unsaved {
		select {
		case u.changed <- struct{}{}:
		default:
		}
	}
}

// State returns this node's part of what [Holds] needs.
func (u *Upgrader) State() cluster.UpgradeState {
	u.mu.Lock()
	defer u.mu.Unlock()
	return cluster.UpgradeState{Left: u.countdown.Left, OldJob: u.countdown.OldJob, JobCalled: u.jobCalled}
}

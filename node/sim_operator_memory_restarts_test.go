package node_test

import (
	"context"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

const (
	restartSeeds = 4
	shortWindow  = 15 * time.Second // cluster.handover_window
	// returnLimit is how long names may take once all nodes run. It includes the view lease of a removed node.
	returnLimit = time.Minute
	// replicationDelay is how long a write may take to reach the last replica.
	replicationDelay = time.Second
)

// restarts are the faults that need no operator. The first machine has the shares, and loads the backups if there are any.
type restarts struct{ *memoryOutages }

// planRestarts returns the faults of a seed. Each begins when the cluster is well, and returns when the names are back.
func planRestarts(o *obedientOperator, checks *memoryChecks) []func() {
	f := restarts{&memoryOutages{&outages{site: o.site, operator: o, rand: o.random(1)}, checks}}
	plans := [restartSeeds][]func(){
		{f.crashTwo, f.startUnevenly, f.crashTwoBesideSilentCopy}, // without backups
		{f.crashTwo, f.killDuringLoad, f.crashTwoBesideOldCopy},
		{f.startUnevenly, f.crashTwoWithoutBackupDisk, f.outlastWindowWithoutShares},
		{f.crashTwoBesideSilentCopy, f.cutPowerDuringRotation, f.removeOneAndCrashOne},
	}
	return plans[f.seed%restartSeeds]
}

// writeAndRotate stores people who are in no backup yet, and may begin a key rotation. It returns a time before which every
// replica has all writes.
func (f restarts) writeAndRotate() time.Time {
	f.operator.app.rush()
	f.pass(replicationDelay)
	written := time.Now()
	f.pass(replicationDelay)
	if f.oneIn(2) {
		f.rotateKeys()
		f.pass(f.between(0, 2))
	}
	return written
}

func (f restarts) crash(machines ...*siteMachine) {
	f.note("%v crash", machines)
	f.cutPower(machines...)
}

// restart starts machines in their order, with a pause between two.
func (f restarts) restart(pause time.Duration, machines ...*siteMachine) {
	for i, m := range machines {
		if i > 0 {
			f.pass(pause)
		}
		f.note("%s starts", m)
		m.offSince = time.Time{}
		f.start(m)
	}
}

func (f restarts) crashTwo()                  { f.leaveNewerCopy(false) }
func (f restarts) crashTwoWithoutBackupDisk() { f.leaveNewerCopy(true) }

// leaveNewerCopy crashes two nodes while the third has writes that no backup has. The two may be down for longer than the window.
func (f restarts) leaveNewerCopy(diskStaysAway bool) {
	f.backups.setAway(true)
	defer f.backups.setAway(false)
	written := f.writeAndRotate()
	all := f.shuffled((*siteMachine).runs)
	two, survivor := all[:2], all[2]
	before := survivor.run.node.DirectoryView()
	f.crash(two...)
	f.backups.setAway(diskStaysAway)
	f.pass(f.between(0, 25))
	f.restart(f.between(0, 25), two...)
	f.pass(time.Duration(before.Settings.LeaseMillis) * time.Millisecond)
	if survivor.run.node.DirectoryView().Restarts() != before.Restarts() {
		f.checks.failOnce("a shard has restarted before its leases have ended")
	}
	f.awaitNames(written)
}

// crashTwoBesideOldCopy leaves one copy, which is older than the backup.
func (f restarts) crashTwoBesideOldCopy() {
	f.stall(f.machines[2])
	f.pass(5 * time.Second)
	written := f.writeAndRotate()
	f.await("a backup has the new people", func() bool { return f.backups.newest().After(written) })
	f.crash(f.machines[:2]...)
	f.machines[2].endStall()
	f.restart(0, f.machines[:2]...)
	f.awaitNames(written)
}

// crashTwoBesideSilentCopy leaves one copy on a node that does not answer for a while. No shard may restart without it.
func (f restarts) crashTwoBesideSilentCopy() {
	written := f.writeAndRotate()
	f.crash(f.machines[:2]...)
	f.stall(f.machines[2])
	f.restart(0, f.machines[:2]...)
	f.pass(15 * time.Second)
	if f.backups.none {
		f.followAt(f.machines[0], "start any node that is down", f.machines[2].endStall)
	} else {
		f.followAt(f.machines[0], "which gives up the writes that only its memory has", f.machines[2].endStall)
	}
	f.awaitNames(written)
}

// startUnevenly ends a power cut one machine at a time, with pauses that are longer than the window.
func (f restarts) startUnevenly() {
	f.writeAndRotate()
	all := f.shuffled((*siteMachine).runs)
	if f.seed <= restartSeeds {
		all = f.machines // the hardest order: the only node with shares has started long before the others
	}
	f.crash(all...)
	f.restart(shortWindow+f.between(3, 6), all...)
	f.awaitNames(f.backups.newest())
}

// killDuringLoad kills a node while a shard has its votes on the loader and one other node, or else just after the load.
func (f restarts) killDuringLoad() {
	f.writeAndRotate()
	loader := f.machines[0]
	before := loader.run.node.DirectoryView().Restarts()
	f.crash(f.machines...)
	saved := f.backups.newest()
	f.restart(0, f.machines...)
	f.await("the load has given a second vote", func() bool {
		view := loader.run.node.DirectoryView()
		shared := func(s directory.ShardInfo) bool { return view.Voters(directory.ShardGroup(s.ID)) > 1 }
		return view.Restarts() >= before+siteShards && slices.ContainsFunc(view.Shards, shared)
	})
	victim := loader
	if f.seed > restartSeeds {
		victim = f.shuffled((*siteMachine).runs)[0]
	}
	f.crash(victim)
	f.restart(0, victim)
	f.awaitNames(saved)
}

// cutPowerDuringRotation cuts the power during a key rotation, and again as soon as that has retired the old key.
func (f restarts) cutPowerDuringRotation() {
	loader := f.machines[0]
	isIdle := func() bool { return loader.run.node.DirectoryView().Keys.Phase == directory.Idle }
	f.await("no rotation is under way", isIdle)
	f.rotateKeys()
	f.pass(f.between(0, 3))
	saved := f.backups.newest()
	f.crash(f.machines...)
	f.restart(0, f.machines...)
	f.await("the loader is ready", loader.ready)
	f.await("the rotation has ended", isIdle)
	f.crash(f.machines...)
	f.restart(0, f.machines...)
	f.awaitNames(saved)
}

// removeOneAndCrashOne leaves one copy beside a removed node, which may serve until its view lease ends if it is only cut off.
func (f restarts) removeOneAndCrashOne() {
	written := f.writeAndRotate()
	first, second, third := f.machines[0], f.machines[1], f.machines[2]
	before := first.run.node.DirectoryView().Restarts()
	f.crash(second, third)
	f.restart(0, second)
	f.await(third.name+" is removed", func() bool {
		f.pass(2 * time.Second)
		return f.operator.remove(third, first, true)
	})
	f.pass(15 * time.Second)
	if first.run.node.DirectoryView().Restarts() != before {
		f.checks.failOnce("a shard has restarted while the removed %s may still serve it", third)
	}
	f.awaitNames(written)
}

// outlastWindowWithoutShares needs custodians, because the node with the shares stays off. The advice must work without it.
func (f restarts) outlastWindowWithoutShares() {
	first, second, third := f.machines[0], f.machines[1], f.machines[2]
	f.crash(first, second)
	f.pass(shortWindow + 5*time.Second)
	f.restart(0, second)
	f.pass(10 * time.Second)
	if !f.operator.isSealed(second) {
		f.checks.failOnce("%s has got the keys after the window from a node without shares", second)
	}
	for _, m := range []*siteMachine{third, second} {
		said, _ := f.operator.healthAt(m, 0)
		if slices.ContainsFunc(said, func(m message) bool { return strings.Contains(m.Action, "nodes admit") }) {
			f.checks.failOnce("%s advises an admission without a majority", m)
		}
	}
	f.followAt(second, "let custodians give their shares to", func() { f.operator.unseal(second) })
	f.await(second.name+" has the keys", func() bool { return !f.operator.isSealed(second) })
	f.restart(0, first)
	f.awaitNames(f.backups.newest())
}

// followAt waits until health at a machine gives some advice, and then acts.
func (f restarts) followAt(m *siteMachine, advice string, act func()) {
	f.await(m.name+" advises: "+advice, func() bool {
		f.pass(operatorPause)
		said, _ := f.operator.healthAt(m, 0)
		return slices.ContainsFunc(said, func(m message) bool { return strings.Contains(m.Action, advice) })
	})
	act()
}

// await lets time pass in small steps until a condition is met.
func (f restarts) await(what string, met func() bool) {
	for end := time.Now().Add(returnLimit); !met(); f.pass(10 * time.Millisecond) {
		if time.Now().After(end) {
			f.t.Fatalf("not within %v: %s", returnLimit, what)
		}
	}
}

// awaitNames waits until every member shows everybody who was stored before a time, and no shard is stopped.
func (f restarts) awaitNames(before time.Time) {
	var ids []cloakroom.Pseudonym
	for _, m := range f.operator.members() {
		f.await("the names have returned at "+m.name, func() bool {
			f.pass(operatorPause)
			ids = f.operator.app.storedBefore(before)
			return m.ready() && f.shardsServe(m) && f.shows(m, ids)
		})
	}
	f.note("%d names have returned", len(ids))
	if losses := f.machines[0].run.node.Losses(); len(losses) != siteShards {
		f.checks.failOnce("every shard may lack writes, but the losses are %+v", losses)
	}
}

// shardsServe reports whether a node knows a leader of each shard, and no voter from before a restart.
func (f restarts) shardsServe(m *siteMachine) bool {
	view := m.run.node.DirectoryView()
	for _, s := range view.Shards {
		ended := func(r directory.ReplicaInfo) bool { return !view.LogSurvives(&r) }
		if s.Seed != nil || slices.ContainsFunc(s.Replicas, ended) {
			return false
		}
	}
	return true
}

func (f restarts) shows(m *siteMachine, ids []cloakroom.Pseudonym) bool {
	if len(ids) == 0 {
		return true
	}
	shown := 0
	_ = f.call(2*time.Second, func(ctx context.Context) error { // the caller asks again
		answer, err := m.api.Resolve(ctx, ids, nameQuery)
		if err == nil {
			shown = len(answer.Subjects)
		}
		return err
	})
	return shown == len(ids)
}

// storedBefore returns the people who were stored before a time, and have not asked for their erasure.
func (a *application) storedBefore(t time.Time) (ids []cloakroom.Pseudonym) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, person := range a.people {
		if !person.leaving && person.acked.Before(t) {
			ids = append(ids, person.id)
		}
	}
	return ids
}

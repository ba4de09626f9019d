package node_test

import (
	"context"
	"slices"
	"time"
)

// memoryOutages schedules the faults of a cluster that keeps people only in memory.
type memoryOutages struct {
	*outages
	checks *memoryChecks
}

// stopPlan says how all nodes are stopped in order.
type stopPlan struct {
	together   bool // otherwise each node has ended before the next gets its signal
	loaderLast bool
	writesGoOn bool
	diskAway   bool
}

// planMemoryOutages returns the outages of a seed. Each begins when the cluster is well. The first is one of a fixed list,
// so that a few seeds lead to all important advice. The others are random.
func planMemoryOutages(o *obedientOperator, checks *memoryChecks) []func() {
	f := &memoryOutages{&outages{site: o.site, operator: o, rand: o.random(1)}, checks}
	first := []func(){
		func() { f.unmount(); f.blackOut() },
		func() { f.stopAll(stopPlan{together: true}) },
		f.loseLoader,
		func() { f.stopAll(stopPlan{loaderLast: true, diskAway: true}) },
		func() { f.removeLoader(); f.after(f.between(0, 20), f.crashAll) },
		func() { f.stopAll(stopPlan{loaderLast: true}) },
		func() { f.cut(f.loader(), neverBack); f.blackOut() },
	}
	stopAnyhow := func() {
		f.stopAll(stopPlan{together: f.oneIn(2), loaderLast: f.oneIn(3), writesGoOn: f.oneIn(2), diskAway: f.oneIn(5)})
	}
	return []func(){first[(f.seed-1)%uint64(len(first))], stopAnyhow, f.mix}
}

func (f *memoryOutages) oneIn(n int) bool { return f.rand.IntN(n) == 0 }

// mix schedules a few faults that overlap with each other and with the repairs.
func (f *memoryOutages) mix() {
	faults := []func(){
		f.stallOne,
		func() { f.cutSome(f.anyFate()) },
		func() { f.cutSome(backSoon, f.anyFate()) },
		func() { f.cut(f.loader(), f.anyFate()) },
		f.blackOut,
		func() { f.crashSome(1 + f.rand.IntN(2)) },
		f.crashAll,
		f.stopSome,
		f.unmount,
	}
	for range 3 {
		f.after(f.between(0, 25), faults[f.rand.IntN(len(faults))])
	}
}

// rotateKeys begins a key rotation, unless the cluster refuses one now.
func (f *memoryOutages) rotateKeys() {
	f.operator.command("keys rotate", func(ctx context.Context) error {
		_, err := f.loader().probe.Operator.RotateKeys(ctx)
		return err
	})
}

// loader returns a member that loads backups, or else any member.
func (f *memoryOutages) loader() *siteMachine {
	members := f.operator.members()
	return members[max(0, slices.IndexFunc(members, func(m *siteMachine) bool { return m.loads }))]
}

// unmount takes the disk of the backups away. It comes back only if the operator mounts it.
func (f *memoryOutages) unmount() {
	f.note("the disk of the backups is away")
	f.backups.setAway(true)
	f.backups.mountable = time.Now().Add(f.between(20, 50))
}

func (f *memoryOutages) crashAll() { f.crashSome(len(f.machines)) }

// crashSome kills the processes of random nodes. The operator has to start them.
func (f *memoryOutages) crashSome(count int) {
	list := f.shuffled((*siteMachine).runs)
	for _, m := range list[:min(count, len(list))] {
		f.note("%s crashes", m)
		f.stop(m)
	}
}

// stopSome stops random nodes in order within a few seconds, and switches their machines off for a while.
func (f *memoryOutages) stopSome() {
	list := f.shuffled((*siteMachine).runs)
	for _, m := range list[:f.rand.IntN(len(list)+1)] {
		f.after(f.between(0, 3), func() {
			if m.runs() && !m.run.signaled {
				f.terminate(m, func() { f.cut(m, backSoon) })
			}
		})
	}
}

// stopAll stops every node in order, and returns when all have ended.
func (f *memoryOutages) stopAll(plan stopPlan) {
	f.note("all nodes are stopped: %+v", plan)
	if plan.diskAway {
		f.unmount()
	}
	f.operator.app.rush()
	f.pass(time.Second)
	if !plan.writesGoOn {
		defer f.operator.app.closeAPI(time.Now().Add(time.Hour))() // no erasure needs to be repeated
		f.pass(2 * time.Second)
	}
	f.saveElsewhere()

	list := f.shuffled((*siteMachine).runs)
	if plan.loaderLast {
		list = slices.Concat(
			slices.DeleteFunc(slices.Clone(list), func(m *siteMachine) bool { return m.loads }),
			slices.DeleteFunc(slices.Clone(list), func(m *siteMachine) bool { return !m.loads }))
	}
	var runs []*siteRun
	for _, m := range list {
		runs = append(runs, m.run)
		f.terminate(m, func() {})
		if !plan.together {
			f.finishEvents()
		}
	}
	f.finishEvents()
	f.checks.afterFullStop(plan, runs)
}

func (f *memoryOutages) finishEvents() {
	for len(f.events) > 0 {
		f.pass(100 * time.Millisecond)
	}
}

// saveElsewhere takes a backup that no node will load.
func (f *memoryOutages) saveElsewhere() {
	elsewhere := &backupJob{folder: new(siteBackups), operator: f.loader().probe.Operator}
	f.operator.command("backup save to another place", func(ctx context.Context) error {
		_, err := elsewhere.take(ctx)
		return err
	})
}

// loseLoader cuts the power of the node that loads the backups for good, and that of all others soon after its removal.
func (f *memoryOutages) loseLoader() {
	loader := f.loader()
	f.cut(loader, neverBack)
	f.onRemoval(loader, f.between(0, 3), f.blackOut)
}

// removeLoader replaces the node that loads the backups by another, which the removal needs.
func (f *memoryOutages) removeLoader() {
	extra := f.addMachine()
	extra.loads = true
	f.operator.startWithToken(extra)
	await(f.t, extra.name+" is ready", extra.ready)
	loader := f.loader()
	f.operator.drain(loader, extra)
	for end := time.Now().Add(time.Minute); !f.operator.remove(loader, extra, false); f.pass(2 * time.Second) {
		if time.Now().After(end) {
			f.t.Fatalf("%s cannot be removed", loader)
		}
	}
}

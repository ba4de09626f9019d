package node_test

import (
	"math/rand/v2"
	"slices"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk/disktest"
)

// outages schedules the faults of a site.
type outages struct {
	*site
	operator *obedientOperator
	rand     *rand.Rand
}

// fate is what becomes of a machine after a power cut.
type fate int

const (
	backSoon        fate = iota // before the operator takes it for gone
	backLate                    // at any moment of the repair
	backWhenRemoved             // a little after the operator has removed it
	neverBack                   // although its disk is sound
	diskLost                    // it comes back with an empty disk
)

// planOutages returns the outages of a seed. Each begins when the cluster is well. The first is one of a fixed list,
// so that a few seeds lead to all important advice. The second is random.
func planOutages(o *obedientOperator) []func() {
	f := &outages{site: o.site, operator: o, rand: o.random(1)}
	first := []func(){
		func() { f.cutTwoWhileOneLags(backSoon, backSoon); f.cleanUpAfter(f.between(9, 10)) },
		func() { f.cutTwoWhileOneLags(backWhenRemoved, backWhenRemoved) },
		func() { f.cutTwoWhileOneLags(diskLost, diskLost) },
		func() { f.interruptDrain(neverBack) },
		func() { f.cutSome(backWhenRemoved, backWhenRemoved, neverBack) },
		func() { f.cutTwoWhileOneLags(f.anyFate(), f.anyFate()); f.cleanUpAfter(f.between(9, 20)) },
	}
	return []func(){first[(f.seed-1)%uint64(len(first))], f.mix}
}

// between returns a random time between two numbers of seconds.
func (f *outages) between(least, most float64) time.Duration {
	return time.Duration((least + (most-least)*f.rand.Float64()) * float64(time.Second))
}

func (f *outages) anyFate() fate {
	fates := []fate{backSoon, backSoon, backSoon, backLate, backWhenRemoved, neverBack, diskLost}
	return fates[f.rand.IntN(len(fates))]
}

// shuffled returns the machines that meet a condition, in random order.
func (f *outages) shuffled(met func(*siteMachine) bool) []*siteMachine {
	list := f.where(met)
	f.rand.Shuffle(len(list), func(i, k int) { list[i], list[k] = list[k], list[i] })
	return list
}

// mix schedules a few faults that overlap with each other and with the repairs.
func (f *outages) mix() {
	faults := []func(){
		f.stallOne,
		func() { f.interruptDrain(f.anyFate()) },
		func() { f.cutSome(f.anyFate()) },
		func() { f.cutSome(f.anyFate(), f.anyFate()) },
		func() { f.cleanUpAfter(0) },
		func() { f.cutTwoWhileOneLags(f.anyFate(), f.anyFate()) },
		f.blackOut,
	}
	for range 3 {
		f.after(f.between(0, 25), faults[f.rand.IntN(len(faults))])
	}
}

func (f *outages) stallOne() {
	if list := f.shuffled((*siteMachine).runs); len(list) > 0 {
		f.stall(list[0])
		f.after(f.between(1, 12), list[0].endStall)
	}
}

// cutSome cuts the power of one random machine for each fate.
func (f *outages) cutSome(fates ...fate) {
	list := f.shuffled((*siteMachine).runs)
	for i := range min(len(fates), len(list)) {
		f.cut(list[i], fates[i])
	}
}

func (f *outages) blackOut() {
	for _, m := range f.where((*siteMachine).powered) {
		f.cut(m, backSoon)
	}
}

// cutTwoWhileOneLags stalls one voter of a shard, and then cuts the power of the other two, which alone have the latest people.
func (f *outages) cutTwoWhileOneLags(first, second fate) {
	ready := f.where((*siteMachine).ready)
	if len(ready) == 0 {
		return
	}
	replicas := ready[0].run.node.DirectoryView().Shards[f.rand.IntN(siteShards)].Replicas
	voters := f.shuffled(func(m *siteMachine) bool {
		return slices.ContainsFunc(replicas, func(r directory.ReplicaInfo) bool { return r.Node == m.name && r.State == directory.Voter })
	})
	if len(voters) < 3 {
		return
	}
	f.stall(voters[0])
	f.after(5*time.Second, f.operator.app.rush)
	f.after(6*time.Second, func() {
		f.cut(voters[1], first)
		f.cut(voters[2], second)
		voters[0].endStall()
	})
}

// interruptDrain begins a drain, and soon cuts the power of that machine or of another.
func (f *outages) interruptDrain(then fate) {
	list := f.shuffled((*siteMachine).ready)
	if len(list) < 2 {
		return
	}
	f.operator.drain(list[0], list[1])
	f.after(f.between(0, 2), func() { f.cut(list[f.rand.IntN(2)], then) })
}

// cleanUpAfter schedules a job that removes every silent node as dead.
func (f *outages) cleanUpAfter(d time.Duration) {
	f.after(d, func() {
		if list := f.shuffled((*siteMachine).ready); len(list) > 0 {
			f.operator.removeSilent(list[0])
		}
	})
}

// cut cuts the power of a machine, and schedules its return.
func (f *outages) cut(m *siteMachine, then fate) {
	if !m.powered() {
		return
	}
	f.note("%s loses its power", m)
	f.cutPower(m)
	away := f.between(0.55, 0.9) * (f.operator.patience / time.Second)
	switch then {
	case backSoon, backWhenRemoved:
	case backLate:
		away = f.operator.patience + f.between(0, 40)
	case neverBack:
		if !f.isLastMember(m) {
			m.neverBack = true
			return
		}
	case diskLost:
		f.destroyDisk(m)
	}
	startsItself := f.rand.IntN(4) > 0
	comeBack := func() {
		f.note("%s has power again", m)
		m.offSince = time.Time{}
		if startsItself {
			f.start(m)
		}
	}
	if then == backWhenRemoved {
		f.onRemoval(m, f.between(8, 12), comeBack)
	} else {
		f.after(away, comeBack)
	}
}

// onRemoval schedules an event for some time after the removal of a machine. It waits for that for at most 90 seconds.
func (f *outages) onRemoval(m *siteMachine, delay time.Duration, do func()) {
	if f.operator.removed[m.name] || time.Since(m.offSince) > 90*time.Second {
		f.after(delay, do)
		return
	}
	f.after(time.Second, func() { f.onRemoval(m, delay, do) })
}

// destroyDisk replaces a disk by an empty one.
func (f *outages) destroyDisk(m *siteMachine) {
	if f.isLastMember(m) {
		return
	}
	f.note("the disk of %s is destroyed", m)
	f.operator.checks.beforeDestruction(m)
	m.disk, m.token = disktest.New(), nil
}

// isLastMember reports whether no other member can ever start with its folder. Such a machine is spared, because
// no cluster would be left to repair.
func (f *outages) isLastMember(m *siteMachine) bool {
	return !slices.ContainsFunc(f.operator.members(), func(other *siteMachine) bool {
		return other != m && other.hasJoined() && !other.neverBack
	})
}

package node_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"time"

	"cloakroom/client"
	"cloakroom/cluster/directory"
	"cloakroom/internal/test/simnet"
)

// removals removes running nodes, as an operator might who wants calls to be in no log. No other machine fails meanwhile.
type removals struct {
	*outages
	record *recordChecks
}

// planRemovals returns the removals of a seed. Each begins when the cluster is well. The default seeds try every way.
func planRemovals(o *obedientOperator, record *recordChecks) (list []func()) {
	r := &removals{&outages{site: o.site, operator: o, rand: o.random(4)}, record}
	ways := []func(leaving, at *siteMachine){
		r.removeWithTimeout,
		r.removeWhileOthersDrain,
		r.cancelDrainDuringRemoval,
		r.removeAfterCancelledDrain,
		r.cutOffDuringRemoval,
		r.removeBesideEndedLog,
		r.removeAtItself,
		r.refillDuringRemoval,
		r.removeAfterPowerCut,
		r.removeUndrainedForGood,
	}
	for _, number := range []uint64{r.seed - 1, r.seed - 1 + obedientSeeds} {
		list = append(list, func() { r.run(ways[number%uint64(len(ways))]) })
	}
	return list
}

// run drains a node and removes it, while callers use it. It then wipes the disks of removed nodes, which would bring their
// logs back if they joined again.
func (r *removals) run(remove func(leaving, at *siteMachine)) {
	list := r.shuffled((*siteMachine).ready)
	leaving, at := list[0], list[1]
	r.empty(leaving, at)
	defer r.record.callOften(leaving)()
	remove(leaving, at)
	r.passUntil(15*time.Second, leaving.exited)
	for _, m := range list {
		m.disk.SetFree(ampleSpace)
		if info, _ := at.run.node.DirectoryView().Node(m.name); info.State == directory.Removed {
			r.operator.wipe(m, at)
		} else {
			r.operator.cancelDrain(m, at)
		}
	}
}

// The free bytes on a disk that gets replicas, and on one that gets none.
const (
	ampleSpace  = 1 << 40
	scarceSpace = 100 << 20
)

// empty drains a node, and waits until it holds nothing. It does not list the nodes, which would copy the audit log.
func (r *removals) empty(m, at *siteMachine) {
	r.operator.drain(m, at)
	if !r.passUntil(time.Minute, func() bool { return at.run.node.DirectoryView().Holds(m.name) == 0 }) {
		r.t.Fatalf("the drain of %s does not end", m)
	}
}

// passUntil lets time pass until a condition is met, and reports whether that was within the limit.
func (r *removals) passUntil(limit time.Duration, met func() bool) bool {
	for end := time.Now().Add(limit); !met() && time.Now().Before(end); {
		r.pass(100 * time.Millisecond)
	}
	return met()
}

// removeWithTimeout ends the empty body of a removal so late that the call times out while the node lingers. The
// node is then left to remove itself.
func (r *removals) removeWithTimeout(leaving, at *siteMachine) {
	body, sender := io.Pipe()
	time.AfterFunc(30*time.Second-siteRemovalDelay/4, func() { sender.Close() })
	err := r.call(time.Minute, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, "DELETE", at.probe.Addr+"/v1/sys/nodes/"+leaving.name, body)
		if err != nil {
			return err
		}
		request.TransferEncoding = []string{"chunked"}
		request.Header.Set("Authorization", "Bearer "+allToken)
		answer, err := r.office.RoundTrip(request)
		if err != nil {
			return err
		}
		r.note("$ nodes remove %s at %s, slowly: %s", leaving, at, answer.Status)
		return answer.Body.Close()
	})
	r.must(err)
}

// removeAtItself asks the leaving node right after a second drain, while its view still shows its replicas.
func (r *removals) removeAtItself(leaving, at *siteMachine) {
	r.operator.cancelDrain(leaving, at)
	r.pass(10 * time.Second)
	for _, m := range r.others(leaving) {
		defer r.delay(m, leaving, 200*time.Millisecond)()
	}
	r.empty(leaving, at)
	err := r.call(time.Minute, func(ctx context.Context) error { return leaving.probe.Operator.RemoveNode(ctx, leaving.name, false) })
	r.note("$ nodes remove %s at itself: %v", leaving, err)
	if err != nil {
		r.t.Errorf("%s has not finished its own removal: %v", leaving, err)
	}
}

func (r *removals) removeWhileOthersDrain(leaving, at *siteMachine) {
	for _, m := range r.others(leaving) {
		r.operator.drain(m, at)
	}
	if !r.operator.remove(leaving, at, false) {
		r.t.Errorf("%s cannot be removed while the others drain", leaving)
	}
}

// cancelDrainDuringRemoval cancels the drain of a node that is about to remove itself, and has no room for a replica.
func (r *removals) cancelDrainDuringRemoval(leaving, at *siteMachine) {
	leaving.disk.SetFree(scarceSpace)
	r.removeWithTimeout(leaving, at)
	r.operator.cancelDrain(leaving, at)
}

// refillDuringRemoval lets such a node get replicas, so that its removal is refused.
func (r *removals) refillDuringRemoval(leaving, at *siteMachine) {
	r.removeWithTimeout(leaving, at)
	r.operator.cancelDrain(leaving, at)
}

// removeAfterCancelledDrain removes a node that is empty, but not drained. A slow network leaves time for calls after the
// last copy of the log. It also leaves time for the node to get a vote in the directory, so that its removal is refused.
func (r *removals) removeAfterCancelledDrain(leaving, at *siteMachine) {
	leaving.disk.SetFree(scarceSpace)
	r.pass(15 * time.Second)
	r.operator.cancelDrain(leaving, at)
	for _, m := range r.others(at) {
		defer r.delay(at, m, 120*time.Millisecond)()
	}
	r.operator.remove(leaving, at, false)
}

// removeUndrainedForGood drains a second node first. The directory then needs no further voter.
func (r *removals) removeUndrainedForGood(leaving, at *siteMachine) {
	r.empty(r.others(leaving, at)[0], at)
	r.removeAfterCancelledDrain(leaving, at)
}

// delay slows the link from one machine to another down, until undo.
func (r *removals) delay(from, to *siteMachine, by time.Duration) (undo func()) {
	r.net.SetDelay(from.ip, to.ip, simnet.Delay{Base: by})
	return func() {
		r.net.SetDelay(from.ip, to.ip, simnet.Delay{Base: 100 * time.Microsecond, Jitter: 200 * time.Microsecond})
	}
}

// cutOffDuringRemoval keeps a node from the others while it ends its log. It reaches them again before it removes itself.
func (r *removals) cutOffDuringRemoval(leaving, at *siteMachine) {
	r.removeWithTimeout(leaving, at)
	others := r.others(leaving)
	for _, m := range others {
		r.net.SetCut(leaving.ip, m.ip, simnet.Hold)
	}
	r.note("%s is cut off", leaving)
	r.pass(r.between(20, 22))
	for _, m := range others {
		r.net.SetCut(leaving.ip, m.ip, simnet.Open)
	}
	r.passUntil(time.Minute, leaving.exited)
}

// removeBesideEndedLog removes a node while the only node that does not drain has ended its log, and is about to leave.
func (r *removals) removeBesideEndedLog(leaving, at *siteMachine) {
	others := r.others(leaving, at)
	first := others[0]
	first.disk.SetFree(scarceSpace)
	r.empty(first, at)
	for _, m := range append(others[1:], at) {
		r.operator.drain(m, at)
	}
	defer r.record.callOften(first)()
	r.removeWithTimeout(first, at)
	r.pass(siteRemovalDelay)
	r.operator.cancelDrain(first, at)
	r.operator.remove(leaving, at, false)
	r.passUntil(15*time.Second, first.exited)
}

// removeAfterPowerCut removes a node that has answered calls since its log was copied, but has reported no head for them.
func (r *removals) removeAfterPowerCut(leaving, at *siteMachine) {
	lastHead := func() (seq uint64) {
		for _, head := range must[[]client.AuditHead](r.t)(at.probe.Operator.AuditHeads(r.t.Context())) {
			if head.Node == leaving.name && head.At.After(leaving.run.began) {
				seq = head.Seq
			}
		}
		return seq
	}
	before := lastHead()
	r.passUntil(time.Minute, func() bool { return lastHead() != before })
	must[[]client.Node](r.t)(at.probe.Operator.Nodes(r.t.Context())) // copies the log
	r.pass(2 * time.Second)
	r.cutPower(leaving)
	r.passUntil(time.Minute, func() bool { return r.operator.remove(leaving, at, false) })
	r.record.checkAfterFaults()
	leaving.offSince = time.Time{}
}

// others returns the ready machines, apart from some.
func (r *removals) others(but ...*siteMachine) []*siteMachine {
	return r.where(func(m *siteMachine) bool { return m.ready() && !slices.Contains(but, m) })
}

package entry

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// verdicts counts answers by verdict.
type verdicts [wire.Unreadable + 1]atomic.Uint64

func (v *verdicts) count(verdict wire.Verdict) { v[verdict].Add(1) }

// Refusal is another node's refusal, final or temporary, of a request to join, renew or get the keys.
type Refusal struct {
	Verdict wire.Verdict
	By      string // the node that refused, or its address
	Text    string // what to do about it
}

// Error says who refused and why.
func (r *Refusal) Error() string { return fmt.Sprintf("%s says: %s", r.By, r.Text) }

// Unwrap returns [cloakroom.ErrJoinToken] if another join token would help, [cloakroom.ErrDenied] for
// any other final refusal, and [cloakroom.ErrUnavailable] if the request may be repeated.
func (r *Refusal) Unwrap() error {
	switch r.Verdict {
	case wire.BadToken, wire.UsedToken, wire.OldToken:
		return cloakroom.ErrJoinToken
	}
	if r.Verdict.Final() {
		return cloakroom.ErrDenied
	}
	return cloakroom.ErrUnavailable
}

// byName returns the counts of all verdicts.
func (v *verdicts) byName() map[string]uint64 {
	counts := make(map[string]uint64)
	for _, verdict := range wire.Verdicts() {
		counts[verdict.String()] = v[verdict].Load()
	}
	return counts
}

// removedText is the answer to a node that comes back after its removal.
const removedText = "the node was removed from the cluster: give it a new join token to join anew, nothing has to be wiped by hand"

// leftOutText is the answer to a node whose folder is from before a recovery. That node compares the
// text, so it must not change.
const leftOutText = "the cluster was recovered without this node, and takes it back only with an empty folder. Keep the old one: it may hold what the recovery lacks"

// nonMemberText returns the answer to a node that is not a member. info is zero if the node is not
// registered.
func nonMemberText(view *directory.View, info *directory.NodeInfo) string {
	switch {
	case leftOut(view, info):
		return leftOutText
	case info.State == directory.Removed:
		return removedText
	}
	return "no node of that name is registered"
}

// leftOut reports whether a non-member was removed before or during the last recovery. Its directory log
// then belongs to another lineage, so the node cannot start with it.
func leftOut(view *directory.View, info *directory.NodeInfo) bool {
	return view.Lineage.Serial > 0 && info.Removed <= view.Lineage.Epoch
}

// askInterval is how often a sealed node asks the others for the keys. After warnAfterRounds rounds
// without success it logs a warning. A node that restarts beside running nodes gets its keys sooner.
const (
	askInterval     = time.Second
	warnAfterRounds = 3
)

// refusalLog remembers the last refusal given to each node. With it, a node that asks every second is
// logged only once, and can be shown as waiting.
type refusalLog struct {
	mu   sync.Mutex
	last map[string]lastRefusal // by node
}

type lastRefusal struct {
	life    string
	verdict wire.Verdict
	at      time.Duration // by Config.Uptime
}

// maxTrackedNodes bounds the refusals and claims that are remembered. Only nodes with a certificate
// get into either map.
const maxTrackedNodes = 1 << 10

// record stores a refusal, and reports whether its incarnation or verdict differs from the node's last one.
func (t *refusalLog) record(node, life string, verdict wire.Verdict, at time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.last[node]
	if t.last == nil || len(t.last) >= maxTrackedNodes {
		t.last = make(map[string]lastRefusal)
	}
	t.last[node] = lastRefusal{life: life, verdict: verdict, at: at}
	return last.life != life || last.verdict != verdict
}

// waitingTTL is how long a refused node counts as waiting. Such a node asks again every second.
const waitingTTL = 10 * askInterval

// waits reports whether a node was recently told that a custodian must admit it, in an incarnation other
// than the registered one.
func (t *refusalLog) waits(node, registered string, now time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, there := t.last[node]
	return there && last.verdict == wire.Unadmitted && last.life != registered && now-last.at < waitingTTL
}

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

// verdicts counts what was answered.
type verdicts [wire.Unreadable + 1]atomic.Uint64

func (v *verdicts) count(verdict wire.Verdict) { v[verdict].Add(1) }

// Refusal is why others do not let this node in, or not yet.
type Refusal struct {
	Verdict wire.Verdict
	By      string // the node that refused, or its address
	Text    string // what to do about it
}

// Error says who refused and why.
func (r *Refusal) Error() string { return fmt.Sprintf("%s says: %s", r.By, r.Text) }

// Unwrap is [cloakroom.ErrUnavailable] where the same may be asked again,
// [cloakroom.ErrJoinToken] where another token helps, and else
// [cloakroom.ErrDenied].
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

// removedText is what a node is told that comes back after its removal.
const removedText = "the node was removed from the cluster: give it a new join token to join anew, nothing has to be wiped by hand"

// leftOutText is what a node is told whose folder is from before a recovery. The node compares
// the text, so it must not change.
const leftOutText = "the cluster was recovered without this node, and takes it back only with an empty folder. Keep the old one: it may hold what the recovery lacks"

// strangerText returns what a node that is no member is told. One that is not registered has a
// zero info.
func strangerText(view *directory.View, info *directory.NodeInfo) string {
	switch {
	case leftOut(view, info):
		return leftOutText
	case info.State == directory.Removed:
		return removedText
	}
	return "no node of that name is registered"
}

// leftOut reports whether a node that is no member left before the last recovery, or in it. Its
// log of the directory is then of another lineage, with which it cannot start.
func leftOut(view *directory.View, info *directory.NodeInfo) bool {
	return view.Lineage.Serial > 0 && info.Removed <= view.Lineage.Epoch
}

// askEvery is how often a sealed node asks the others for the keys, and tellAfter
// after how many times in vain its log says what it waits for. A node that restarts
// beside others has its keys before.
const (
	askEvery  = time.Second
	tellAfter = 3
)

// turned remembers which node was last turned away in which life for what, so
// that one that asks every second is written down once, and can be shown to
// wait.
type turned struct {
	mu   sync.Mutex
	last map[string]refused // by node
}

type refused struct {
	life    string
	verdict wire.Verdict
	at      time.Duration // last, of Config.Uptime
}

// maxTurned bounds the nodes that are remembered; all have certificates.
const maxTurned = 1 << 10

// news reports whether that is another refusal than the last of this node.
func (t *turned) news(node, life string, verdict wire.Verdict, at time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.last[node]
	if t.last == nil || len(t.last) >= maxTurned {
		t.last = make(map[string]refused)
	}
	t.last[node] = refused{life: life, verdict: verdict, at: at}
	return last.life != life || last.verdict != verdict
}

// stillAsks is for how long a node that was turned away counts as waiting: it
// asks again every second.
const stillAsks = 10 * askEvery

// waits reports whether a node was told lately, in another life than the one
// registered, that a custodian has to admit it.
func (t *turned) waits(node, registered string, now time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, there := t.last[node]
	return there && last.verdict == wire.Unadmitted && last.life != registered && now-last.at < stillAsks
}

package handover

import (
	"sync"
	"time"

	"cloakroom/cluster/wire"
)

// refusalLog remembers the last refusal given to each node. With it, a node that asks every second is
// logged only once, and can be shown as waiting.
type refusalLog struct {
	mu   sync.Mutex
	last map[string]lastRefusal // keyed by node
}

type lastRefusal struct {
	incarnation string
	verdict     wire.Verdict
	at          time.Duration // uptime of the refusal
}

// maxTrackedNodes bounds the refusals that are remembered. Only a node with a certificate can get one.
const maxTrackedNodes = 1 << 10

// record stores a refusal, and reports whether its incarnation or verdict differs from the node's last one.
func (t *refusalLog) record(node, incarnation string, verdict wire.Verdict, at time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.last[node]
	if t.last == nil || len(t.last) >= maxTrackedNodes {
		t.last = make(map[string]lastRefusal)
	}
	t.last[node] = lastRefusal{incarnation: incarnation, verdict: verdict, at: at}
	return last.incarnation != incarnation || last.verdict != verdict
}

// waitingTTL is how long a refused node counts as waiting. Such a node asks again every second.
const waitingTTL = 10 * askInterval

// waits reports whether a node was recently told that a custodian must admit it, in an incarnation other
// than the registered one.
func (t *refusalLog) waits(node, registered string, now time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last, there := t.last[node]
	return there && last.verdict == wire.Unadmitted && last.incarnation != registered && now-last.at < waitingTTL
}

package audit

import "cloakroom"

// ErrEnded is the error for a request at a node whose log has ended.
var ErrEnded error = cloakroom.Because(cloakroom.ErrUnavailable,
	"this node is leaving the cluster, and has ended its audit log: ask another node")

// End writes the entry [ActionEnd], and denies all later requests with [ErrEnded], whatever [Config.OnFailure] says. So
// a copy that is taken afterwards has every request that has proceeded. A second call does nothing.
func (l *Log) End() {
	l.mu.Lock()
	again := l.state.ended
	if !again {
		l.flushSuppressed(l.cfg.Now(), true)
	}
	l.state.ended = true
	l.mu.Unlock()
	if !again {
		l.Note(&Entry{Action: ActionEnd, Outcome: "ok"})
	}
}

// Resume undoes [Log.End], for a node that stays in its cluster after all.
func (l *Log) Resume() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state.ended = false
}

// Ended reports whether the log is between End and Resume.
func (l *Log) Ended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.ended
}

// refuses reports whether e would follow the end of the log. l.mu is held.
func (l *Log) refuses(e *Entry) bool { return l.state.ended && e.Action != ActionEnd }

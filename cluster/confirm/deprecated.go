package confirm

import "time"

// Deprecated: Use [Rounds.RecordClock].
func (r *Rounds) Told(node string, sent time.Time, answer *Answer) { r.RecordClock(node, sent, answer) }

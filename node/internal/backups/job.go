package backups

import (
	"sync"
	"time"
)

// jobSilence is how long a job may be silent before it counts as stopped. Between its backups, it asks every two seconds.
const jobSilence = 5 * time.Second

// jobTracker remembers the calls of a `backup save --every` at this node. It is safe for concurrent use.
type jobTracker struct {
	mu       sync.Mutex
	lastCall time.Time // zero until a job has compared a backup
	began    uint64    // the epoch at which that backup began
	backups  int       // that are being written now
}

func (j *jobTracker) noteComparison(began uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lastCall = time.Now()
	j.began = max(j.began, began)
}

func (j *jobTracker) beginBackup() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.backups++
}

func (j *jobTracker) endBackup() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.backups--
	if !j.lastCall.IsZero() {
		j.lastCall = time.Now()
	}
}

// Job reports whether a backup job calls this node, and the epoch at which the last backup that it has finished began.
// A job asks about a backup only after it has also saved the audit logs and reported its folder.
func (s *Saver) Job() (runs bool, began uint64) {
	j := &s.job
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.lastCall.IsZero() {
		return false, 0
	}
	return j.backups > 0 || time.Since(j.lastCall) < jobSilence, j.began
}

package access

import (
	"cmp"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"cloakroom"
)

// A node admits a burst of requests for each browser grant, and then one in each interval. writeInterval is
// longer than a grant lives, so a grant to write gets only its burst. The limit is that low because each
// write can reveal whether another person has the same value in a unique field.
const (
	readBurst, readInterval   = 30, 500 * time.Millisecond
	writeBurst, writeInterval = 10, time.Hour

	maxLimited = 100_000 // grants in each of the limiter's two maps
)

var errGrantWrites = cloakroom.Because(cloakroom.ErrRate, "the browser grant has used up its attempts: the page needs a new one")

// BrowserGrantLimiter limits the requests of each browser grant. It keeps grants in a newer and an older map, and
// forgets a valid grant only after maxLimited others were used.
type BrowserGrantLimiter struct {
	mu         sync.Mutex
	newer, old map[[16]byte]*rate.Limiter
	begun      time.Duration // uptime at which newer was started
}

func (l *BrowserGrantLimiter) Admit(grant [16]byte, cmd bool, now time.Duration) error {
	burst, interval, refusal := readBurst, readInterval, cloakroom.ErrRate
	if cmd {
		burst, interval, refusal = writeBurst, writeInterval, errGrantWrites
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.newer == nil || len(l.newer) >= maxLimited || now-l.begun > MaxGrantTTL {
		l.old = l.newer
		l.newer = map[[16]byte]*rate.Limiter{}
		l.begun = now
	}
	limiter := cmp.Or(l.newer[grant], l.old[grant])
	if limiter == nil {
		limiter = rate.NewLimiter(rate.Every(interval), burst)
	}
	l.newer[grant] = limiter
	if !limiter.AllowN(time.Time{}.Add(now), 1) {
		return refusal
	}
	return nil
}

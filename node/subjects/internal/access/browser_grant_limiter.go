package access

import (
	"sync"
	"time"

	"cloakroom"
	"cloakroom/node/api"
)

// One node takes this many requests of a grant at once, and then one in each interval. A grant
// to write ends before its interval does, because each attempt can test whether a value is taken.
const (
	readBurst, readInterval   = 30, 500 * time.Millisecond
	writeBurst, writeInterval = 10, time.Hour

	maxLimited = 100_000 // grants in one generation
)

var errGrantWrites = cloakroom.Because(cloakroom.ErrRate, "the browser grant has used up its attempts: the page needs a new one")

// BrowserGrantLimiter limits the requests of each browser grant, by the generic cell rate algorithm. It
// keeps two generations of grants, so only that many other grants make it forget a living one.
type BrowserGrantLimiter struct {
	mu         sync.Mutex
	newer, old map[[16]byte]time.Duration // the uptime at which a grant has its whole burst again
	begun      time.Duration              // uptime at which newer was started
}

func (l *BrowserGrantLimiter) Admit(grant [16]byte, cmd bool, now time.Duration) error {
	burst, interval, refusal := time.Duration(readBurst), readInterval, cloakroom.ErrRate
	if cmd {
		burst, interval, refusal = writeBurst, writeInterval, errGrantWrites
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.newer == nil || len(l.newer) >= maxLimited || now-l.begun > api.MaxGrantTTL {
		l.newer, l.old, l.begun = map[[16]byte]time.Duration{}, l.newer, now
	}
	full := max(l.newer[grant], l.old[grant], now)
	l.newer[grant] = full
	if full+interval > now+burst*interval {
		return refusal
	}
	l.newer[grant] = full + interval
	return nil
}

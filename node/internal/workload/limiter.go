package workload

import (
	"crypto/sha256"
	"hash/maphash"
	"sync"
	"time"
)

const (
	maxFailuresPerSecond = 40 // BenchmarkBadSignature: 0.2 to 0.5 ms each
	senderGroups         = 256
	maxChecksForGuesses  = maxFailuresPerSecond + senderGroups
)

// attempt identifies a token under one view.
type attempt struct {
	sum   [sha256.Size]byte
	epoch uint64
}

// failureLimiter bounds the failed checks in each second. Beyond the limit, it allows only senders without a
// failure in that second. Senders share groups, so the number of addresses does not raise the bound.
type failureLimiter struct {
	mu       sync.Mutex
	ends     time.Duration // the uptime at which this second is over
	seed     maphash.Seed  // changes each second, so that two senders do not stay in one group
	verdicts map[attempt]*verdict
	checks   int // a token can need one for each key
	failed   [senderGroups]bool
}

// lookUp returns the verdict of an attempt that has failed in this second, or else whether it may be checked.
func (l *failureLimiter) lookUp(a attempt, sender string, now time.Duration) (earlier *verdict, mayCheck bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now >= l.ends {
		return nil, true
	}
	if earlier := l.verdicts[a]; earlier != nil {
		return earlier, false
	}
	return nil, l.checks < maxFailuresPerSecond || !l.failed[l.groupOf(sender)]
}

// mayGuess reports whether a token may still be tried with several keys of a platform in this second.
func (l *failureLimiter) mayGuess(now time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return now >= l.ends || l.checks < maxChecksForGuesses
}

func (l *failureLimiter) add(a attempt, failure *verdict, sender string, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now >= l.ends {
		l.ends = now + time.Second
		l.seed = maphash.MakeSeed()
		l.verdicts = map[attempt]*verdict{}
		l.checks = 0
		clear(l.failed[:])
	}
	l.verdicts[a] = failure
	l.checks += max(failure.checks, 1)
	l.failed[l.groupOf(sender)] = true
}

func (l *failureLimiter) groupOf(sender string) uint64 {
	return maphash.String(l.seed, sender) % senderGroups // not secret: an address
}

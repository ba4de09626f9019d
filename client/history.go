package client

import (
	"sync"
	"time"
)

const (
	forgetAfter = 30 * time.Second
	outageAfter = 4 * time.Second // longer than an election
	trialEvery  = 40              // with five slow nodes, the trials add a tenth to the requests
)

// history remembers how the recent reads went, to ration the attempts of the next. DESIGN.md has the reasons.
type history struct {
	mu           sync.Mutex
	reads        int
	average      time.Duration // of the recent small reads
	lastEnd      time.Time
	failingSince time.Time // the start of the first read that has failed since one succeeded, or zero
}

// begin counts a read, and returns how long it must at least wait for one node before it asks another.
func (h *history) begin() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.lastEnd) > forgetAfter {
		h.average = 0
		h.failingSince = time.Time{}
	}
	h.reads++
	if h.reads%trialEvery == 0 {
		return 0
	}
	return 2 * h.average
}

// measure adds the duration of a small read to the average.
func (h *history) measure(took time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.average += (took - h.average) / 8
}

// end notes whether the cluster has served a read.
func (h *history) end(begun time.Time, served bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastEnd = time.Now()
	if served {
		h.failingSince = time.Time{}
	} else if h.failingSince.IsZero() {
		h.failingSince = begun
	}
}

// inOutage reports whether all reads have failed for outageAfter.
func (h *history) inOutage() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.failingSince.IsZero() && h.lastEnd.Sub(h.failingSince) >= outageAfter
}

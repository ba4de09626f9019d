package client

import (
	"context"
	"slices"
	"sync"
)

const (
	maxBackgroundReads = 8 // enough for all trials and probes of six seconds
	keptTrials         = 3 // so many trials stay when probes need room
)

// backgroundReads bounds the trials and probes that are under way. DESIGN.md has its rule, which
// background.js and _background.py follow too.
type backgroundReads struct {
	mu     sync.Mutex
	trials []*backgroundRead // oldest first
	probes []*backgroundRead
}

type backgroundRead struct{ cancel context.CancelFunc }

// add notes a read that begins, and cancels another if there are too many.
// The caller calls done when the read has ended.
func (b *backgroundReads) add(cancel context.CancelFunc, isProbe bool) (done func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	read := &backgroundRead{cancel}
	list := &b.trials
	if isProbe {
		list = &b.probes
	}
	*list = append(*list, read)
	if len(b.trials)+len(b.probes) > maxBackgroundReads {
		b.cancelOne()
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		*list = slices.DeleteFunc(*list, func(other *backgroundRead) bool { return other == read })
	}
}

// cancelOne makes room. The oldest trial keeps its whole time, so that it finds the slowest node.
func (b *backgroundReads) cancelOne() {
	if len(b.trials) > keptTrials {
		b.trials[1].cancel()
		b.trials = slices.Delete(b.trials, 1, 2)
		return
	}
	b.probes[0].cancel()
	b.probes = slices.Delete(b.probes, 0, 1)
}

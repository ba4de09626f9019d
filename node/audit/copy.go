package audit

import (
	"bytes"
	"io"
	"sync/atomic"
	"time"
)

const (
	maxCopyBytes  = 4 << 20 // that may wait for [Config.Copy]
	maxCopyWrites = 1 << 14
	copyTimeout   = 500 * time.Millisecond // how long Close waits for them
)

// copier passes lines on to [Config.Copy], and drops them rather than wait.
type copier struct {
	queue   chan []byte // nil without a Config.Copy
	done    chan struct{}
	waiting atomic.Int64 // bytes
	dropped atomic.Uint64
}

// add queues whole lines. Only the log's writer calls it.
func (c *copier) add(lines []byte) {
	if c.queue == nil {
		return
	}
	full := len(c.queue) == cap(c.queue) || c.waiting.Load() >= maxCopyBytes
	if full {
		c.dropped.Add(uint64(bytes.Count(lines, []byte{'\n'})))
		return
	}
	c.waiting.Add(int64(len(lines)))
	c.queue <- bytes.Clone(lines)
}

// run writes each line by itself, because a pipe keeps only short writes apart from those of the ordinary log.
func (c *copier) run(w io.Writer) {
	defer close(c.done)
	for lines := range c.queue {
		for line := range bytes.Lines(lines) {
			if _, err := w.Write(line); err != nil {
				c.dropped.Add(1)
			}
		}
		c.waiting.Add(-int64(len(lines)))
	}
}

// close ends run. It abandons a write that hangs.
func (c *copier) close() {
	if c.queue == nil {
		return
	}
	close(c.queue)
	select {
	case <-c.done:
	case <-time.After(copyTimeout):
	}
}

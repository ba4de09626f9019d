package gossip

import (
	"context"
	"net"
	"slices"
	"time"
)

// sendQueue holds the outgoing packets for one member. A goroutine sends them over one connection, and
// ends when the queue has been idle for idleTimeout.
type sendQueue struct {
	to    Member
	queue chan []byte
}

// push queues a packet for m. It returns false if the queue is full or the transport is closed.
func (t *transport) push(m Member, b []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	l := t.sendQueues[m]
	if l == nil {
		l = &sendQueue{to: m, queue: make(chan []byte, sendQueueLen)}
		t.sendQueues[m] = l
		t.running.Go(func() { t.run(l) }) // ends with t.ctx, or when the queue is idle
	}
	select {
	case l.queue <- slices.Clone(b):
		return true
	default:
		return false
	}
}

// run sends the queued packets, dialling as needed, until the queue is idle or the transport is closed.
func (t *transport) run(queue *sendQueue) {
	var conn net.Conn
	hangUp := func() {
		if conn != nil {
			conn.Close()
			conn = nil
		}
	}
	defer hangUp()
	for {
		b, ok := t.pull(queue)
		if !ok {
			return
		}
		if conn == nil {
			if conn = t.open(queue); conn == nil {
				continue
			}
		}
		ctx, cancel := context.WithTimeout(t.ctx, writeTimeout)
		if writeInTime(ctx, conn, appendPacket(nil, b)) != nil {
			t.dropped.Add(1)
			hangUp()
		}
		cancel()
	}
}

// pull waits for the next packet. It returns false if the transport is closed, or if the queue was idle
// for idleTimeout; it then removes the queue.
func (t *transport) pull(queue *sendQueue) ([]byte, bool) {
	idle := time.NewTimer(idleTimeout)
	defer idle.Stop()
	for {
		select {
		case b := <-queue.queue:
			return b, true
		case <-t.ctx.Done():
			return nil, false
		case <-idle.C:
			t.mu.Lock()
			unused := len(queue.queue) == 0 // push holds mu, too
			if unused {
				delete(t.sendQueues, queue.to)
			}
			t.mu.Unlock()
			if unused {
				return nil, false
			}
		}
	}
}

// open dials the queue's member. On failure it returns nil and drops all queued packets, because they
// would be stale on arrival.
func (t *transport) open(queue *sendQueue) net.Conn {
	ctx, cancel := context.WithTimeout(t.ctx, streamTimeout)
	defer cancel()
	if t.cfg.registered(queue.to) {
		if conn, err := t.connect(ctx, queue.to, packets); err == nil {
			return conn
		}
	}
	t.dropped.Add(1) // the packet that run has already pulled
	for {
		select {
		case <-queue.queue:
			t.dropped.Add(1)
		default:
			return nil
		}
	}
}

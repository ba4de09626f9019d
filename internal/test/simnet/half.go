package simnet

import (
	"math/rand/v2"
	"time"
)

// half is one direction of a connection: a queue of bytes in flight. Net.mu guards it.
type half struct {
	link   *link
	writer *Conn
	random *rand.Rand
	window int
	queue  []piece
	bytes  int       // size of the pieces in queue
	last   time.Time // when the newest piece is due
	dead   bool      // bytes were lost, so nothing arrives any more
	tail   []byte    // the last bytes written, to find a Config.Canary that spans two writes
	bell   bell      // rings when something changes for reader or writer

	fromDialer bool // the writer has opened the connection
}

// piece is the data of one write, or the end of the connection.
type piece struct {
	due  time.Time
	data []byte
	end  ending
}

type ending uint8

const (
	notEnded ending = iota
	finished
	wasReset
)

// swallow drops the bytes in flight. If there were any, it also drops all later bytes.
func (h *half) swallow() {
	if len(h.queue) > 0 {
		h.dead = true
	}
	if h.dead {
		// h.bytes is not reset: nobody acknowledges the lost bytes, so the window fills up.
		h.queue = nil
	}
}

// send queues a piece with its time of arrival.
func (h *half) send(p piece) {
	if h.link.cut == Swallow {
		h.dead = true
	}
	h.bytes += len(p.data)
	if h.dead {
		return
	}
	p.due = time.Now().Add(h.nextDelay())
	if p.due.Before(h.last) {
		p.due = h.last
	}
	if p.end == wasReset {
		h.queue, h.bytes = nil, 0 // a reset overtakes the bytes in flight
	}
	h.last = p.due
	h.queue = append(h.queue, p)
	h.bell.ring()
}

// front returns the first piece if it has arrived. Otherwise it returns nil and the time of the
// next arrival, which is zero if nothing is in flight or the link is held.
func (h *half) front() (*piece, time.Time) {
	if h.dead || len(h.queue) == 0 || h.link.held() {
		return nil, time.Time{}
	}
	p := &h.queue[0]
	if p.due.After(time.Now()) {
		return nil, p.due
	}
	return p, time.Time{}
}

// take moves the bytes that have arrived into dst. It leaves the end of the connection in the queue.
func (h *half) take(dst []byte) (n int, end ending, again time.Time) {
	for n < len(dst) {
		p, when := h.front()
		if p == nil || p.end != notEnded {
			if p != nil {
				end = p.end
			}
			again = when
			break
		}
		k := copy(dst[n:], p.data)
		n, h.bytes, p.data = n+k, h.bytes-k, p.data[k:]
		if len(p.data) == 0 {
			h.queue[0] = piece{}
			h.queue = h.queue[1:]
		}
	}
	if n > 0 {
		h.bell.ring() // the window has space again
	}
	return n, end, again
}

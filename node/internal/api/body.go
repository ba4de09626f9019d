package api

import (
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"cloakroom/internal/problem"
	"cloakroom/securemem"
)

// readBody reads the request body into guarded memory, within the deadlines. It returns
// [cloakroom.ErrTooLarge] for more than limit bytes, and leaves the rest to [exchange.discardBody].
func (x *exchange) readBody(limit int) ([]byte, error) {
	limit = min(limit, x.server.pool.MaxBuffer())
	length := x.r.ContentLength
	switch {
	case length == 0:
		return nil, problem.Malformed("a body is required")
	case length > int64(limit):
		return nil, bodyTooLarge(limit, x.server.pool.MaxBuffer())
	}
	size := int(length)
	if length < 0 {
		size = min(8<<10, limit)
	}
	if x.bodyTakesTurns() {
		if err := x.admitBody(limit); err != nil {
			return nil, err
		}
		x.takeCore(int(length))
		if x.turn == nil && !x.arrived {
			uploading := &x.principal().uploading
			held := int64(securemem.BufferSize(size))
			uploading.Add(held)
			defer uploading.Add(-held)
		}
	}
	get := x.server.pool.GetInto
	if x.turn != nil {
		get = x.server.pool.MoreInto // its reservation already leaves room to finish
	}
	if err := get(x.ctx, &x.own, size); err != nil {
		return nil, err
	}
	x.body = &x.own
	if length < 0 {
		return x.readChunked(limit)
	}
	b := x.body.Bytes()
	for n := 0; n < len(b); {
		m, err := x.readSome(b[n:], x.bodyDeadline(n))
		n += m
		if err != nil && n < len(b) {
			return nil, err
		}
	}
	x.conn.bodyRead(len(b))
	return b, x.closeBody()
}

// releaseBody wipes the body and the strings that were decoded from it.
func (x *exchange) releaseBody() {
	for _, buf := range [...]*securemem.Buffer{x.body, x.spare} {
		if buf != nil {
			buf.Release()
		}
	}
	x.body = nil
	x.spare = nil
	x.req.Body = nil
}

// bodyTooLarge returns an error that states the limit, and how to raise it if the node's memory sets it.
func bodyTooLarge(limit, maxBuffer int) error {
	if limit == maxBuffer && limit < MaxBatchBody {
		return overBuffer(maxBuffer, "bytes in the body")
	}
	return tooMany(limit, "bytes in the body")
}

// overBuffer returns the error for data that does not fit the node's largest buffer.
func overBuffer(maxBuffer int, what string) error {
	advice := ", which is this node's limit: put fewer subjects into one request"
	if maxBuffer < MaxBatchBody {
		advice += ", or let the node lock more memory (ulimit -l, or LimitMEMLOCK in systemd); 256 MiB allow the maximum of 16 MiB"
	}
	return tooMany(maxBuffer, what+advice)
}

// refuseBody checks that the request has no body. Some proxies add an empty
// chunked one to a DELETE.
func (x *exchange) refuseBody() error {
	if x.r.ContentLength == 0 {
		return nil
	}
	if x.r.ContentLength < 0 && len(x.r.Trailer) == 0 {
		n, err := x.readSome(x.sink[:], x.discardDeadline())
		clear(x.sink[:n])
		if n == 0 && err == io.EOF {
			return x.closeBody()
		}
	}
	return problem.Malformed("this call takes no body")
}

// discardDeadline returns the deadline for reading a body that the call does not use.
func (x *exchange) discardDeadline() time.Time {
	wait := x.server.limits.Stall
	if x.req.Caller == nil {
		wait = min(wait, unauthenticatedTimeout)
	}
	return time.Now().Add(wait)
}

// readChunked reads a body of unknown length into a buffer that grows.
func (x *exchange) readChunked(limit int) ([]byte, error) {
	buf := x.body
	for n := 0; ; {
		b := buf.Bytes()
		if n == len(b) {
			if err := x.growBody(buf, n, limit); err != nil {
				return nil, err
			}
			continue
		}
		m, err := x.readSome(b[n:], x.bodyDeadline(n))
		n += m
		if err == io.EOF {
			return b[:n], x.closeBody()
		}
		if err != nil {
			return nil, err
		}
	}
}

// growBody doubles buf, up to limit. A body that fills limit bytes counts as too large, even if nothing
// follows.
func (x *exchange) growBody(buf *securemem.Buffer, n, limit int) error {
	if n >= limit {
		return bodyTooLarge(limit, x.server.pool.MaxBuffer())
	}
	size := min(2*n, limit)
	if size > smallBytes && x.bodyTakesTurns() {
		t := x.ownTurn()
		x.server.turns.forceReserve(t, max(t.bytes, bodyReservation(size)))
		x.setTurn(t)
	}
	return buf.Grow(x.ctx, size)
}

// bodyDeadline returns the deadline for the rest of a body of which n bytes have arrived.
func (x *exchange) bodyDeadline(n int) time.Time {
	return x.start.Add(x.server.limits.Body + time.Duration(n/bodyRate)*time.Second)
}

// readSome reads from the body once. It waits until end, but no longer than Limits.Stall. It returns io.EOF
// after the last byte. Any other error ends the connection.
func (x *exchange) readSome(p []byte, end time.Time) (int, error) {
	if x.arrived {
		return x.r.Body.Read(p) // cannot wait or fail
	}
	stall := x.now().Add(x.server.limits.Stall)
	if stall.After(end) {
		stall = end
	}
	x.conn.SetReadDeadline(stall) // a socket never fails here
	n, err := x.r.Body.Read(p)
	switch {
	case err == nil:
		if n == 0 && x.now().After(end) {
			err = os.ErrDeadlineExceeded
		}
	case err == io.EOF:
		return n, io.EOF
	}
	if err == nil {
		return n, nil
	}
	x.abandon()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return n, problem.ErrSlowBody
	}
	return n, problem.ErrGone
}

// closeBody tells net/http that the body was read, so that it does not look
// for the rest itself.
func (x *exchange) closeBody() error {
	x.bodyDone = true
	return x.r.Body.Close()
}

// abandon makes this the connection's last request, and stops reading from it.
func (x *exchange) abandon() {
	x.last = true
	x.conn.linger.Store(true)
	x.conn.stopReading()
}

// discardBody disposes of an unread body before the reply is written. It reads and wipes a short body, so that
// the connection can be reused. Otherwise the connection ends with this reply. net/http would read the body
// through a shared buffer, which cannot be wiped.
func (x *exchange) discardBody() {
	if x.bodyDone || x.r.Body == http.NoBody || x.last {
		return
	}
	if x.r.ContentLength > maxDrain || len(x.r.Header["Expect"]) > 0 || x.body == nil && x.shed {
		x.abandon()
		return
	}
	end := x.discardDeadline()
	for total := 0; total <= maxDrain; {
		n, err := x.readSome(x.sink[:], end)
		clear(x.sink[:n])
		if err == io.EOF {
			x.closeBody() // read to its end
			return
		}
		if err != nil {
			return // abandoned
		}
		total += n
	}
	x.abandon()
}

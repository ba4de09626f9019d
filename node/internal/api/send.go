package api

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strconv"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
)

// Header values that never change, set by assignment: http.Header.Set would
// make a slice per call.
var (
	typeJSON    = []string{"application/json"}
	typeProblem = []string{"application/problem+json"}
	typeText    = []string{"text/plain; charset=utf-8"}
	noStore     = []string{"no-store"}
	closeValue  = []string{"close"}
	oneSecond   = []string{"1"}
)

// send writes header and content with one write, straight from buf, which has headroom in front. Set any other
// headers first. contentType is nil for a reply without content.
func (x *exchange) send(status int, contentType []string, buf []byte) error {
	x.core.leave() // the client may read slowly
	x.discardBody()
	x.sent, x.answer = true, status
	now := x.now()
	if x.r.Close || x.server.leaving.Load() || x.connExpired(now) {
		x.last = true
	}
	x.conn.socket.SetWriteDeadline(now.Add(x.server.limits.Write)) // a socket never fails here
	x.payload = buf
	x.shrinkTurn(0) // the client may read slowly
	if x.turn == nil && x.req.Caller != nil {
		sending := &x.principal().sending
		held := int64(x.account.Held())
		sending.Add(held)
		defer sending.Add(-held)
	}
	var err error
	if x.w == nil {
		err = x.sendDirect(status, contentType, now)
	} else {
		err = x.sendHTTP(status, contentType)
	}
	if err != nil { // the client is gone, and net/http closes without a Read
		x.last = true
	}
	return nil
}

// header returns the header of the answer.
func (x *exchange) header() http.Header {
	if x.w == nil {
		return x.directHeader
	}
	return x.w.Header()
}

// sendHTTP writes the header and x.payload through net/http.
func (x *exchange) sendHTTP(status int, contentType []string) error {
	c, h := x.conn, x.header()
	if contentType != nil {
		x.length[0] = strconv.Itoa(len(x.payload) - headroom)
		h["Content-Type"] = contentType
		h["Content-Length"] = x.length[:]
	}
	if h["Cache-Control"] == nil {
		h["Cache-Control"] = noStore
	}
	h[httpspec.RequestIDHeader] = x.echo
	if x.last {
		h["Connection"] = closeValue
	}
	c.hold = true
	x.w.WriteHeader(status)
	x.w.(http.Flusher).Flush() // the header, to conn.Write, which holds it back
	c.hold = false
	if contentType != nil && x.r.Method != http.MethodHead {
		c.payload = x.payload
		_, err := x.w.(io.ReaderFrom).ReadFrom(http.NoBody)
		if c.payload != nil {
			c.payload, err = nil, errors.New("net/http has not passed the reply on to the connection")
			x.server.log.Error("request failed", slog.String("request", x.req.ID.String()), slog.Any("error", err))
		}
		if err != nil {
			return err
		}
	}
	return c.flush()
}

// begin returns an ordinary buffer with headroom, for a reply without values.
func (x *exchange) begin() []byte {
	if x.plain == nil {
		x.plain = make([]byte, headroom, 4<<10)
	}
	return x.plain[:headroom]
}

// sendPlain sends and wipes buf, an ordinary buffer with headroom such as begin returns.
func (x *exchange) sendPlain(status int, contentType []string, buf []byte) error {
	if cap(buf) <= 64<<10 {
		x.plain = buf[:headroom]
	}
	defer clear(buf) // it may name pseudonyms
	return x.send(status, contentType, buf)
}

// sendFixed discards the body and replies with content.
func (x *exchange) sendFixed(content []byte) error {
	if x.r.ContentLength != 0 {
		if _, err := x.readBody(MaxBatchBody); err != nil {
			return err
		}
	}
	r := &x.subjectReply.reply
	if err := r.begin(x.ctx, x.server.pool, len(content), x.body != nil); err != nil {
		return err
	}
	return x.send(http.StatusOK, typeJSON, append(r.buf, content...))
}

// logCause logs the cause of an internal error, which the caller does not see.
func (x *exchange) logCause(p problem.Kind, err error) {
	if p.Status == http.StatusInternalServerError {
		x.server.log.Error("request failed", slog.String("request", x.req.ID.String()), slog.Any("error", err))
	}
}

// fail sends err as a problem document.
func (x *exchange) fail(err error) {
	p := problem.Data.Of(err)
	x.logCause(p, err)
	h := x.header()
	switch p.Status {
	case http.StatusUnauthorized, http.StatusForbidden:
		h.Set("Www-Authenticate", httpspec.Challenge(p.Status, x.r.Header))
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		h.Set("Retry-After", strconv.Itoa(max(problem.RetryAfter(err), 1)))
	}
	if _, explained := errors.AsType[*cloakroom.Refusal](err); !explained && errors.Is(err, cloakroom.ErrTooLarge) {
		err = overBuffer(x.server.pool.MaxBuffer(), "bytes in the answer or the request")
	}
	buf := appendProblem(x.begin(), p, err, x.req.ID)
	x.sendPlain(p.Status, typeProblem, buf)
}

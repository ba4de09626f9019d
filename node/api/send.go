package api

import (
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"time"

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
	soon        = []string{"1"}
)

// send writes an answer: header and content in one write, from guarded memory
// to the socket. buf has headroom in front. Other headers are set before. An answer
// without content has no contentType.
func (x *exchange) send(status int, contentType []string, buf []byte) error {
	x.settle()
	x.sent, x.answer = true, status
	if x.r.Close || x.server.leaving.Load() {
		x.last = true
	}
	now := x.now()
	x.conn.socket.SetWriteDeadline(now.Add(x.server.limits.Write)) //nolint:errcheck // as in socket
	x.payload.buf = buf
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
		x.length[0] = strconv.Itoa(len(x.payload.buf) - headroom)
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
	if contentType != nil && x.r.Method != http.MethodHead { // net/http would read the payload in order to drop it
		if _, err := x.w.(io.ReaderFrom).ReadFrom(&x.payload); err != nil {
			return err
		}
	}
	return c.flush()
}

// begin starts an answer without values, in memory of the exchange.
func (x *exchange) begin() []byte {
	if x.plain == nil {
		x.plain = make([]byte, headroom, 4<<10)
	}
	return x.plain[:headroom]
}

// sendPlain sends what was appended to begin.
func (x *exchange) sendPlain(status int, contentType []string, buf []byte) error {
	if cap(buf) <= 64<<10 {
		x.plain = buf[:headroom]
	}
	defer clear(buf) // it may name pseudonyms
	return x.send(status, contentType, buf)
}

// sendFixed reads and drops the body and answers content.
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

// logCause logs a cause that the caller is not told.
func (x *exchange) logCause(p problem.Kind, err error) {
	if p.Status == http.StatusInternalServerError {
		x.server.log.Error("request failed", slog.String("request", x.req.ID.String()), slog.Any("error", err))
	}
}

// fail answers an error.
func (x *exchange) fail(err error) {
	p := problem.Data.Of(err)
	x.logCause(p, err)
	h := x.header()
	switch p.Status {
	case http.StatusUnauthorized, http.StatusForbidden:
		h.Set("Www-Authenticate", httpspec.Challenge(p.Status, x.r.Header))
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		h["Retry-After"] = retryAfter(err)
	}
	if _, explained := errors.AsType[*cloakroom.Refusal](err); !explained && errors.Is(err, cloakroom.ErrTooLarge) {
		err = overBuffer(x.server.pool.MaxBuffer(), "bytes in the answer or the request")
	}
	buf := appendProblem(x.begin(), p, err, x.req.ID)
	x.sendPlain(p.Status, typeProblem, buf) //nolint:errcheck // always nil
}

// retryAfter is the time that err asks for, in whole seconds, or one second.
func retryAfter(err error) []string {
	var wait interface{ RetryAfter() time.Duration }
	if !errors.As(err, &wait) {
		return soon
	}
	seconds := (wait.RetryAfter() + time.Second - 1) / time.Second
	return []string{strconv.FormatInt(int64(max(seconds, 1)), 10)}
}

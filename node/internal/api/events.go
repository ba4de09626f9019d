package api

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
	"cloakroom/internal/tlsrecord"
	"cloakroom/node/internal/bearer"
	"cloakroom/securemem"
)

// EventsFunc opens a stream of the changes after cursor, or from now on if cursor is empty. ctx covers only
// the opening.
type EventsFunc func(ctx context.Context, req *Request, cursor []byte) (EventStream, error)

// EventStream is one subscription to changes. It belongs to the goroutine that
// serves its connection.
type EventStream interface {
	// Next waits for the next event and writes it to reply: Hello, Reset, Alive, Quiet, or changes from Begin
	// to End. An error, or the end of ctx, ends the stream. The client then reconnects with its last cursor.
	Next(ctx context.Context, reply *EventReply) error
	// Close ends the subscription.
	Close()
}

// handleEvents serves GET /v1/events. The stream lasts until the caller disconnects, stops reading or loses its
// right, and at most for Limits.Stream.
//
// The reply has no length and ends with its connection (RFC 9112, 6.3). net/http would copy chunks through
// buffers that cannot be wiped.
func handleEvents(x *exchange) error {
	cursor, err := x.cursor()
	if err != nil {
		return err
	}
	s := x.server
	if err := s.streams.enter(x.req.Caller.Principal); err != nil {
		return err
	}
	defer s.streams.leave(x.req.Caller.Principal)
	ctx, cancel := context.WithTimeout(s.ending, s.limits.Stream)
	defer cancel()
	stream, err := s.routes.Events(x.ctx, &x.req, cursor)
	if err != nil {
		return err
	}
	defer stream.Close()
	x.beginStream()
	if x.r.Method == http.MethodHead {
		x.conn.SetWriteDeadline(time.Now().Add(s.limits.Write)) // a socket never fails here
		x.conn.flush()                                          // the connection ends anyway
		return nil
	}
	for err == nil {
		if err = stream.Next(ctx, &x.eventReply); err != nil {
			x.logCause(problem.Data.Of(err), err)
		} else {
			err = x.sendEvent(&x.eventReply)
		}
		x.eventReply.Release()
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.streams.dropped.Add(1)
	}
	return nil
}

// cursor returns the position at which the caller resumes, or nil to start at the present. It comes from the
// header Last-Event-ID, or from the query string for clients that cannot set headers. A cursor is safe in a
// URL, unlike a bearer token, which proxies would log.
func (x *exchange) cursor() ([]byte, error) {
	header, err := bounded(x.r.Header, "Last-Event-Id", MaxCursorBytes)
	query := x.r.URL.RawQuery
	if err != nil || query == "" {
		return header, err
	}
	text, ok := strings.CutPrefix(query, "cursor=")
	if !ok || !visible(bytesOf(text), MaxCursorBytes) || strings.ContainsAny(text, "&%+=;") {
		return nil, problem.Malformed("the query string must be cursor=...; a token belongs in the header Authorization only")
	}
	if len(header) > 0 && string(header) != text {
		return nil, problem.Malformed("cursor differs from the header Last-Event-ID")
	}
	return bytesOf(text), nil
}

var (
	typeEvents    = []string{"text/event-stream"}
	unchunked     = []string{"identity"} // makes net/http send no chunks, and close at the end
	noAccelBuffer = []string{"no"}       // header value for proxies that would hold events back
)

// beginStream writes the header, and counts the exchange as a stream instead of a request in flight. Streams
// have their own limits on duration and number.
func (x *exchange) beginStream() {
	s := x.server
	x.discardBody()
	bearer.Wipe(x.r.Header) // a stream lasts for an hour
	x.conn.stopReading()
	x.sent, x.last, x.answer, x.streaming = true, true, http.StatusOK, true
	s.streams.open.Add(1)
	s.inFlight.Add(-1)
	x.ended = x.now()
	x.observe()
	h := x.header()
	h["Content-Type"] = typeEvents
	h["Cache-Control"] = noStore
	h[httpspec.RequestIDHeader] = x.echo
	h["Transfer-Encoding"] = unchunked
	h["X-Accel-Buffering"] = noAccelBuffer
	c := x.conn
	c.hold = true
	x.w.WriteHeader(http.StatusOK)
	x.w.(http.Flusher).Flush() // to conn.Write, which holds it back for the first event
	c.hold = false
}

// sendEvent writes an event to the socket with one write, bypassing net/http.
func (x *exchange) sendEvent(reply *EventReply) error {
	buf, err := reply.finish(x.conn.records != nil && !x.conn.tls12)
	if err != nil {
		return err
	}
	// Interrupt the write when the server closes, so that a client that does not read cannot delay Close.
	raw := x.conn.socket.Conn
	stop := context.AfterFunc(x.server.ending, func() { raw.Close() }) // the write fails
	defer stop()
	x.conn.SetWriteDeadline(time.Now().Add(x.server.limits.Write)) // a socket never fails here
	_, err = x.conn.writePayload(buf)
	return err
}

// EventReply is the next event of a stream, in the format of server-sent events (HTML Living Standard, 9.2).
// Only events with changes contain pseudonyms. Each of them takes its own guarded buffer, so a quiet stream
// holds no guarded memory.
type EventReply struct {
	reply
	plain   []byte // an event without pseudonyms, with headroom in front
	changed bool   // the list "changed" has begun
	listed  bool   // the list being written has an element, so the next needs a comma
}

// event begins an event without pseudonyms.
func (r *EventReply) event(name string, cursor []byte) {
	if r.plain == nil {
		r.plain = make([]byte, headroom, headroom+1<<10)
	}
	r.plain = appendEvent(r.plain[:headroom], name, cursor)
}

func appendEvent(buf []byte, name string, cursor []byte) []byte {
	buf = append(append(buf, "event: "...), name...)
	if len(cursor) > 0 {
		buf = append(append(buf, "\nid: "...), cursor...)
	}
	return append(buf, "\ndata: {"...)
}

// Hello writes the first event of a stream. lease is how stale a resolve can be on any node.
func (r *EventReply) Hello(lease time.Duration) {
	r.event("hello", nil)
	r.plain = append(r.plain, `"lease_ms":`...)
	r.plain = append(appendInt(r.plain, int(lease.Milliseconds())), "}\n\n"...)
}

// Reset tells the caller that it has missed changes, so any value that it has cached may be stale.
func (r *EventReply) Reset(cursor []byte) {
	r.event("reset", cursor)
	r.plain = append(r.plain, "}\n\n"...)
}

// Alive tells the caller that it has received every change that was acknowledged before at, which counts from
// the start of the stream.
func (r *EventReply) Alive(at time.Duration) {
	r.event("alive", nil)
	r.plain = appendAt(r.plain, at)
	r.plain = append(r.plain, "}\n\n"...)
}

// Quiet writes an empty comment, so that the server notices a caller that has disconnected.
func (r *EventReply) Quiet() {
	r.event("", nil)
	r.plain = append(r.plain[:headroom], ":\n\n"...)
}

func appendAt(buf []byte, at time.Duration) []byte {
	return appendInt(append(buf, `"at_ms":`...), int(at.Milliseconds()))
}

// Begin starts an event with changes, and takes guarded memory for n pseudonyms. Call Erased for each erased
// pseudonym, then Changed for each changed one, then End.
func (r *EventReply) Begin(ctx context.Context, pool *securemem.Pool, cursor []byte, n int) error {
	size := 128 + len(cursor) + n*(cloakroom.PseudonymTextLen+len(`"",`)) + maxComment
	if err := r.begin(ctx, pool, size, false); err != nil {
		return err
	}
	r.changed, r.listed = false, false
	r.buf = append(appendEvent(r.buf, "changes", cursor), `"erased":[`...)
	return nil
}

// maxComment bounds the padding behind an event, in bytes.
const maxComment = 512

// Erased lists a pseudonym whose values are gone.
func (r *EventReply) Erased(id cloakroom.Pseudonym) { r.list(id) }

// Changed lists a pseudonym whose values have changed.
func (r *EventReply) Changed(id cloakroom.Pseudonym) {
	if !r.changed {
		r.beginChanged()
	}
	r.list(id)
}

func (r *EventReply) beginChanged() {
	r.changed, r.listed = true, false
	if r.reserve(16) {
		r.buf = append(r.buf, `],"changed":[`...)
	}
}

func (r *EventReply) list(id cloakroom.Pseudonym) {
	if !r.reserve(cloakroom.PseudonymTextLen + len(`,""`)) {
		return
	}
	if r.listed {
		r.buf = append(r.buf, ',')
	}
	r.listed = true
	r.buf = append(id.AppendText(append(r.buf, '"')), '"')
}

// End finishes an event with changes. Unless at is negative, the event also makes the promise of [EventReply.Alive].
func (r *EventReply) End(at time.Duration) {
	if !r.changed {
		r.beginChanged()
	}
	if !r.reserve(64) {
		return
	}
	r.buf = append(r.buf, ']')
	if at >= 0 {
		r.buf = appendAt(append(r.buf, ','), at)
	}
	r.buf = append(r.buf, "}\n\n"...)
}

// Content returns what was written.
func (r *EventReply) Content() ([]byte, error) {
	buf, err := r.finish(false)
	if err != nil {
		return nil, err
	}
	return buf[headroom:], nil
}

// finish returns the event with its headroom. If padded is true, it pads an event with pseudonyms to a length
// that is safe for TLS, with a comment (padding.go).
func (r *EventReply) finish(padded bool) ([]byte, error) {
	if r.err != nil {
		return nil, r.err
	}
	if r.buf == nil {
		if len(r.plain) < headroom {
			return nil, problem.ErrInternal // Next wrote nothing
		}
		return r.plain, nil
	}
	if !padded {
		return r.buf, nil
	}
	if n := tlsrecord.More(len(r.buf)-headroom, len(":\n")); n > 0 && r.reserve(n) {
		r.buf = append(r.buf, ':')
		r.buf = appendDots(r.buf, n-len(":\n"))
		r.buf = append(r.buf, '\n')
	}
	return r.buf, r.err
}

// Release wipes the event.
func (r *EventReply) Release() {
	r.release()
	r.plain = r.plain[:0]
}

package api

import (
	"encoding/binary"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"time"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/bearer"
	"cloakroom/securemem"
)

// exchange is one request and its reply. Exchanges are pooled, and keep only empty buffers between requests.
type exchange struct {
	server *Server
	conn   *conn
	w      http.ResponseWriter // nil on the direct path, which bypasses net/http
	r      *http.Request
	start  time.Time
	ended  time.Time
	call   *call // nil: none was found
	answer int   // status of the answer
	ctx    *deadline
	echo   []string // the caller's id of the request, which every answer repeats
	echoOK bool     // the id in echo is absent or well-formed

	req     Request
	write   WriteRequest // points to req
	id      string       // the id in the request's path
	query   Query
	subject Deposit
	decoder decoder

	body  *securemem.Buffer // body of the request
	spare *securemem.Buffer // room for strings that held escapes
	own   securemem.Buffer  // what body points to, if its length was known

	account securemem.Account // of all its guarded buffers
	turn    *turn             // nil: the request is small
	core    coreTurn

	holder   Holder // the holder of the grant; set only at the browser listener
	reserved int64  // bytes reserved from the guarded memory that browsers share

	subjectReply SubjectReply
	resolveReply ResolveReply
	eventReply   EventReply

	arrived   bool // the whole body was here before the bearer token was checked
	bodyDone  bool // the request body was read to its end
	last      bool // the connection ends with this answer
	shed      bool // refused because of the request limit
	sent      bool
	streaming bool   // counts as a stream, not as a request in flight
	payload   []byte // the reply, with headroom in front
	length    [1]string
	tag       [1]string
	location  [1]string
	plain     []byte   // an answer without values, headroom in front
	tagText   [80]byte // memory for the text of tag and location

	renew        [1]string
	withheld     [1]string
	withheldText [maxWithheld + len(",*,")]byte

	// Reused on the direct path. net/http allocates these for each request.
	directCtx    *deadline
	directHeader http.Header // header of the answer
	date         date
	head         head

	sink [4 << 10]byte
}

func newExchange(s *Server) *exchange {
	x := &exchange{server: s, directHeader: make(http.Header)}
	x.write.Request = &x.req
	x.decoder.Spare = x.getSpare
	x.core.cores = s.turns.cores
	return x
}

// ServeHTTP serves a request that net/http has read. It is the only handler of the server.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := r.Context().Value(connKey{}).(*conn)
	c.token.Reveal(r.Header)
	r.Close = r.Close || c.framing.MustClose(r)
	x := s.exchanges.Get().(*exchange)
	x.w = w
	x.run(c, r, &deadline{parent: r.Context()})
	s.exchanges.Put(x)
}

// run serves a request of either path. It has written the whole answer when it returns.
func (x *exchange) run(c *conn, r *http.Request, ctx *deadline) {
	s := x.server
	c.serving = true
	c.requestReceived() // the request may have arrived with the previous one, or with the handshake
	s.requests.Add(1)
	x.conn, x.r, x.ctx, x.start = c, r, ctx, time.Now()
	binary.NativeEndian.PutUint64(x.req.ID[:8], rand.Uint64())
	binary.NativeEndian.PutUint64(x.req.ID[8:], rand.Uint64())
	x.req.Remote, x.req.Client = r.RemoteAddr, c
	x.echo, x.echoOK = httpspec.RequestID(r.Header)
	if s.browser != nil {
		x.echo = nil // do not repeat the caller's request id: the CORS headers need its space in the headroom
	}
	ctx.at = x.start.Add(s.limits.Request)
	ctx.account = &x.account
	ctx.core = &x.core
	c.socket.readAhead.core = &x.core
	x.req.Admission = x
	x.req.Core = &x.core
	defer x.end()
	if s.inFlight.Add(1) > s.maxRequests.Load() {
		x.overLimit()
		return
	}
	x.respond()
}

// respond serves the request, or sends the problem that prevents it.
func (x *exchange) respond() {
	if err := x.serve(); err != nil {
		if congested(err) {
			x.server.congested.Add(1)
		}
		x.fail(x.auditRefusal(err))
	}
}

// now reads only the monotonic clock, which costs half as much as time.Now.
func (x *exchange) now() time.Time { return x.start.Add(time.Since(x.start)) }

// serve answers the request. If it returns an error, it has written nothing.
func (x *exchange) serve() error {
	if x.server.fixed != nil {
		if content := x.server.fixed(x.r.Method, x.r.URL.Path); content != nil {
			return x.sendFixed(content)
		}
	}
	if x.server.closing.Load() {
		x.last = true
		return cloakroom.ErrUnavailable
	}
	var err error
	if x.call, err = x.findCall(); err != nil {
		return err
	}
	if err := x.prepare(x.call); err != nil {
		return x.publicMetricsOr(err)
	}
	// Authenticate again if reading the body may have waited, for the client, a turn or guarded memory. The
	// bearer token may have been revoked meanwhile.
	ready := x.start
	mayHaveWaited := !x.arrived || x.core.waited > 0 || x.ctx.waitedFor()
	if x.r.ContentLength != 0 && mayHaveWaited {
		if err := x.authenticate(); err != nil {
			return err
		}
		ready = x.now()
	}
	if !x.call.write {
		x.ctx.shorten(ready.Add(x.server.limits.Read))
	}
	return x.call.serve(x)
}

// prepare does the steps that all calls share: it authenticates, checks the headers, and reads or refuses the body.
func (x *exchange) prepare(call *call) error {
	if call == &demoCall {
		return nil // the demo takes no token, and handleDemo reads the body itself
	}
	h := x.r.Header
	if err := x.authenticate(); err != nil {
		return err
	}
	if call.people == reads || call.people == writes {
		x.core.begin(x.principal(), x.start)
	}
	if x.r.URL.RawQuery != "" && !call.query {
		return problem.Malformed("this resource takes no query string")
	}
	if !x.echoOK {
		return problem.Malformed(httpspec.BadRequestID)
	}
	if err := readHeaders(h, &x.req); err != nil {
		return err
	}
	if call.write {
		if err := x.readWriteHeaders(); err != nil {
			return err
		}
	}
	if call.body == 0 {
		return x.refuseBody()
	}
	if len(x.r.Trailer) > 0 {
		return problem.Malformed("trailers are refused")
	}
	if err := checkType(h, x.r.Method == http.MethodPatch); err != nil {
		return err
	}
	read := x.readBody
	if x.server.browser != nil {
		read = x.readBrowserBody
	}
	body, err := read(call.body)
	x.takeCore(len(body)) // if its length was unknown, or the request has waited for its client
	x.req.Body = httpspec.TrimBOM(body)
	return err
}

// end wipes and releases the memory of the request. It turns a panic into an internal error, and does not log
// the panic's text, which may hold a value.
func (x *exchange) end() {
	if recover() != nil {
		x.server.log.Error("service panicked", slog.String("request", x.req.ID.String()))
		x.last = true
		if !x.sent {
			x.fail(problem.ErrInternal)
		}
	}
	c, s := x.conn, x.server
	x.ctx.end()
	x.core.end()
	c.socket.readAhead.core = nil
	bearer.Wipe(x.r.Header)
	x.wipePseudonyms()
	x.releaseBody()
	if s.browser != nil {
		s.browser.bytes.Add(-x.reserved)
		x.closeGrant()
	}
	x.subjectReply.Release()
	x.resolveReply.Release()
	x.eventReply.Release()
	x.finishTurn()
	if x.last {
		c.stopReading()
	}
	x.ended = x.now()
	under := &s.inFlight
	if x.streaming {
		under = &s.streams.open
	} else {
		x.observe()
	}
	x.reset()
	under.Add(-1)
	c.serving = false
}

// observe reports the call to Config.Counts and Config.Observe.
func (x *exchange) observe() {
	if x.call == nil {
		return
	}
	if x.server.counts != nil && x.answer/100 == 2 {
		x.server.counts.add(x.call.people)
	}
	if x.server.observe != nil {
		x.server.observe(x.call.name, x.answer, x.ended.Sub(x.start))
	}
}

// reset clears the exchange for the next request, and keeps its reusable buffers.
func (x *exchange) reset() {
	d := &x.decoder
	clear(d.names[:cap(d.names)])
	clear(d.fields[:cap(d.fields)])
	clear(d.ttls[:cap(d.ttls)])
	d.Reset(nil)
	if cap(d.fields) > cloakroom.MaxFields {
		d.fields = nil
	}
	if cap(d.ttls) > cloakroom.MaxFields {
		d.ttls = nil
	}
	x.conn, x.w, x.r, x.ctx = nil, nil, nil, nil
	x.call, x.answer, x.echo = nil, 0, nil
	x.req = Request{}
	x.write = WriteRequest{Request: &x.req, ReplyIndex: x.write.ReplyIndex[:0]}
	x.query, x.subject = Query{}, Deposit{}
	x.holder = Holder{}
	x.reserved = 0
	x.id, x.location[0] = "", ""
	x.payload, x.arrived = nil, false
	x.bodyDone, x.last, x.shed, x.sent, x.streaming = false, false, false, false, false
}

// getSpare returns guarded memory for strings that hold escapes. A second pass
// over the body gets the same memory.
func (x *exchange) getSpare(n int) ([]byte, error) {
	if x.spare != nil {
		return x.spare.Bytes(), nil
	}
	buf, err := x.server.pool.More(x.ctx, n)
	if err != nil {
		return nil, err
	}
	x.spare = buf
	return buf.Bytes(), nil
}

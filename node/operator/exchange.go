package operator

import (
	"context"
	"encoding/json"
	strict "encoding/json/v2"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/bearer"
)

// exchange is one request and its answer.
type exchange struct {
	server *Server
	conn   *conn
	route  *route
	w      http.ResponseWriter
	r      *http.Request
	ctx    context.Context
	call   Call
	intent bool // the intent is in the audit log

	counted bool // among the server's audited calls in flight
}

// ServeHTTP serves one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.running.Add(1)
	defer s.running.Done()
	ctx, cancel := context.WithTimeout(r.Context(), s.cfg.Limits.Request)
	defer cancel()
	x := &exchange{server: s, conn: ctx.Value(connKey{}).(*conn), w: w, r: r, ctx: ctx}
	x.conn.serving = true
	x.conn.token.Reveal(r.Header)
	defer x.wipe()
	s.cfg.Random(x.call.ID[:])
	if x.conn.framing.MustClose(r) {
		r.Close = true
		w.Header().Set("Connection", "close")
	}
	w.Header()[httpspec.RequestIDHeader], _ = httpspec.RequestID(r.Header) // checkShape refuses a malformed one
	found, name, allow := s.find(r)
	if len(allow) > 0 && (found == nil || r.Method == http.MethodOptions) {
		w.Header().Set("Allow", httpspec.Allow(allow))
	}
	switch {
	case len(allow) == 0:
		x.fail(problem.ErrNoRoute)
	case found != nil:
		x.run(found, name)
	case r.Method == http.MethodOptions:
		w.WriteHeader(http.StatusNoContent)
	default:
		x.fail(problem.ErrMethod)
	}
}

// wipe clears the caller's bearer token.
func (x *exchange) wipe() {
	bearer.Wipe(x.r.Header)
	if x.r.Close && x.r.ContentLength == 0 { // the last request: no later Read will wipe a pipelined request's token
		x.conn.stopReading()
	}
}

// run serves a call, records how it ended, and answers.
func (x *exchange) run(found *route, name string) {
	x.call.Name, x.call.Any, x.call.Target, x.call.RawQuery = found.Name, found.Needs, name, x.r.URL.RawQuery
	x.call.Address, _, _ = net.SplitHostPort(x.r.RemoteAddr)
	level, _ := strconv.ParseUint(x.r.Header.Get(sysapi.LevelHeader), 10, 32)
	x.call.Level = uint32(level)
	x.route = found
	defer x.uncount()
	answer, err := x.serve(found)
	if page := x.publicMetrics(err); page != nil {
		answer, err = page, nil
	}
	if x.intent || err != nil && found.needsToken() {
		err = x.record(err)
	}
	x.uncount() // an archive may stream for long
	if err != nil {
		x.fail(err)
		return
	}
	x.answer(answer)
}

// serve authorizes a request, checks its shape, and runs the route's handler. For a change, it first writes
// the intent to the audit log.
func (x *exchange) serve(found *route) (any, error) {
	if err := x.authorize(found); err != nil {
		return nil, err
	}
	if x.server.cfg.Development {
		if err := found.developmentRefusal(); err != nil {
			return nil, err
		}
	}
	if refusal := x.server.cfg.Refusal; refusal != nil {
		if err := refusal(&x.call); err != nil {
			return nil, err
		}
	}
	if err := x.checkShape(found); err != nil {
		return nil, err
	}
	if found.Audited {
		x.count()
		if err := x.checkLogOpen(); err != nil {
			return nil, err
		}
		if err := x.writeEntry(x.ctx, "intent"); err != nil {
			return nil, err
		}
		x.intent = true
	}
	return found.serve(x)
}

// authorize authenticates the caller and checks its grant. It runs again after the body has arrived,
// because the client controls how long that takes and may have been revoked meanwhile.
func (x *exchange) authorize(found *route) error {
	if !found.needsToken() || found.Name == "metrics" && x.server.cfg.Open {
		return nil
	}
	token, err := bearer.TokenOrJWT(x.r.Header)
	if err != nil {
		return err
	}
	authorizer := found.authorizer
	if authorizer == nil {
		authorizer = x.server.cfg.Authorizer
	}
	caller, err := authorizer.Authenticate(token, bearer.Sender(x.r.RemoteAddr, x.conn.slot.authenticated.Load()))
	if err != nil {
		return err
	}
	x.call.Caller = caller
	x.conn.slot.markAuthenticated()
	if found.AnyToken {
		return nil
	}
	err = authorizer.Allow(&x.call)
	if errors.Is(err, cloakroom.ErrDenied) {
		return cloakroom.Because(err, "this takes the token of a principal with "+wanted(found.Needs))
	}
	return err
}

// recheck repeats the checks whose result may have changed while the body arrived.
func (x *exchange) recheck() error {
	if err := x.authorize(x.route); err != nil {
		return err
	}
	return x.checkLogOpen()
}

// wanted describes, for an error message, the actions of which the caller needs one.
func wanted(any []actions.Action) string {
	names := make([]string, len(any))
	for i, a := range any {
		names[i] = string(a)
	}
	if len(names) == 1 {
		return "the action " + names[0]
	}
	return "one of the actions " + strings.Join(names, ", ")
}

// checkShape refuses a body, query or If-None-Match header that the route does not take, a malformed
// request id, and a body of the wrong type or size.
func (x *exchange) checkShape(found *route) error {
	if x.r.URL.RawQuery != "" && !found.Query {
		return problem.Malformed("this call takes no query")
	}
	if _, ok := httpspec.RequestID(x.r.Header); !ok {
		return problem.Malformed(httpspec.BadRequestID)
	}
	if found.Audited && len(x.r.Header["If-None-Match"]) > 0 {
		return problem.Malformed("header If-None-Match is not supported")
	}
	if found.upload {
		return nil
	}
	if !found.body {
		if x.hasBody() {
			return problem.Malformed("this call takes no body")
		}
		if x.r.ContentLength < 0 {
			return x.authorize(found)
		}
		return nil
	}
	if kind, _, _ := strings.Cut(x.r.Header.Get("Content-Type"), ";"); !strings.EqualFold(strings.TrimSpace(kind), "application/json") {
		return cloakroom.ErrMediaType
	}
	if x.r.ContentLength > maxBody {
		return cloakroom.ErrTooLarge
	}
	return nil
}

// hasBody reports whether a body has at least one byte. Some proxies add an empty
// chunked one to a DELETE.
func (x *exchange) hasBody() bool {
	if x.r.ContentLength >= 0 {
		return x.r.ContentLength > 0
	}
	_, err := io.ReadFull(x.r.Body, make([]byte, 1))
	return err != io.EOF
}

// record writes the outcome of a call to the audit log, and returns the error for the caller. If a change
// succeeded but its outcome cannot be recorded, the caller gets ErrOutcomeUnknown.
func (x *exchange) record(err error) error {
	outcome := "ok"
	if err != nil {
		outcome = problem.Operator.Of(err).Name
	}
	failed := x.writeEntry(context.WithoutCancel(x.ctx), outcome)
	switch {
	case failed == nil:
		return err
	case x.intent && err == nil:
		return cloakroom.ErrOutcomeUnknown
	case err == nil:
		return failed
	}
	return err
}

// decode parses the JSON body, and refuses unknown members. It authorizes the caller again first.
func (x *exchange) decode(into any) error {
	body, err := io.ReadAll(io.LimitReader(x.r.Body, maxBody+1))
	if err != nil {
		return problem.Malformed("the body is incomplete")
	}
	if len(body) > maxBody {
		return cloakroom.ErrTooLarge
	}
	if err := x.recheck(); err != nil {
		return err
	}
	if err := strict.Unmarshal(httpspec.TrimBOM(body), into, strict.RejectUnknownMembers(true)); err != nil {
		return problem.Malformed("the body is not valid JSON for this call")
	}
	return nil
}

func (x *exchange) answer(value any) {
	if asked, ok := value.(sysapi.Asked); ok && asked.Token != "" {
		if err := x.sendToken(asked); err != nil {
			x.fail(errors.Join(problem.ErrInternal, err))
		}
		return
	}
	switch value := value.(type) {
	case reply:
		x.send(value.status, value.kind, value.body)
	case http.Handler:
		value.ServeHTTP(x.w, x.r)
	case sysapi.Archive:
		x.sendArchive(value)
	default:
		body, err := json.Marshal(value)
		if err != nil {
			x.fail(errors.Join(problem.ErrInternal, err))
			return
		}
		x.send(http.StatusOK, "application/json", body)
	}
}

func (x *exchange) sendHeader(status int, kind string, length int) {
	h := x.w.Header()
	h.Set("Content-Type", kind)
	h.Set("Content-Length", strconv.Itoa(length))
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	x.w.WriteHeader(status)
}

func (x *exchange) send(status int, kind string, body []byte) {
	x.sendHeader(status, kind, len(body)+len("\n"))
	if x.r.Method != http.MethodHead {
		x.w.Write(append(body, '\n')) // an error means that the caller has hung up
	}
}

package operator

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
)

// failure is a problem document (RFC 9457).
type failure struct {
	Type     string `json:"type"`
	Title    string `json:"title"`
	Status   int    `json:"status"`
	Detail   string `json:"detail,omitempty"`
	Instance string `json:"instance"`
	Request  string `json:"request"`
}

// failureOf describes err for the caller.
func failureOf(err error, id [16]byte) failure {
	kind := problem.Operator.Of(err)
	p := failure{Type: problem.TypePrefix + kind.Name, Title: kind.Err.Error(), Status: kind.Status, Request: hex.EncodeToString(id[:])}
	if errors.Is(kind.Err, cloakroom.ErrOutcomeUnknown) {
		p.Title = "outcome unknown: the change may have been made" // no call of this port takes an idempotency key
	}
	p.Detail, p.Instance = kind.Detail(err), problem.InstancePrefix+p.Request
	return p
}

func (x *exchange) fail(err error) {
	p := failureOf(err, x.call.ID)
	if p.Status == http.StatusInternalServerError {
		x.server.log.Error("operator call failed", "call", x.call.Name, "request", p.Request, "error", err)
	}
	if seconds := problem.RetryAfter(err); seconds > 0 || p.Status == http.StatusServiceUnavailable {
		x.w.Header().Set("Retry-After", strconv.Itoa(max(seconds, 1)))
	}
	if p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden {
		x.w.Header().Set("Www-Authenticate", httpspec.Challenge(p.Status, x.r.Header))
	}
	body, err := json.Marshal(p)
	if err != nil {
		panic("operator: a problem cannot be encoded") // it holds only strings and numbers
	}
	// net/http would discard an unread body through a pooled buffer, which nothing wipes.
	mayBeShare := x.r.ContentLength != 0 && !x.conn.dead && (x.route == nil || x.route.share)
	if mayBeShare || p.Status == http.StatusRequestEntityTooLarge || x.r.ContentLength > maxBody || x.route != nil && x.route.upload {
		x.w.Header().Set("Connection", "close")
		defer x.dropBody()
	}
	x.send(p.Status, "application/problem+json", body)
}

// dropBody flushes the answer, and discards the rest of a refused body so that the client can
// finish sending it.
func (x *exchange) dropBody() {
	x.conn.stopReading()
	if http.NewResponseController(x.w).Flush() == nil {
		httpspec.Drain(x.conn.slot, func() bool { return x.call.Caller != "" && x.ctx.Err() == nil })
	}
}

// NodeError converts ErrNotFound from a call about a node to ErrNoNode.
func NodeError(err error) error {
	if errors.Is(err, cloakroom.ErrNotFound) {
		return cloakroom.ErrNoNode
	}
	return err
}

package operator

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"time"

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
	p.Instance = problem.InstancePrefix + p.Request
	var why interface{ Detail() string }
	if errors.As(err, &why) && p.Status != http.StatusInternalServerError {
		p.Detail = why.Detail()
	}
	return p
}

func malformed(detail string) error { return cloakroom.Because(cloakroom.ErrMalformed, detail) }

// retryAfter returns the Retry-After header for err in seconds, or "" for none. It is at least 1 for a 503.
func retryAfter(err error, status int) string {
	var waits interface{ RetryAfter() time.Duration }
	seconds := 0
	if errors.As(err, &waits) {
		seconds = int((waits.RetryAfter() + time.Second - 1) / time.Second)
	}
	if status == http.StatusServiceUnavailable {
		seconds = max(seconds, 1)
	}
	if seconds == 0 {
		return ""
	}
	return strconv.Itoa(seconds)
}

func (x *exchange) fail(err error) {
	p := failureOf(err, x.call.ID)
	if p.Status == http.StatusInternalServerError {
		x.server.log.Error("operator call failed", "call", x.call.Name, "request", p.Request, "error", err)
	}
	if wait := retryAfter(err, p.Status); wait != "" {
		x.w.Header().Set("Retry-After", wait)
	}
	if p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden {
		x.w.Header().Set("Www-Authenticate", httpspec.Challenge(p.Status, x.r.Header))
	}
	body, err := json.Marshal(p)
	if err != nil {
		panic("operator: a problem cannot be encoded") // it holds only strings and numbers
	}
	if p.Status == http.StatusRequestEntityTooLarge || x.r.ContentLength > maxBody {
		x.w.Header().Set("Connection", "close")
		defer x.dropBody()
	}
	x.send(p.Status, "application/problem+json", body)
}

// dropBody flushes the answer, and discards the rest of a body that is too long so that the client can
// finish sending it.
func (x *exchange) dropBody() {
	x.conn.stopReading()
	if http.NewResponseController(x.w).Flush() == nil {
		httpspec.Drain(x.conn.slot, func() bool { return x.call.Caller != "" && x.ctx.Err() == nil })
	}
}

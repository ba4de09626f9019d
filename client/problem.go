package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/internal/problem"
)

// Problem is an answer that is not a success, as the server described it
// (RFC 9457). It matches the sentinel of package cloakroom that stands for its
// type, and wraps nothing else.
type Problem struct {
	Type       string        `json:"type"`     // "/problems/<name>"
	Title      string        `json:"title"`    // the same for every problem of a type
	Status     int           `json:"status"`   // HTTP status
	Detail     string        `json:"detail"`   // never holds a value
	Instance   string        `json:"instance"` // request id: the operator finds the cause under it
	Faults     []Fault       `json:"faults"`   // what does not fit the schema, by position and field
	RetryAfter time.Duration `json:"-"`        // 0: the server did not say

	// EraseAt is set if a login fails with [cloakroom.ErrErased] because its person awaits erasure. ID is then their
	// pseudonym for [Client.CancelErasure], or zero if they have none in the login's domain. The error's text never holds it.
	EraseAt time.Time           `json:"erase_at,omitzero"`
	ID      cloakroom.Pseudonym `json:"id,omitzero"`
}

// Fault is one reason why a deposit does not fit the schema.
type Fault struct {
	Item   int    `json:"item"`  // position in the batch; -1: not about one item
	Field  string `json:"field"` // a name from the schema or the request, or ""
	Reason string `json:"reason"`
}

// ToldFaults is how many faults the error text of a [Problem] lists.
const ToldFaults = 3

// String is the fault in words: "item 3: email: …".
func (f Fault) String() string {
	line := f.Reason
	if f.Field != "" {
		line = f.Field + ": " + line
	}
	if f.Item >= 0 {
		line = fmt.Sprintf("item %d: %s", f.Item, line)
	}
	return line
}

// UnmarshalJSON reads a fault; an absent item is -1, not the first one.
func (f *Fault) UnmarshalJSON(raw []byte) error {
	type plain Fault
	p := plain{Item: -1}
	if err := json.Unmarshal(raw, &p); err != nil {
		return err
	}
	*f = Fault(p)
	return nil
}

// Error says what went wrong in one line, with the first three faults.
func (p *Problem) Error() string {
	var b strings.Builder
	switch {
	case p.Detail != "":
		b.WriteString(p.Detail)
	case p.Title != "":
		b.WriteString(p.Title)
	default:
		b.WriteString(http.StatusText(p.Status))
	}
	for i, f := range p.Faults {
		if i == ToldFaults {
			fmt.Fprintf(&b, "; and %d more", len(p.Faults)-i)
			break
		}
		b.WriteString([]string{": ", "; "}[min(i, 1)] + f.String())
	}
	fmt.Fprintf(&b, " (status %d", p.Status)
	if p.Instance != "" {
		fmt.Fprintf(&b, ", request %s", p.Instance)
	}
	b.WriteByte(')')
	return b.String()
}

// Name returns the last part of the type, such as "not-found".
func (p *Problem) Name() string {
	return p.Type[strings.LastIndexByte(p.Type, '/')+1:]
}

// Unwrap returns the sentinel the problem stands for, or nil.
func (p *Problem) Unwrap() error {
	if err := problem.Sentinel(p.Name()); err != nil {
		return err
	}
	return sentinelByStatus[p.Status]
}

// ErrTooManySlow means that a call has more than [cloakroom.MaxSlowValues] values of slow fields.
// Its problem also matches [cloakroom.ErrSchema].
var ErrTooManySlow = errors.New("too many slow values in one call")

// ErrTooShort means that the text of a search has too few letters, so a page should ask for more.
// Its problem also matches [cloakroom.ErrMalformed].
var ErrTooShort = errors.New("the query is too short")

// Is reports whether target is [ErrTooManySlow] or [ErrTooShort], and the problem says so.
func (p *Problem) Is(target error) bool {
	if target == ErrTooShort {
		return slices.Contains(p.Faults, Fault{Item: -1, Reason: "too short"})
	}
	return target == ErrTooManySlow && slices.ContainsFunc(p.Faults, func(f Fault) bool {
		return strings.HasPrefix(f.Reason, "is slow, and one call takes at most")
	})
}

// sentinelByStatus is the fallback for a problem of unknown type, such as a proxy's answer.
var sentinelByStatus = map[int]error{
	http.StatusBadRequest:            cloakroom.ErrMalformed,
	http.StatusUnauthorized:          cloakroom.ErrUnauthenticated,
	http.StatusForbidden:             cloakroom.ErrDenied,
	http.StatusNotFound:              cloakroom.ErrNotFound,
	http.StatusConflict:              cloakroom.ErrConflict,
	http.StatusPreconditionFailed:    cloakroom.ErrVersion,
	http.StatusRequestEntityTooLarge: cloakroom.ErrTooLarge,
	http.StatusUnsupportedMediaType:  cloakroom.ErrMediaType,
	http.StatusUnprocessableEntity:   cloakroom.ErrSchema,
	http.StatusTooManyRequests:       cloakroom.ErrRate,
	http.StatusServiceUnavailable:    cloakroom.ErrUnavailable,
	http.StatusGatewayTimeout:        cloakroom.ErrOutcomeUnknown,
}

// parseProblem converts a failed answer into a Problem. If the body is not a problem document,
// such as a proxy's error page, the body is discarded.
func parseProblem(status int, header http.Header, body []byte, now time.Time) *Problem {
	p := &Problem{}
	mediaType, _, _ := strings.Cut(header.Get("Content-Type"), ";")
	if strings.TrimSpace(mediaType) == "application/problem+json" {
		if json.Unmarshal(body, p) != nil {
			p = &Problem{}
		}
	}
	p.Status = status
	p.Instance = strings.TrimPrefix(p.Instance, problem.InstancePrefix)
	p.RetryAfter = retryAfter(header.Get("Retry-After"), now)
	if status != http.StatusTooManyRequests {
		p.RetryAfter = min(p.RetryAfter, time.Hour)
	}
	return p
}

// maxRetryAfter is longer than the window of any budget.
const maxRetryAfter = 32 * 24 * time.Hour

// retryAfter reads seconds or an HTTP date (RFC 9110, section 10.2.3).
func retryAfter(text string, now time.Time) time.Duration {
	if seconds, err := strconv.Atoi(text); err == nil {
		return max(0, min(time.Duration(seconds), maxRetryAfter/time.Second)) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return max(0, min(at.Sub(now), maxRetryAfter))
	}
	return 0
}

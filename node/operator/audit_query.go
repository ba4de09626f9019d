package operator

import (
	"context"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
)

// Logs answers from the audit logs of all nodes.
type Logs interface {
	Readers(ctx context.Context, id cloakroom.Pseudonym, from, to time.Time) sysapi.Readers
	// MaySee checks the second person's approval that Seen needs.
	MaySee(ctx context.Context, caller, principal string, from, to time.Time) error
	Seen(ctx context.Context, principal string, from, to time.Time, after *cloakroom.Pseudonym) sysapi.Seen
	Export(ctx context.Context, want sysapi.AuditExport) (sysapi.AuditPiece, error)
}

// These calls change nothing, but are recorded like changes. POST keeps pseudonyms out of URLs.
var logRoutes = [...]route{
	{method: "POST", path: "/v1/sys/audit/readers", name: "query-readers", any: []Action{Audit}, change: true, body: true, serve: (*exchange).readers},
	{method: "POST", path: "/v1/sys/audit/seen", name: "query-seen", any: []Action{Audit}, change: true, body: true, serve: (*exchange).seen},
	{method: "POST", path: "/v1/sys/audit/export", name: "export-audit", any: []Action{Audit}, change: true, body: true, serve: (*exchange).exportLog},
}

func (x *exchange) readers() (any, error) {
	var q sysapi.ReadersQuery
	if err := x.decode(&q); err != nil {
		return nil, err
	}
	id, err := pseudonymIn("subject", q.Subject)
	if err != nil {
		return nil, err
	}
	if err := checkSpan(q.From, q.To); err != nil {
		return nil, err
	}
	return x.server.cfg.Logs.Readers(x.ctx, id, q.From, q.To), nil
}

func (x *exchange) seen() (any, error) {
	var q sysapi.SeenQuery
	if err := x.decode(&q); err != nil {
		return nil, err
	}
	if !cloakroom.ValidName(q.Principal) || q.From.IsZero() || q.To.IsZero() {
		return nil, malformed("this call needs from, to and the name of a principal")
	}
	if err := checkSpan(q.From, q.To); err != nil {
		return nil, err
	}
	var after *cloakroom.Pseudonym
	if q.After != "" {
		id, err := pseudonymIn("after", q.After)
		if err != nil {
			return nil, err
		}
		after = &id
	}
	if err := x.about(q.Principal); err != nil {
		return nil, err
	}
	if err := x.server.cfg.Logs.MaySee(x.ctx, x.call.Caller, q.Principal, q.From, q.To); err != nil {
		return nil, err
	}
	return x.server.cfg.Logs.Seen(x.ctx, q.Principal, q.From, q.To, after), nil
}

func (x *exchange) exportLog() (any, error) {
	var want sysapi.AuditExport
	if err := x.decode(&want); err != nil {
		return nil, err
	}
	if want.Offset < 0 {
		return nil, malformed("offset must not be negative")
	}
	if err := x.about(want.Node); err != nil {
		return nil, err
	}
	return answerOf(x.server.cfg.Logs.Export(x.ctx, want))
}

// about checks a name from the body, and makes it the target of the audit entry. Some
// pseudonyms have the form of a name, and a mix-up must not put one into the log.
func (x *exchange) about(name string) error {
	if _, err := cloakroom.ParsePseudonym([]byte(name)); err == nil || !cloakroom.ValidName(name) {
		return malformed("a name has 1 to 64 lower-case letters, digits, '_', '-' and '.', starts with a letter, and is not a pseudonym")
	}
	x.call.Target = name
	return nil
}

func pseudonymIn(member, text string) (cloakroom.Pseudonym, error) {
	id, err := cloakroom.ParsePseudonym([]byte(text))
	if err != nil {
		return id, malformed(member + " must be a pseudonym: a UUID of version 4")
	}
	return id, nil
}

func checkSpan(from, to time.Time) error {
	for _, t := range []time.Time{from, to} {
		if !t.IsZero() && (t.Year() < 1900 || t.Year() > 2999) {
			return malformed("from and to must lie in the years 1900 to 2999")
		}
	}
	if !to.IsZero() && !from.Before(to) {
		return malformed("from must be before to")
	}
	return nil
}

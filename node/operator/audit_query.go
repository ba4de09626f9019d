package operator

import (
	"cmp"
	"context"
	"time"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Logs answers queries from the audit logs of all nodes.
type Logs interface {
	Readers(ctx context.Context, id cloakroom.Pseudonym, from, to time.Time) sysapi.Readers
	// MaySee checks the second person's approval that Seen needs.
	MaySee(ctx context.Context, caller, principal string, from, to time.Time) error
	Seen(ctx context.Context, principal string, from, to time.Time, after *cloakroom.Pseudonym) sysapi.Seen
	Export(ctx context.Context, want sysapi.AuditExport) (sysapi.AuditPiece, error)
}

// actorLogs is an optional interface of [Logs]. It adds queries by actor, and calls other than reads.
type actorLogs interface {
	History(ctx context.Context, id cloakroom.Pseudonym, q sysapi.ReadersQuery) sysapi.Readers
	MaySeeByActor(ctx context.Context, caller string, q sysapi.SeenQuery) error
	SeenByActor(ctx context.Context, q sysapi.SeenQuery, after *cloakroom.Pseudonym) sysapi.Seen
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
	if err := cmp.Or(checkSpan(q.From, q.To), x.checkActor(q.Actor)); err != nil {
		return nil, err
	}
	x.call.Subjects = []cloakroom.Pseudonym{id}
	if logs, ok := x.server.cfg.Logs.(actorLogs); ok {
		return logs.History(x.ctx, id, q), nil
	}
	return x.server.cfg.Logs.Readers(x.ctx, id, q.From, q.To), nil
}

func (x *exchange) checkActor(actor string) error {
	if _, known := x.server.cfg.Logs.(actorLogs); actor != "" && !(known && httpspec.ValidActor(actor)) {
		return problem.Malformed(httpspec.BadActor)
	}
	return nil
}

func (x *exchange) seen() (any, error) {
	var q sysapi.SeenQuery
	if err := x.decode(&q); err != nil {
		return nil, err
	}
	if !cloakroom.ValidName(q.Principal) && q.Actor == "" || q.From.IsZero() || q.To.IsZero() {
		return nil, problem.Malformed("this call needs from, to, and the name of a principal or an actor")
	}
	err := cmp.Or(checkSpan(q.From, q.To), x.checkActor(q.Actor))
	var after *cloakroom.Pseudonym
	if err == nil && q.After != "" {
		after = new(cloakroom.Pseudonym)
		*after, err = pseudonymIn("after", q.After)
	}
	if err == nil && q.Principal != "" {
		err = x.setTarget(q.Principal)
	}
	if err != nil {
		return nil, err
	}
	seen, err := x.listPeople(q, after)
	for _, person := range seen.People {
		if id, err := pseudonymIn("id", person.ID); err == nil {
			x.call.Subjects = append(x.call.Subjects, id)
		}
	}
	return answerOf(seen, err)
}

// listPeople checks that a second person has approved the query, and runs it.
func (x *exchange) listPeople(q sysapi.SeenQuery, after *cloakroom.Pseudonym) (seen sysapi.Seen, err error) {
	logs := x.server.cfg.Logs
	if q.Actor != "" {
		if err = logs.(actorLogs).MaySeeByActor(x.ctx, x.call.Caller, q); err == nil {
			seen = logs.(actorLogs).SeenByActor(x.ctx, q, after)
		}
	} else if err = logs.MaySee(x.ctx, x.call.Caller, q.Principal, q.From, q.To); err == nil {
		seen = logs.Seen(x.ctx, q.Principal, q.From, q.To, after)
	}
	return seen, err
}

func (x *exchange) exportLog() (any, error) {
	var want sysapi.AuditExport
	if err := x.decode(&want); err != nil {
		return nil, err
	}
	if want.Offset < 0 {
		return nil, problem.Malformed("offset must not be negative")
	}
	if err := x.setTarget(want.Node); err != nil {
		return nil, err
	}
	return answerOf(x.server.cfg.Logs.Export(x.ctx, want))
}

// setTarget checks a name from the body, and makes it the target of the audit entry. It refuses a pseudonym:
// some have the form of a name, and a caller's mix-up must not put one into the log.
func (x *exchange) setTarget(name string) error {
	if _, err := cloakroom.ParsePseudonym([]byte(name)); err == nil || !cloakroom.ValidName(name) {
		return problem.Malformed("a name has 1 to 64 lower-case letters, digits, '_', '-' and '.', starts with a letter, and is not a pseudonym")
	}
	x.call.Target = name
	return nil
}

func pseudonymIn(member, text string) (cloakroom.Pseudonym, error) {
	id, err := cloakroom.ParsePseudonym([]byte(text))
	if err != nil {
		return id, problem.Malformed(member + " must be a pseudonym: a UUID of version 4")
	}
	return id, nil
}

func checkSpan(from, to time.Time) error {
	for _, t := range []time.Time{from, to} {
		if !t.IsZero() && (t.Year() < 1900 || t.Year() > 2999) {
			return problem.Malformed("from and to must lie in the years 1900 to 2999")
		}
	}
	if !to.IsZero() && !from.Before(to) {
		return problem.Malformed("from must be before to")
	}
	return nil
}

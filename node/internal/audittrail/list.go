package audittrail

import (
	"context"
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// List returns one page of the people whom a principal or an actor has read or changed, at any node. after is nil
// for the first page. With q.Search, it has no time limit, and may return only the progress. It does not check
// permissions.
func (t *Trail) List(
	ctx context.Context, caller string, q sysapi.SeenQuery, after *cloakroom.Pseudonym,
) (sysapi.Seen, error) {
	if q.Search == "" {
		return t.list(ctx, q, after, nil), nil
	}
	q.From = q.From.UTC()
	q.To = q.To.UTC()
	key := fmt.Sprintf("%q %#v", caller, q) // not only q.Search, or an approved query could fetch the result of another
	seen, unfinished, err := t.listJobs.poll(ctx, key, func(ctx context.Context, p *progress) (sysapi.Seen, error) {
		return t.list(ctx, q, after, p), nil
	})
	if unfinished != nil {
		seen = sysapi.Seen{
			People:        []sysapi.SeenPerson{},
			Progress:      unfinished,
			AuditCoverage: sysapi.AuditCoverage{Logs: []string{}, Gaps: []sysapi.AuditGap{}},
		}
	}
	return seen, err
}

// Seen is [Trail.List] for the people whom a principal has read, within the time of one call.
func (t *Trail) Seen(
	ctx context.Context, principal string, from, to time.Time, after *cloakroom.Pseudonym,
) sysapi.Seen {
	return t.list(ctx, sysapi.SeenQuery{Principal: principal, From: from, To: to}, after, nil)
}

// SeenByActor is like [Trail.Seen] for the people whom an actor has read or changed.
func (t *Trail) SeenByActor(ctx context.Context, q sysapi.SeenQuery, after *cloakroom.Pseudonym) sysapi.Seen {
	return t.list(ctx, q, after, nil)
}

func (t *Trail) list(ctx context.Context, q sysapi.SeenQuery, after *cloakroom.Pseudonym, p *progress) sysapi.Seen {
	query := audit.Query{
		Span:      audit.Span{From: q.From, To: q.To},
		Principal: q.Principal,
		Actor:     q.Actor,
		Address:   q.Address,
		Changes:   q.Changes,
	}
	req := &request{Query: query, After: after, Addresses: true, progress: p}
	if q.Actor != "" || q.Changes {
		req.Query.History = true
		req.Limit = t.rows(seenPersonBytes + actionsBytes)
	} else {
		req.Query.Refused = after == nil
		req.Limit = t.rows(seenPersonBytes)
	}
	found, c := t.askAll(ctx, req)
	if q.Principal != "" && t.cluster.Directory().PrincipalNamed(q.Principal) == nil {
		c.gap("", "the cluster knows no principal of this name") // not an error: a recovery can lose a principal
	}
	if req.listsAllWrites() && !t.cluster.Directory().Features().AllWritesListed() {
		c.gap("", "the upgrade is not finished, and nodes of 0.12.0 list no claims, and new people only until a loss is accepted")
	}
	seen := sysapi.Seen{
		People:        make([]sysapi.SeenPerson, len(found.People)),
		RefusedActors: found.Refused,
		ChangesExist:  req.Query.Refused && c.changed,
		AuditCoverage: c.AuditCoverage,
	}
	for i, s := range found.People {
		seen.People[i] = sysapi.SeenPerson{
			ID:      s.ID.String(),
			First:   time.UnixMicro(s.First).UTC(),
			Last:    time.UnixMicro(s.Last).UTC(),
			Fields:  s.Fields,
			Actions: s.Actions,

			Addresses:     s.Addresses,
			MoreAddresses: s.MoreAddresses,
		}
		if found.More {
			seen.Next = seen.People[i].ID
		}
	}
	return seen
}

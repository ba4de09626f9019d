package admin

import (
	"context"
	"net/netip"
	"time"

	"cloakroom"
	"cloakroom/internal/httpspec"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

func handleAudit(mux *operator.Mux, service func() *Service) {
	operator.Handle(mux, sysapi.AuditHeads, func(context.Context, *operator.Call, none) (sysapi.AuditHeadList, error) {
		return service().trail.Heads(), nil
	})
	operator.Handle(mux, sysapi.AuditAcceptLoss, func(ctx context.Context, call *operator.Call, req sysapi.AuditLosses) (none, error) {
		if err := setTarget(call, req.Node); err != nil {
			return none{}, err
		}
		return none{}, service().trail.AcceptLoss(ctx, call.Caller, req)
	})
	operator.Handle(mux, sysapi.AuditReaders, func(ctx context.Context, call *operator.Call, query sysapi.ReadersQuery) (sysapi.Readers, error) {
		id, err := pseudonymIn("subject", query.Subject)
		if err == nil {
			err = checkSpan(query.From, query.To)
		}
		if err == nil {
			err = checkActor(query.Actor)
		}
		if err != nil {
			return sysapi.Readers{}, err
		}
		call.Subjects = []cloakroom.Pseudonym{id}
		return service().trail.History(ctx, id, query), nil
	})
	operator.Handle(mux, sysapi.AuditSeen, func(ctx context.Context, call *operator.Call, query sysapi.SeenQuery) (sysapi.Seen, error) {
		return service().seen(ctx, call, query)
	})
	operator.Handle(mux, sysapi.AuditRead, func(ctx context.Context, call *operator.Call, req sysapi.AuditExport) (sysapi.AuditPiece, error) {
		if req.Offset < 0 {
			return sysapi.AuditPiece{}, problem.Malformed("offset must not be negative")
		}
		if req.Log != "" && !cloakroom.ValidName(req.Log) {
			return sysapi.AuditPiece{}, problem.Malformed("log must be the name of a node")
		}
		if err := setTarget(call, req.Node); err != nil {
			return sysapi.AuditPiece{}, err
		}
		return service().trail.Export(ctx, req)
	})
	operator.Handle(mux, sysapi.CanariesList, func(_ context.Context, _ *operator.Call, _ none) (sysapi.CanaryList, error) {
		return sysapi.CanaryList{Canaries: service().trail.Canaries()}, nil
	})
	operator.Handle(mux, sysapi.CanariesAdd, func(ctx context.Context, call *operator.Call, req sysapi.AddCanary) (none, error) {
		id, err := pseudonymIn("subject", req.Subject)
		if err == nil {
			err = setTarget(call, req.Name)
		}
		if err == nil {
			err = service().trail.MayAddCanary(ctx, call.Caller, id, req.Canary)
		}
		if err != nil {
			return none{}, err
		}
		call.Subjects = []cloakroom.Pseudonym{id}
		return none{}, service().trail.AddCanary(ctx, id, req.Canary)
	})
	operator.Handle(mux, sysapi.CanariesRemove, func(ctx context.Context, call *operator.Call, _ none) (none, error) {
		return none{}, service().trail.RemoveCanary(ctx, call.Target)
	})
}

// seen checks a query and a second person's approval of it, and runs it.
func (s *Service) seen(ctx context.Context, call *operator.Call, q sysapi.SeenQuery) (seen sysapi.Seen, err error) {
	namesSomebody := cloakroom.ValidName(q.Principal) || q.Actor != ""
	listsAllWrites := q.Changes && q.Principal == ""
	if !(namesSomebody || listsAllWrites) || q.From.IsZero() || q.To.IsZero() {
		return seen, problem.Malformed("this call needs from, to, and the name of a principal or an actor, or changes")
	}
	if q.Address != "" {
		address, err := netip.ParseAddr(q.Address)
		if err != nil {
			return seen, problem.Malformed("address must be one IP address, without a port")
		}
		q.Address = address.Unmap().String() // as the log spells it
	}
	if err := checkSpan(q.From, q.To); err != nil {
		return seen, err
	}
	if err := checkActor(q.Actor); err != nil {
		return seen, err
	}
	var after *cloakroom.Pseudonym
	if q.After != "" {
		id, err := pseudonymIn("after", q.After)
		if err != nil {
			return seen, err
		}
		after = &id
	}
	if q.Principal != "" {
		if err := setTarget(call, q.Principal); err != nil {
			return seen, err
		}
	}
	switch {
	case q.Changes:
		err = s.trail.MayListChanged(ctx, call.Caller, q)
	case q.Actor != "":
		err = s.trail.MaySeeByActor(ctx, call.Caller, q)
	default:
		err = s.trail.MaySee(ctx, call.Caller, q.Principal, q.From, q.To)
	}
	if err != nil {
		return seen, err
	}
	seen, err = s.trail.List(ctx, call.Caller, q, after)
	for _, person := range seen.People {
		if id, err := pseudonymIn("id", person.ID); err == nil {
			call.Subjects = append(call.Subjects, id)
		}
	}
	return seen, err
}

func checkActor(actor string) error {
	if actor != "" && !httpspec.ValidActor(actor) {
		return problem.Malformed(httpspec.BadActor)
	}
	return nil
}

// setTarget checks a name from the body, and makes it the target of the audit entry. It refuses a pseudonym:
// some have the form of a name, and a caller's mix-up must not put one into the log.
func setTarget(call *operator.Call, name string) error {
	if _, err := cloakroom.ParsePseudonym([]byte(name)); err == nil || !cloakroom.ValidName(name) {
		return problem.Malformed("a name has 1 to 64 lower-case letters, digits, '_', '-' and '.', starts with a letter, and is not a pseudonym")
	}
	call.Target = name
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

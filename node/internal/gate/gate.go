// Package gate authorizes calls, charges budgets and writes audit entries, for the API port and the operator port.
//
// A handler first calls [Entry.Authorize], which decides on the request alone. It may then look people up. It
// calls [Gate.Record] before it answers a read, or [Gate.Intent] and [Gate.Finish] around a change. Record and
// Intent refuse a call that was not authorized, and charge one whose action reads values, so a handler cannot
// skip either step.
package gate

import (
	"cmp"
	"context"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/problem"
	"cloakroom/node/audit"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/budget"
	"cloakroom/node/internal/policy"
	"cloakroom/node/record"
)

// Gate charges and audits calls. It is safe for concurrent use. Calls without people and actor need only Log.
type Gate struct {
	Log     *audit.Log
	Trail   *audittrail.Trail
	Budgets *budget.Limiter
	Records *record.Codec

	scratch sync.Pool // pool of *chargeScratch
}

// Entry is the audit entry of one call, with the steps that the call has passed.
type Entry struct {
	audit.Entry

	// ActorText is the header Cloakroom-Actor. The log gets it only in encrypted form.
	ActorText    []byte
	BudgetKey    []byte // see package budgetkey
	ActorBudgets []directory.Budget
	// Subjects are the people whom a call is about, if it shows none of their values.
	Subjects []cloakroom.Pseudonym
	// Denial says why Authorize has refused the call.
	Denial policy.Denial
	// Core learns when the call waits for the audit log. It may be nil.
	Core Core

	action      actions.Action
	budgets     []directory.Budget
	authorized  bool
	showsFields bool // the call may show fields, so the entry names its people
	charged     bool
	people      int  // number of people charged to the budget
	begun       bool // the call's intent is in the log
}

// Core is a call's turn for the processor.
type Core interface {
	BeginAudit()
	EndAudit()
}

const (
	outcomeOK     = "ok"
	outcomeIntent = "intent"
)

// Authorize decides whether a grant covers r at the time now, in Unix seconds. It may be called again, for
// example under a newer schema. The last decision counts.
func (e *Entry) Authorize(
	grant *policy.Grant, budgets []directory.Budget, r *policy.Request, now int64,
) (policy.Decision, error) {
	r.HasActor = len(e.ActorText) > 0
	decision, err := policy.Decide(grant, r, now)
	e.Denial = policy.Denial{}
	if err != nil {
		e.Denial = policy.Explain(grant, r, now)
	}
	e.action = r.Action
	e.budgets = budgets
	e.authorized = err == nil
	e.showsFields = decision.Form != policy.Unnamed
	return decision, err
}

// hasBudgets reports whether the call counts against a budget of its principal or of its actor.
func (e *Entry) hasBudgets() bool { return len(e.budgets) > 0 || len(e.ActorBudgets) > 0 }

// Needs returns the action of the last call of Authorize, or else the action in the audit entry.
func (e *Entry) Needs() actions.Action { return cmp.Or(e.action, actions.Action(e.Action)) }

// Record audits a call that changes nothing. The call may answer only if Record returns nil. shown are the people
// in the answer. targets are the first pseudonyms of the secondary pseudonyms among them.
//
// The entry is written even if ctx has ended, because a read may have spent its time waiting for a failed shard.
// The log has its own timeout.
func (g *Gate) Record(ctx context.Context, e *Entry, shown, targets []cloakroom.Pseudonym) error {
	if err := g.admit(ctx, e, shown); err != nil {
		return err
	}
	e.Outcome = outcomeOK
	if !e.showsFields {
		return g.write(context.Background(), e)
	}
	if err := g.encryptActor(e); err != nil {
		return err
	}
	if e.Core != nil {
		e.Core.BeginAudit()
		defer e.Core.EndAudit()
	}
	return g.Trail.Record(&e.Entry, shown, targets)
}

// encryptActor puts e.ActorText, which says on whose behalf the call is made, into the audit entry in encrypted form,
// unless it is there already.
func (g *Gate) encryptActor(e *Entry) (err error) {
	if len(e.ActorText) == 0 || e.Actor != (audit.Actor{}) {
		return nil
	}
	actor, err := g.Trail.EncryptActor(e.ActorText)
	if err == nil {
		e.Actor = actor
	}
	return err
}

// write appends the entry to the audit log, with its actor and its subjects. It checks and charges nothing.
func (g *Gate) write(ctx context.Context, e *Entry) error {
	if err := g.encryptActor(e); err != nil {
		return err
	}
	if e.Core != nil {
		e.Core.BeginAudit()
		defer e.Core.EndAudit()
	}
	if e.Subjects != nil {
		return g.Trail.Write(ctx, &e.Entry, e.Subjects)
	}
	return g.Log.Write(ctx, &e.Entry)
}

// admit checks that a call was authorized, and charges it if it reads values and has not paid for shown yet. It
// audits a refusal.
func (g *Gate) admit(ctx context.Context, e *Entry, shown []cloakroom.Pseudonym) error {
	if !e.authorized {
		return g.refuse(e, cloakroom.ErrDenied)
	}
	paid := e.charged && len(shown) <= e.people
	if paid || !actions.Has(e.action, actions.ReadsValues) {
		return nil
	}
	var err error
	if len(shown) == 0 {
		// An empty result is charged as one new person, or a caller over its budget could still learn who exists.
		err = g.Charge(ctx, e, cloakroom.Pseudonym(e.RequestID))
	} else {
		err = g.Charge(ctx, e, shown...)
	}
	if err != nil {
		return g.refuse(e, err)
	}
	return nil
}

// refuse audits a refusal and returns it. If the entry cannot be written, it returns that error instead.
func (g *Gate) refuse(e *Entry, refusal error) error {
	e.Found = 0
	e.Missing = 0
	if err := g.Write(context.Background(), e, problem.Outcome(refusal)); err != nil {
		return err
	}
	return refusal
}

// Intent audits a change before it is made. The call may make it only if Intent returns nil.
func (g *Gate) Intent(ctx context.Context, e *Entry) error { return g.Write(ctx, e, outcomeIntent) }

// Finish audits the outcome of a change, and returns err. If a successful change cannot be audited, it returns
// [cloakroom.ErrOutcomeUnknown], because the log then shows only the intent.
func (g *Gate) Finish(e *Entry, err error) error {
	if err == nil && e.Missing == 0 {
		e.Found = e.Asked
	}
	auditErr := g.Write(context.Background(), e, problem.Outcome(err))
	if err == nil && auditErr != nil {
		return cloakroom.ErrOutcomeUnknown
	}
	return err
}

// Write audits an outcome: "intent", "ok" or the name of a problem. Entries without a principal are rate-limited,
// so that unauthenticated callers cannot fill the log.
func (g *Gate) Write(ctx context.Context, e *Entry, outcome string) error {
	if e.Principal == "" {
		e.Outcome = outcome
		_, err := g.Log.WriteBounded(ctx, "", &e.Entry)
		return err
	}
	proceeds := outcome == outcomeIntent || outcome == outcomeOK
	if proceeds && !e.begun {
		if err := g.admit(ctx, e, nil); err != nil {
			return err
		}
		e.begun = outcome == outcomeIntent
	}
	e.Outcome = outcome
	err := g.write(ctx, e)
	if outcome == outcomeIntent && err != nil && ctx.Err() != nil {
		// The call has stopped waiting and gives up, but its intent still reaches the log.
		e.Outcome = problem.Outcome(err)
		_ = g.write(context.Background(), e) // the call fails anyway
	}
	return err
}

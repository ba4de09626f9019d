// Package write stores subjects. [Writer.Write] takes a deposit, put, patch, upsert or batch through these stages,
// each but audit in the file of its name:
//
//	authorize  check every item against the caller's grant
//	validate   check every value against the schema
//	load       read the stored state that the write builds on, and draw pseudonyms
//	derive     derive the keys of slow values, and then start again
//	encrypt    turn every item into a command with encrypted records
//	charge     count the stored people who change against the caller's budgets
//	audit      record the intent
//	replicate  reserve unique values, and propose the commands to their shards
//	answer     record the outcome
//
// If a shard refuses a command because the schema or the subject has changed, one loop repeats the stages up to
// replicate. upsert.go and unique*.go hold what logins and unique fields add to the stages, and repeat.go what a
// repeated idempotency key adds. guess.go records the outcomes that depend on a stored value. claim.go ends the
// provisional state of a subject, and move.go moves values from a provisional subject.
package write

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/actions"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/scan"
	"cloakroom/node/internal/subjects/internal/slow"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/unique"
	"cloakroom/node/record"
	"cloakroom/securemem/keyring"
)

// Writer stores subjects. Every exported field is required. It is safe for concurrent use.
type Writer struct {
	Cluster  *cluster.Cluster
	Records  *record.Codec
	Keys     *keyring.Keyring
	Access   *access.Control
	Gate     *gate.Gate
	Store    *store.Store
	Flags    *flags.Manager
	Searcher *scan.Searcher
	Slow     *slow.Queue
	Reads    *wait.Reads
	Logger   *slog.Logger
	Now      func() time.Time
	Random   io.Reader
	// Relink makes a source lead to its lost person again, and reports whether to look it up once more.
	Relink func(ctx context.Context, source *api.Source, handle cloakroom.RecordToken) (again bool, _ error)

	workspaces workspaces
}

// Operation says what kind of write a request is.
type Operation struct {
	Action  actions.Action // Deposit replaces a subject, and Update changes some of its fields
	Batch   bool           // each item has its own result, and a fault names its item
	Creates bool           // an item without an id may not replace a subject
	Receipt bool           // the caller gets a receipt for the fields that a patch removes

	IfAbsent    bool // an item whose subject exists is refused with [cloakroom.ErrVersion]
	KeepOmitted bool // a put keeps the fields that its item omits

	Source     *api.Source // names the subject of an upsert
	KeepValues bool        // an upsert adds only the fields that the subject lacks
	Fill       bool        // with KeepValues: it does so even if the subject has a pseudonym in the domain

	moved bool // the patch removes values that another subject has now, so it is no erasure

	// FieldNames is set by a successful write to the fields that its items name.
	FieldNames []string
	// LastRules is set by a successful write to the rules of its last attempt, from which FieldNames come.
	LastRules *access.Rules
}

// Write stores the items and fills results, which must have the same length. The items point into the guarded
// request body. The write does not copy their values.
func (wr *Writer) Write(ctx context.Context, req *api.WriteRequest, op *Operation, items []api.Deposit,
	results []api.Deposited) error {
	w := wr.begin(req, op, items, results)
	defer w.end()
	err := w.attempt(ctx)
	for retries := 0; retries < store.MaxRetries && w.shouldRetry(ctx, err, retries); retries++ {
		if err = w.refreshRules(ctx, err); err == nil {
			err = w.attempt(ctx)
		}
	}
	err = w.settleRepeats(ctx, err)
	if err := w.answer(ctx, err); err != nil {
		return err
	}
	return w.removeMoved(ctx)
}

// attempt takes the pending items through every stage once.
func (w *write) attempt(ctx context.Context) error {
	w.yield()
	if err := w.authorize(); err != nil {
		return err
	}
	w.yield()
	if err := w.convertPhones(ctx); err != nil {
		return err
	}
	if err := w.validate(); err != nil {
		return err
	}
	w.yield()
	w.loaded = true
	if err := w.load(ctx); err != nil {
		return err
	}
	if err := w.derive(ctx); err != nil {
		return err
	}
	if err := w.encrypt(); err != nil {
		return err
	}
	if err := w.charge(ctx); err != nil {
		return err
	}
	if err := w.audit(ctx); err != nil {
		return err
	}
	return w.replicate(ctx)
}

// audit records the intent of the write, before its first proposal.
func (w *write) audit(ctx context.Context) error {
	if w.audited {
		return nil
	}
	w.entry.Subjects = make([]cloakroom.Pseudonym, len(w.drafts))
	var cleared policy.Fields
	for i := range w.drafts {
		w.entry.Subjects[i] = w.drafts[i].callerID
		cleared = cleared.Or(w.drafts[i].cleared)
	}
	w.entry.Cleared = w.rules.Names(cleared)
	w.auditErr = w.Gate.Intent(ctx, &w.entry)
	w.audited = true
	return w.auditErr
}

// shouldRetry reports whether another attempt may succeed after err. Before the first proposal, that is so only
// after a derivation, or if the request needs a schema that this node has not seen yet.
func (w *write) shouldRetry(ctx context.Context, err error, retries int) bool {
	if errors.Is(err, errDerived) {
		return true
	}
	if !w.audited {
		return retries == 0 && w.Access.SchemaOutdated(ctx, w.rules, err)
	}
	patchRaced := w.Action == actions.Update && !w.req.HasIfMatch && errors.Is(err, cloakroom.ErrVersion)
	return patchRaced || retryable(err)
}

// refreshRules moves the write to the newest rules, after an attempt failed with cause. It looks the grant up
// again too, because the numbers of its purposes and fields depend on the schema.
func (w *write) refreshRules(ctx context.Context, cause error) error {
	w.retry = w.audited
	needsNewerSchema := !w.audited && !errors.Is(cause, errDerived) // see shouldRetry
	if needsNewerSchema || errors.Is(cause, cloakroom.ErrStaleSchema) {
		w.Access.AwaitSchema(ctx, w.rules)
	}
	c, known := w.caller.Under(w.Access.Rules())
	if !known {
		return cloakroom.ErrDenied // the bearer token was revoked in the meantime
	}
	w.caller = c
	w.rules = c.Rules
	return nil
}

// retryable reports whether err means that nothing was written and another attempt may succeed.
func retryable(err error) bool {
	return store.Retryable(err) || errors.Is(err, unique.ErrContended)
}

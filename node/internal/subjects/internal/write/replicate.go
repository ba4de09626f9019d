package write

import (
	"context"
	"errors"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/unique"
)

// replicate proposes the pending items to their shards, and fills in their results. [write.withReservations] is needed
// not only for unique fields: it also refuses people who await erasure, and resets what an earlier attempt has
// reserved.
func (w *write) replicate(ctx context.Context) error {
	if w.answerKnown() {
		return w.results[0].Err
	}
	if len(w.rules.Unique) > 0 || w.retry || w.rules.View.Flags.Count(directory.ScheduledErasure) > 0 {
		return w.withReservations(ctx, func() error { return w.proposeAll(ctx) })
	}
	return w.proposeAll(ctx)
}

// proposeAll hands the commands to their shards, in parallel.
func (w *write) proposeAll(ctx context.Context) error {
	commands := resize(&w.space.commands, len(w.drafts))
	if !w.Batch {
		at, err := w.proposeGroup(ctx, []int{0}, commands)
		w.reached(at)
		return err
	}
	order := w.pendingByShard()
	if len(order) == 0 {
		return nil
	}
	var wait sync.WaitGroup
	var last chan struct{} // closed when the latest group has its answer
	var errs [cloakroom.MaxShards]error
	var ends [cloakroom.MaxShards]cloakroom.Index
	groups := 0
	proposed := 0 // items since the last pause
	for len(order) > 0 {
		if proposed >= bulkItems {
			w.stagger(last)
			proposed = 0
		}
		shard := w.drafts[order[0]].shard
		end := slices.IndexFunc(order, func(i int) bool { return w.drafts[i].shard != shard })
		if end < 0 {
			end = len(order)
		}
		group := order[:end]
		scratch := commands[:end]
		at := &ends[groups]
		failed := &errs[groups]
		answered := make(chan struct{})
		last = answered
		wait.Go(func() { // ends with the shard's answer or ctx
			*at, *failed = w.proposeGroup(ctx, group, scratch)
			close(answered)
		})
		order = order[end:]
		commands = commands[end:]
		groups++
		proposed += end
	}
	wait.Wait()
	for _, at := range ends[:groups] {
		w.reached(at)
	}
	return batchError(errs[:groups])
}

// pendingByShard returns the positions of the pending items, sorted by shard. The items of one shard keep
// their order.
func (w *write) pendingByShard() []int {
	var next [cloakroom.MaxShards + 1]int
	for i := range w.drafts {
		if w.pending(i) {
			next[w.drafts[i].shard+1]++
		}
	}
	for shard := range cloakroom.MaxShards {
		next[shard+1] += next[shard]
	}
	order := make([]int, next[cloakroom.MaxShards])
	for i := range w.drafts {
		if shard := w.drafts[i].shard; w.pending(i) {
			order[next[shard]] = i
			next[shard]++
		}
	}
	return order
}

// batchError combines the errors of a batch's shards. A retryable error comes first. Otherwise it returns nil
// if any shard applied its items or may have, because each item then reports its own result.
func batchError(errs []error) error {
	for _, err := range errs {
		if retryable(err) {
			return err
		}
	}
	for _, err := range errs {
		if err == nil || errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			return nil
		}
	}
	return errs[0]
}

// proposeGroup proposes the items of one shard, fills in their results, and returns the log index of the
// proposal. It returns an error that all items share, or a retryable error of one item. commands is scratch
// space for one command per item.
func (w *write) proposeGroup(ctx context.Context, group []int, commands []command.Command) (cloakroom.Index, error) {
	for i, at := range group {
		commands[i] = w.drafts[at].command
	}
	var results []command.Result
	var end cloakroom.Index
	shard := w.drafts[group[0]].shard
	err := w.unread[shard]
	if err == nil {
		results, end, err = w.Cluster.Propose(ctx, shard, commands)
	}
	if err != nil {
		for _, at := range group {
			w.results[at] = api.Deposited{ID: w.drafts[at].callerID, Err: err}
			if w.drafts[at].refusal != nil {
				w.results[at].Err = unwritten(err)
			}
		}
		return end, err
	}
	var stale error
	for i, at := range group {
		w.setResult(at, &commands[i], w.drafts[at].asErased(results[i]))
		if retryable(w.results[at].Err) {
			stale = w.results[at].Err
		}
	}
	if !w.Batch {
		return end, w.results[0].Err
	}
	return end, stale
}

// setResult turns a shard's result into the result of the item at pos.
// It sets [store.ErrChanged] if the subject is not as the command assumed, which makes the caller retry the item.
func (w *write) setResult(pos int, c *command.Command, result command.Result) {
	d := &w.drafts[pos]
	createOnly := c.Flags&command.CreateOnly != 0
	d.repeat = repeatOf(result.Code)
	repeatedCreate := createOnly && d.repeat != noRepeat
	d.foundNoRecord = createOnly && result.Code == command.Created
	out := api.Deposited{
		ID:      d.callerID,
		Version: result.Version,
		Created: result.Code == command.Created || repeatedCreate,
		Err:     result.Err(c.Kind),
	}
	if result.Code == command.Exists && w.key.given && createOnly && !w.items[pos].HasID {
		// The id derives from the idempotency key, so this is the caller's own earlier deposit, which has
		// changed since. Repeat its answer without writing again.
		d.repeat = unknownBody
		out.Version = c.Version
		out.Created = true
		out.Err = nil
	}
	idTaken := result.Code == command.Exists || result.Code == command.IsSecondary
	switch refusal := w.outOfBounds(pos, result); {
	case refusal != nil:
		out.Err = refusal
	case result.Code == command.Unreserved:
		out.Err = d.refusal
		if out.Err == nil {
			out.Err = unique.ErrContended
		}
		d.existing = result.Version != cloakroom.Version{}
	case result.Code == command.VersionMismatch && d.versionPinned:
		out.Err = unique.ErrContended
		d.raced = true
	case result.Code == command.Claimed && w.Action == actions.Update:
		out.Err = store.ErrChanged
	case w.person != nil:
		w.person.setResult(c, result, &out)
		if c.Kind == command.Bind { // the first write has stored its pseudonym, so its body would need no bind
			d.repeat = noRepeat
		}
	case w.IfAbsent && w.items[pos].HasID && idTaken:
		out.Err = cloakroom.ErrVersion
	case result.Code == command.IsSecondary, result.Code == command.NotFound && c.Flags&command.ReplaceOnly != 0:
		out.Err = store.ErrChanged
	}
	w.results[pos] = out
}

// outOfBounds returns an error if a put met a subject that its caller must not replace. Outside the grant's
// domains, an erased person, a secondary pseudonym and a living person all give the same error.
func (w *write) outOfBounds(pos int, result command.Result) error {
	_, followed := w.targets[pos] // the caller named a secondary pseudonym in its own domain
	met := result.Code == command.Erased || result.Code == command.IsSecondary || result.Code == command.Exists
	if !met || followed || w.person != nil || !w.items[pos].HasID || w.Action == actions.Update {
		return nil
	}
	foreign := !w.caller.Grant.Domains.Has(result.Domain)
	conditional := w.req.HasIfMatch || w.IfAbsent
	visiblyErased := !foreign && result.Code == command.Erased
	switch {
	case foreign && conditional:
		return cloakroom.ErrVersion
	case w.caller.AddsOnly && !visiblyErased && !w.IfAbsent:
		return errAddsOnlyTaken
	case foreign:
		return cloakroom.ErrConflict
	}
	return nil
}

// reached records the log index of the write in one shard. It replaces that of an earlier attempt.
func (w *write) reached(at cloakroom.Index) {
	if at.Index == 0 {
		return // the proposal failed, so at names no shard either
	}
	for i := range w.at {
		if w.at[i].Shard == at.Shard {
			w.at[i] = at
			return
		}
	}
	w.at = append(w.at, at)
}

package subjects

import (
	"errors"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/unique"
	"cloakroom/node/policy"
	"cloakroom/node/record"
)

// write is the state of one write request, for one subject or many. Its items point into the guarded request
// body, and do not copy the values.
type write struct {
	req    *api.Request
	caller *caller
	rules  *rules
	action policy.Action
	entry  *gate.Entry
	key    idempotency
	base   command.SubjectRecord // PATCH: what the change builds on
	waits  []cloakroom.Index     // PATCH: the writes that it must build on

	expected cloakroom.Version // with If-Match: the version that the shard must find
	baseTime uint64            // PATCH: of the shard when base was read, unix milliseconds

	items   []api.Deposit
	results []api.Deposited
	batch   bool // a fault names its item
	creates bool // POST: no item may replace a subject
	retry   bool // not the first attempt; see [write.pending]

	person *person // of an upsert

	// targets holds, by position, the subject of each item whose id is an alias.
	targets map[int]found

	unread map[cloakroom.ShardID]error // shards that did not answer a read before the proposal

	drafts []draft
	space  *workspace
	named  policy.Fields     // fields that some item names
	at     []cloakroom.Index // the log index of the write in each of its shards
}

// wipe clears the pseudonyms of a write that is over. The items of a batch are the caller's,
// and the drafts are wiped with their workspace.
func (w *write) wipe() {
	var none cloakroom.Pseudonym
	if !w.batch {
		clear(w.items)
	}
	if w.person != nil {
		w.person.ID, w.person.answer = none, none
	}
}

// draft is an item that is being turned into a command.
type draft struct {
	id      cloakroom.Pseudonym // under which the records are stored
	answer  cloakroom.Pseudonym // the pseudonym that the caller sees
	domain  cloakroom.Domain    // of answer
	shard   cloakroom.ShardID
	command command.Command
	values  []value // one for each field of the item, in the same order
	bytes   int     // size of the encrypted records

	// For unique fields.
	refused bool // this attempt does not propose it
	guarded bool // it expects a version only because a unique value is unchanged
	raced   bool // that version was wrong once, so it now reserves its values
}

// value is the state of one field of an item.
type value struct {
	field    *field        // set by [write.check]
	header   record.Header // first of the replaced value; after [write.draft], of the new one
	replaces bool          // an unexpired value is being replaced
}

// makeDrafts allocates a draft for every item, with a value for each of its fields.
func (w *write) makeDrafts() {
	w.drafts = resize(&w.space.drafts, len(w.items))
	total := 0
	for i := range w.items {
		total += len(w.items[i].Fields)
	}
	values := resize(&w.space.values, total)
	for i := range w.items {
		n := len(w.items[i].Fields)
		w.drafts[i].values, values = values[:n], values[n:]
	}
}

// person is the subject of an upsert, whom the caller names by a source. The source's handle is a storage token
// derived from issuer and name (node/record). The encrypted pseudonym is stored under it.
type person struct {
	source *api.Source
	keep   bool // a known person keeps the fields that it has

	sourcePath                     // with the pseudonym that was drawn, if the person is new
	now        personState         // of a known person; read only for keep
	domain     cloakroom.Domain    // asked for
	answer     cloakroom.Pseudonym // in that domain
	bound      bool                // that pseudonym is there already
	links      [2]command.Link     // memory for those of the command
}

// errStateChanged means that the shard's state differs from the one that the write was prepared for: the
// pseudonym is an alias, a handle was bound, or the subject has gone. Nothing was written, and the write is
// retried. A caller sees this error only after writeRetries retries.
var errStateChanged = fmt.Errorf("the subject is elsewhere: %w", cloakroom.ErrConflict)

// retryable reports whether the write should be retried after err. That includes a version conflict of a patch
// without If-Match.
func (w *write) retryable(err error) bool {
	return retryable(err) ||
		w.action == policy.Update && !w.req.HasIfMatch && errors.Is(err, cloakroom.ErrVersion)
}

// retryable reports whether err means that nothing was written and another attempt may succeed.
func retryable(err error) bool {
	return errors.Is(err, cloakroom.ErrStaleSchema) || errors.Is(err, errStateChanged) || errors.Is(err, unique.ErrContended)
}

// begun reports whether some item was written, or may have been.
func (w *write) begun() bool {
	return slices.ContainsFunc(w.results, func(r api.Deposited) bool {
		return r.Err == nil || errors.Is(r.Err, cloakroom.ErrOutcomeUnknown)
	})
}

// refuseRest fails the pending items with err.
func (w *write) refuseRest(err error) {
	for i := range w.results {
		if w.pending(i) {
			w.results[i].Err = err
		}
	}
}

// pending reports whether item i must be proposed. A retry of a batch repeats only the items with a retryable
// error. Repeating the others could create subjects whose pseudonyms nobody learns, or undo a later change.
func (w *write) pending(i int) bool {
	return !w.retry || !w.batch || retryable(w.results[i].Err)
}

// noteUnread makes the items of a shard fail with err.
func (w *write) noteUnread(shard cloakroom.ShardID, err error) {
	if w.unread == nil {
		w.unread = make(map[cloakroom.ShardID]error)
	}
	w.unread[shard] = err
}

// faultItem returns the Item of a fault about item i: i in a batch, and -1 otherwise.
func (w *write) faultItem(i int) int {
	if w.batch {
		return i
	}
	return -1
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

// noteTarget records f as the target of item i if the item's id is an alias.
func (w *write) noteTarget(i int, f found) {
	if f.id == w.items[i].ID {
		delete(w.targets, i)
		return
	}
	if w.targets == nil {
		w.targets = make(map[int]found)
	}
	w.targets[i] = f
}

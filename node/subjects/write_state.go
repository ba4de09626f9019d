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

// write carries one deposit, of one subject or many, through its gates. It
// aliases the values in the guarded request only until they are sealed.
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
	retry   bool // only what [write.pending] says is still to do

	person *person // of an upsert

	// mains are the pseudonyms that the subjects of those items were made with
	// whose id is an alias.
	mains map[int]found

	unread map[cloakroom.ShardID]error // shards that did not answer [write.recall]

	drafts []draft
	space  *workspace
	named  policy.Fields     // fields that some item names
	at     []cloakroom.Index // where the shards' histories stand after it, each shard once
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

// draft is one item on its way to a shard.
type draft struct {
	id      cloakroom.Pseudonym // its records are kept under
	answer  cloakroom.Pseudonym // the caller knows it by
	domain  cloakroom.Domain    // of answer
	shard   cloakroom.ShardID
	command command.Command
	values  []value // one for each field of the item, in the same order
	bytes   int     // of its sealed records

	// For unique fields.
	refused bool // this attempt does not propose it
	guarded bool // it expects a version only because it keeps a value
	raced   bool // that has failed once, so it reserves its values
}

// value is what the gates have found out about one field of an item.
type value struct {
	field    *field        // set by the check
	header   record.Header // of the value that it replaces, and from the draft on its own
	replaces bool          // there is such a value
}

// makeDrafts gives every item a draft with room for its values.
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

// person is the subject of an upsert, whom the caller knows by the name that an
// issuer has for it. What links the two is a handle, a token that follows from
// issuer and name (node/record); the sealed pseudonym lies under it.
type person struct {
	source *api.Source
	keep   bool // a known person keeps the fields that it has

	trail                      // with the pseudonym that was drawn, if the person is new
	now    standing            // of a known person; read only for keep
	domain cloakroom.Domain    // asked for
	answer cloakroom.Pseudonym // in that domain
	bound  bool                // that pseudonym is there already
	links  [2]command.Link     // memory for those of the command
}

// errElsewhere is what a write gets whose shard found another state of things
// than the write was made for: the pseudonym is an alias, a handle was bound, a
// subject went. Nothing was done; the write looks again. A caller sees
// it only after writeRetries tries in a row.
var errElsewhere = fmt.Errorf("the subject is elsewhere: %w", cloakroom.ErrConflict)

// again says whether err is a reason to start again: nothing was done, and
// the caller named no version.
func (w *write) again(err error) bool {
	return again(err) ||
		w.action == policy.Update && !w.req.HasIfMatch && errors.Is(err, cloakroom.ErrVersion)
}

// again says whether an item is to be proposed once more.
func again(err error) bool {
	return errors.Is(err, cloakroom.ErrStaleSchema) || errors.Is(err, errElsewhere) || errors.Is(err, unique.ErrContended)
}

// begun says whether some item was done, or may have been.
func (w *write) begun() bool {
	return slices.ContainsFunc(w.results, func(r api.Deposited) bool {
		return r.Err == nil || errors.Is(r.Err, cloakroom.ErrOutcomeUnknown)
	})
}

// refuseRest answers the items that are still to do with err.
func (w *write) refuseRest(err error) {
	for i := range w.results {
		if w.pending(i) {
			w.results[i].Err = err
		}
	}
}

// pending says whether item i is to be proposed: in a retry only what met an old
// schema or an alias, since doing the others again would make subjects under
// pseudonyms that nobody is told, or undo a later change.
func (w *write) pending(i int) bool {
	return !w.retry || !w.batch || again(w.results[i].Err)
}

// noteUnread makes the items of a shard fail with err.
func (w *write) noteUnread(shard cloakroom.ShardID, err error) {
	if w.unread == nil {
		w.unread = make(map[cloakroom.ShardID]error)
	}
	w.unread[shard] = err
}

// faultItem returns how a fault names item i.
func (w *write) faultItem(i int) int {
	if w.batch {
		return i
	}
	return -1
}

// reached notes where a shard's history stands; a later try moves it on.
func (w *write) reached(at cloakroom.Index) {
	if at.Index == 0 {
		return // no answer, and the shard is not named either
	}
	for i := range w.at {
		if w.at[i].Shard == at.Shard {
			w.at[i] = at
			return
		}
	}
	w.at = append(w.at, at)
}

// behind notes what stands behind the id of item i.
func (w *write) behind(i int, f found) {
	if f.id == w.items[i].ID {
		delete(w.mains, i)
		return
	}
	if w.mains == nil {
		w.mains = make(map[int]found)
	}
	w.mains[i] = f
}

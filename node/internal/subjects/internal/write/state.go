package write

import (
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/drawn"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// write is the state of one write request, for one subject or many.
type write struct {
	*Writer
	*Operation
	req    *api.WriteRequest
	caller *access.Caller
	rules  *access.Rules
	entry  gate.Entry
	key    idempotency
	drawn  time.Time             // see [audit.Entry.Drawn]
	base   command.SubjectRecord // the subject record that the change builds on; PATCH only
	waits  []cloakroom.Index     // log indexes of the writes that base must include; PATCH only

	expected cloakroom.Version // the version that the shard must find; If-Match only
	baseTime uint64            // shard time in Unix ms when base was read; PATCH only

	items   []api.Deposit
	results []api.Deposited

	loaded   bool  // an attempt has reached the load stage, so a refusal may depend on stored people
	audited  bool  // an attempt has reached the audit stage
	auditErr error // error of the audit stage
	retry    bool  // an earlier attempt was proposed; see [write.pending]

	person *person // the subject of an upsert; nil for other writes

	// targets holds, by position, the subject of each item whose id is a secondary pseudonym. It has pointers, because a
	// growing map leaves copies of its elements that nothing wipes.
	targets map[int]*store.Subject

	unread map[cloakroom.ShardID]error // shards that did not answer a read before the proposal

	numbers []*securemem.Buffer // hold the phone numbers that convertPhones has rewritten

	slowKeys   []record.SlowKey
	slowValues []slowValue // the value that each of slowKeys is for

	drafts []draft
	space  *workspace
	pacer  wait.Pacer
	named  policy.Fields     // fields that some item names
	at     []cloakroom.Index // the log index of the write in each of its shards
}

func (wr *Writer) begin(req *api.WriteRequest, op *Operation, items []api.Deposit, results []api.Deposited) *write {
	c := req.Caller
	w := &write{
		Writer:    wr,
		Operation: op,
		req:       req,
		caller:    c,
		rules:     c.Rules,
		entry:     req.NewEntry(string(op.Action)),
		items:     items,
		results:   results,
		space:     wr.workspaces.get(),
		pacer:     wait.Pacer{Reads: wr.Reads},
	}
	w.entry.Asked = len(items)
	if op.Source != nil {
		w.person = new(person)
	} else if req.Drawn != "" && c.Browser == nil { // the cluster draws the ids of logins and browser grants
		w.drawn = drawn.Parse(req.Drawn, wr.Now())
	}
	return w
}

// end wipes the pseudonyms and keys of a write that is over.
func (w *write) end() {
	for _, buffer := range w.numbers {
		buffer.Release()
	}
	clear(w.slowKeys)
	clear(w.entry.Subjects[:cap(w.entry.Subjects)])
	for i := range w.targets {
		w.dropTarget(i)
	}
	if w.person != nil {
		*w.person = person{}
	}
	w.workspaces.put(w.space)
}

// draft is an item that is being turned into a command.
type draft struct {
	id       cloakroom.Pseudonym // the pseudonym under which the records are stored
	callerID cloakroom.Pseudonym // the pseudonym that the caller sees
	domain   cloakroom.Domain    // domain of callerID
	slot     cloakroom.Slot
	shard    cloakroom.ShardID
	command  command.Command
	values   []value // one for each field of the item, in the same order
	bytes    int     // size of the encrypted records

	changes     bool          // the item counts against a change budget
	effect      string        // for the audit entry of its success
	origin      origin        // the same
	replacesAll bool          // the command is a put that may replace a stored subject
	dropped     policy.Fields // the fields without a value that such a put removes; the request alone decides them
	cleared     policy.Fields // the fields that the command removes
	hadValue    policy.Fields // fields in which an attempt has found a value; set only if [write.recordsCleared]

	foundNoRecord bool // the shard had no record under the pseudonym, not even an expired one

	// For idempotency keys.
	wroteLast bool // the load stage has found that the person's last write had this key
	repeat    repeat
	ignored   bool // the item gets the first write's answer, although its body is another

	// For unique fields.
	refusal       error // why this attempt could not reserve the item's values; see [draft.refuse]
	existing      bool  // the refused item is for a person who exists
	versionPinned bool  // the command expects a version only because a unique value is unchanged
	raced         bool  // that expected version was wrong once, so the item now reserves its values

	from cloakroom.RecordToken // see [Restored.From] and [write.readFrom]
}

// value is the state of one field of an item.
type value struct {
	field    *access.Field // set by [write.authorize]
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
		w.drafts[i].values = values[:n]
		values = values[n:]
	}
}

// person is the subject of an upsert, whom the caller names by a source. The source's handle is a record token
// derived from issuer and name (node/record). The encrypted pseudonym is stored under it.
type person struct {
	store.SourcePath                     // for a new person, holds the pseudonym that was drawn
	now              store.PersonState   // stored state of a known person; read only for KeepValues
	domain           cloakroom.Domain    // the domain that the caller asked for
	callerID         cloakroom.Pseudonym // the person's pseudonym in that domain
	idStored         bool                // callerID is already stored, and was not drawn by this write
	idLost           bool                // callerID is not stored, but the person has had it before a loss
	returns          bool                // the person or their source was lost, and this login brings them back
	links            [2]command.Link     // memory for the command's links
}

// pending reports whether item i must be proposed. A retry of a batch repeats only the items with a retryable
// error. Repeating the others could create subjects whose pseudonyms nobody learns, or undo a later change.
func (w *write) pending(i int) bool {
	return !w.retry || !w.Batch || retryable(w.results[i].Err)
}

// faultItem returns the Item of a fault about item i: i in a batch, and -1 otherwise.
func (w *write) faultItem(i int) int {
	if w.Batch {
		return i
	}
	return -1
}

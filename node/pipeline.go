package node

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/api"
	"cloakroom/node/audit"
	"cloakroom/node/policy"
	"cloakroom/securemem"
)

// This file is the one way through the house. Every read and every write takes
// the gates below, in this order; the files beside it say how each gate works.
//
//	reads:    authorize → route → current → audit → open → reply
//	writes:   current → authorize → seal → audit → propose → audit
//	erasures: authorize → current → audit → propose → ledger and barrier → audit
//
// Rights are decided on the request alone, before anything is looked up. An
// audit entry is written before a value is opened or a command proposed, so
// that a log that cannot be written denies the request instead of missing it.

// Resolve answers a page of pseudonyms.
func (n *Node) Resolve(ctx context.Context, req *api.Request, q *api.Query, reply *api.ResolveReply) error {
	r := n.reads.get()
	defer n.reads.put(r)
	err := n.fetchGranted(ctx, r, req, q, policy.Resolve, q.IDs)
	if err != nil {
		return err
	}
	if err := n.auditRead(r, q.Asked); err != nil {
		return err
	}
	securemem.Do(func() { err = n.openPage(r, q.IDs, reply) })
	return err
}

// Get answers one subject with its version.
func (n *Node) Get(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, q *api.Query, reply *api.SubjectReply) error {
	r := n.reads.get()
	defer n.reads.put(r)
	r.single[0] = id
	err := n.fetchGranted(ctx, r, req, q, policy.Read, r.single[:])
	if err != nil {
		return err
	}
	if err := n.auditRead(r, 1); err != nil {
		return err
	}
	securemem.Do(func() { err = n.openSubject(r, id, reply) })
	return err
}

// fetchGranted takes a read through its first two gates, once more where the
// schema changes between them. A read of one subject is given its version, too.
func (n *Node) fetchGranted(ctx context.Context, r *read, req *api.Request, q *api.Query, action policy.Action, ids []cloakroom.Pseudonym) error {
	if err := n.authorizeRead(ctx, r, req, q, action); err != nil {
		return err
	}
	err := n.route(ctx, r, req, ids, action == policy.Read)
	for try := 0; try < writeRetries && errors.Is(err, cloakroom.ErrStaleSchema); try++ {
		if err = n.readAnew(ctx, r, req, q, action); err == nil {
			err = n.route(ctx, r, req, ids, action == policy.Read)
		}
	}
	if err != nil {
		return n.refused(r.entry, err)
	}
	return nil
}

// Deposit stores a new subject under a pseudonym drawn here.
func (n *Node) Deposit(ctx context.Context, req *api.Request, d *api.Deposit) (api.Deposited, error) {
	return n.subjectWrite(ctx, req, *d, true)
}

// Put creates or replaces the subject with a pseudonym the caller chose.
func (n *Node) Put(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, d *api.Deposit) (api.Deposited, error) {
	item := *d
	item.ID, item.HasID = id, true
	return n.subjectWrite(ctx, req, item, false)
}

// DepositBatch stores many subjects, each whole or not at all. An item with an
// id is a Put, one without is a Deposit.
func (n *Node) DepositBatch(ctx context.Context, req *api.Request, items []api.Deposit, results []api.Deposited) error {
	return n.write(ctx, &write{req: req, action: policy.Deposit, creates: true, batch: true, items: items, results: results})
}

// Patch changes some fields of a subject that is there.
func (n *Node) Patch(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, d *api.Deposit) (api.Deposited, error) {
	var result [1]api.Deposited
	item := *d
	item.ID, item.HasID = id, true
	err := n.write(ctx, &write{req: req, action: policy.Update, items: []api.Deposit{item}, results: result[:]})
	return result[0], err
}

// Erase removes a subject for good and returns the signed receipt.
func (n *Node) Erase(ctx context.Context, req *api.Request, id cloakroom.Pseudonym) ([]byte, error) {
	c := req.Caller.(*caller)
	entry, err := n.authorizeErasure(req, c)
	if err != nil {
		return nil, n.refused(entry, err)
	}
	if err := n.intent(ctx, entry); err != nil {
		return nil, err
	}
	result, err := n.eraseForGood(ctx, req, c, id)
	if err := n.outcome(entry, err); err != nil {
		return nil, err
	}
	return n.sign(contextReceipt, n.receiptOf(id, result.Expiry, result.Version)), nil
}

// FilesReceipt states that no file of the cluster holds an erased subject any more, or
// counts the nodes that have yet to report that.
func (n *Node) FilesReceipt(ctx context.Context, req *api.Request, id cloakroom.Pseudonym) (receipt []byte, missing int, err error) {
	c := req.Caller.(*caller)
	entry, err := n.authorizeErasure(req, c)
	if entry.Action = "receipt"; err == nil {
		receipt, missing, err = n.filesReceipt(ctx, c, id)
	}
	entry.Outcome = outcomeOf(err)
	if err := n.record(&entry); err != nil {
		return nil, 0, err
	}
	if errors.Is(err, cloakroom.ErrDenied) {
		err = api.Because(err, "it takes a grant with the action erase")
	}
	return receipt, missing, err
}

// authorizeErasure is the gate of an erasure and of its receipts.
func (n *Node) authorizeErasure(req *api.Request, c *caller) (audit.Entry, error) {
	entry := entryOf(req, c, policy.Erase)
	purpose, name := c.rules.purpose(req.Purpose)
	entry.Purpose, entry.Asked = name, 1
	if _, err := policy.Decide(&c.grant, &policy.Request{Action: policy.Erase, Purpose: purpose}, n.now().Unix()); err != nil {
		return entry, err
	}
	if err := n.current(c.rules, 0); err != nil {
		return entry, err
	}
	_, err := n.openIndex(nil, req.Index)
	return entry, err
}

// refused records a request that a gate turned away and returns why it was.
func (n *Node) refused(entry audit.Entry, why error) error {
	entry.Outcome = outcomeOf(why)
	if err := n.record(&entry); err != nil {
		return err
	}
	if errors.Is(why, cloakroom.ErrDenied) {
		return api.Because(why, n.wanted(&entry))
	}
	if errors.Is(why, cloakroom.ErrPurpose) {
		return api.Because(why, "name a purpose that the grant covers and that one of the fields asked for is declared for")
	}
	return why
}

// wanted says what a denied caller lacks.
func (n *Node) wanted(entry *audit.Entry) string {
	for _, p := range n.rulesNow().view.Principals {
		if p.Name == entry.Principal && slices.Contains(p.Grant.Actions, directory.Action(entry.Action)) {
			return "the grant has the action " + entry.Action + ", but not for these fields, this form, this domain or this issuer"
		}
	}
	return "it takes a grant with the action " + entry.Action
}

// intent records a write before anything is proposed.
func (n *Node) intent(ctx context.Context, entry audit.Entry) error {
	entry.Outcome = "intent"
	return n.audit.Write(ctx, &entry)
}

// outcome records how a write ended and returns err. When the record cannot be
// written the write has been done all the same: the intent stands in the log,
// and the caller hears outcome-unknown, because that is what the log can show.
func (n *Node) outcome(entry audit.Entry, err error) error {
	entry.Outcome = outcomeOf(err)
	if err == nil && entry.Missing == 0 {
		entry.Found = entry.Asked
	}
	if failed := n.record(&entry); failed != nil && err == nil {
		return cloakroom.ErrOutcomeUnknown
	}
	return err
}

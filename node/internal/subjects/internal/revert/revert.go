// Package revert gives chosen people their values back from backups, in the running cluster. [Reverter.Revert] has
// three phases:
//
//	gather  read the facts about each person from the backups, the cluster and the audit logs
//	decide  turn the facts into a decision
//	apply   drop the unique values that others have, write the rest if the versions still hold, and cancel the erasures
//
// A dry run, and a request for approval, end before apply. They must not tell who has a value now: anybody can store a
// guess through a sign-up form, and would learn whether it was a chosen person's.
//
// Values are decrypted only into guarded memory. The package keeps no state between calls.
package revert

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"iter"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/internal/collector"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/internal/subjects/internal/write"
)

const (
	maxOrderBytes = 32 << 20
	stepTimeout   = 2 * time.Minute
)

// Reverter reverts people. It is safe for concurrent use.
type Reverter struct {
	*write.Writer
	// Cancel cancels the scheduled erasures of people who are not marked, and returns the result for each person. If that is
	// nil, nothing has changed.
	Cancel func(ctx context.Context, ids []cloakroom.Pseudonym) ([]store.Cancellation, error)
}

// call is what the phases of one call share.
type call struct {
	Reverter
	order  sysapi.RevertOrder
	entry  audit.Entry
	rules  *access.Rules
	answer sysapi.Reverted
}

// person is somebody whom the list names, maybe in several rows or by several pseudonyms.
type person struct {
	store.Position
	id, listed cloakroom.Pseudonym // the first pseudonym, and one from the list
	rowNumbers []int
	facts
	decision
	records
}

func (p *person) changes() bool { return len(p.values) > 0 }

// staysHidden reports whether p awaits erasure after the revert too.
func (p *person) staysHidden() bool { return p.erasure != nil && !p.cancel }

// Revert serves a request whose body lists the people to revert, followed by the backups. entry names the authorized caller.
func (rv Reverter) Revert(ctx context.Context, entry audit.Entry, body io.Reader) (sysapi.Reverted, error) {
	c := &call{Reverter: rv, entry: entry, rules: rv.Access.Rules()}
	err := c.run(ctx, body)
	return c.answer, err
}

func (c *call) run(ctx context.Context, body io.Reader) error {
	lines := bufio.NewReader(&io.LimitedReader{R: body, N: maxOrderBytes})
	if err := c.readOrder(lines); err != nil {
		return err
	}
	defer collector.Run() // opening the backup and searching the audit log leave copies of keys on the heap
	g, err := c.gather(ctx, io.MultiReader(lines, body))
	if err != nil {
		return err
	}
	for _, p := range g.people {
		p.decision = decide(&p.facts, &c.order)
	}
	if !c.order.DryRun {
		defer c.Cluster.AnnounceUndo(ctx)
		// Read the ledger again: an erasure reaches it after its shard, so one that was under way may have its row only now.
		if err := runSteps(ctx, g.requireApproval, g.readLedger); err != nil {
			return err
		}
		a := &applier{call: c, people: g.people, searched: g.searched}
		if err := a.apply(ctx); err != nil {
			return err
		}
	}
	c.fillAnswer(g.people)
	return nil
}

// runSteps gives each step its own timeout, and stops at the first error.
func runSteps(ctx context.Context, steps ...func(context.Context) error) (err error) {
	for i := 0; i < len(steps) && err == nil; i++ {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		err = steps[i](ctx)
		cancel()
	}
	return err
}

func (c *call) readOrder(body *bufio.Reader) error {
	line, err := body.ReadBytes('\n')
	decoder := json.NewDecoder(bytes.NewReader(line))
	decoder.DisallowUnknownFields()
	if err != nil || decoder.Decode(&c.order) != nil || len(c.order.People) == 0 || len(c.order.People) > sysapi.MaxReverted {
		return problem.Malformed("the body must begin with one line of JSON that lists 1 to 20,000 people, and has no unknown member")
	}
	if c.rules.View.AwaitsAcceptance() {
		return cloakroom.Because(cloakroom.ErrState, "the cluster stores no value until its restore is accepted")
	}
	return nil
}

const batchBytes = 128 << 10

// batches yields the chosen people in groups that have one shard, and fit into one proposal.
func batches(people []*person, chosen func(*person) bool) iter.Seq[[]*person] {
	return func(yield func([]*person) bool) {
		rest := slices.DeleteFunc(slices.Clone(people), func(p *person) bool { return !chosen(p) })
		for len(rest) > 0 {
			n := 0
			for size := 0; n < min(len(rest), store.BatchSize) && rest[n].Shard == rest[0].Shard && size < batchBytes; n++ {
				size += rest[n].restored().Size()
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// Package flags stores a person's restrictions, objections, legal hold and scheduled erasure, and blocked
// sources, in the directory.
//
// [Manager.Find] or [Manager.Locate] gives the [Person] whose flags [Manager.Of] reads and [Manager.Apply]
// changes. The package neither authorizes nor audits a request.
package flags

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
)

// Manager reads and changes the flags of people. It is safe for concurrent use.
type Manager struct {
	Cluster *cluster.Cluster
	Records *record.Codec
	Access  *access.Control
	Store   *store.Store
	Now     func() time.Time
}

// Person is a person with the slot and record token under which the directory stores their flags. All pseudonyms of
// a person share these flags.
type Person struct {
	store.Subject
	Slot   cloakroom.Slot
	Token  cloakroom.RecordToken
	linked []cloakroom.RecordToken // the other pseudonyms that shared the flags when the call began
}

func (m *Manager) Locate(f store.Subject) (Person, error) {
	token, err := m.Records.Token(cloakroom.SubjectField, f.ID)
	slot := m.Records.Slot(f.ID)
	return Person{f, slot, token, m.Cluster.Directory().Flags.Linked(slot, token)}, err
}

// ByToken returns the person of a pseudonym's record token. It checks no rights.
func (m *Manager) ByToken(ctx context.Context, token cloakroom.RecordToken) (Person, error) {
	subject, err := m.Store.FindToken(ctx, token)
	if err != nil {
		return Person{}, err
	}
	return m.Locate(subject)
}

// ByID is [Manager.ByToken] for a pseudonym.
func (m *Manager) ByID(ctx context.Context, id cloakroom.Pseudonym) (Person, error) {
	subject, err := m.Store.Find(ctx, m.Access.Rules(), nil, id)
	if err != nil {
		return Person{}, err
	}
	return m.Locate(subject)
}

// New returns a flag of a person, which is not placed yet.
func (m *Manager) New(p *Person, kind directory.FlagKind) directory.Flag {
	return directory.Flag{Slot: p.Slot, Token: directory.ID(m.Cluster.Directory().Flags.First(p.Slot, p.Token)), Kind: kind}
}

// NewErasure returns the flag that has a person erased after a delay.
func (m *Manager) NewErasure(p *Person, delay time.Duration) directory.Flag {
	now := time.UnixMilli(max(int64(p.Time), m.Now().UnixMilli())) // a slow clock must not shorten the delay
	f := m.New(p, directory.ScheduledErasure)
	f.Since, f.Due = dates.UnixAfter(now, 0), dates.UnixAfter(now, delay)
	return f
}

// Of returns a person's flags by the newest view.
func (m *Manager) Of(p *Person) []directory.Flag {
	return m.Cluster.Directory().Flags.Of(p.Slot, p.Token)
}

// Find returns the person of a pseudonym, even an erased or expired one. Flags outlive a person who was wiped
// or lost. The domain is then unknown, so only a grant for all domains finds that person.
func (m *Manager) Find(ctx context.Context, c *access.Caller, id cloakroom.Pseudonym) (Person, error) {
	f, err := m.Store.Find(ctx, c.Rules, nil, id)
	if err != nil {
		return Person{}, err
	}
	p, err := m.Locate(f)
	if err != nil || f.VisibleTo(c) || len(m.Of(&p)) > 0 && c.CoversAllDomains() {
		return p, err
	}
	return p, m.Store.NotFoundError(id)
}

// Apply changes a person's flags in the directory and in the shard.
func (m *Manager) Apply(ctx context.Context, p *Person, cmd directory.SetFlags) error {
	epoch, err := m.propose(ctx, cmd)
	if err != nil {
		return err
	}
	if changesHold(cmd) && m.Held(p) {
		// Copy the hold now: it is already visible, and the barrier can outlast the call. notifyShard
		// repeats the copy and reports a failure.
		_, _ = m.CopyHold(ctx, p)
	}
	if err := m.Cluster.SettleView(ctx, epoch); err != nil {
		return Unconfirmed(err)
	}
	if err := m.notifyShard(ctx, p, cmd); err != nil {
		return err
	}
	// After the barrier, a login that adds a pseudonym sees the flags and links it itself.
	return Unconfirmed(m.LinkIfFlagged(ctx, p))
}

// Commit changes flags in the directory, and waits until no node uses an older view.
func (m *Manager) Commit(ctx context.Context, cmd directory.SetFlags) error {
	epoch, err := m.propose(ctx, cmd)
	if err != nil {
		return err
	}
	return Unconfirmed(m.Cluster.SettleView(ctx, epoch))
}

// CatchUp waits until this node has every flag and every row of the ledger that was stored before the call.
func (m *Manager) CatchUp(ctx context.Context) error {
	if _, err := m.propose(ctx, directory.SetFlags{}); err != nil { // it changes nothing, so its outcome is never unknown
		return fmt.Errorf("%w: read the directory: %v", cloakroom.ErrUnavailable, err)
	}
	return nil
}

// propose changes flags in the directory, and returns the epoch of a view that has them.
func (m *Manager) propose(ctx context.Context, cmd directory.SetFlags) (uint64, error) {
	result, err := m.Cluster.ProposeDirectory(ctx, &directory.Command{SetFlags: &cmd})
	if err == nil {
		err = result.Err()
	}
	return result.Epoch, err
}

// Unconfirmed turns the failure of a step after the directory was changed into ErrOutcomeUnknown. It
// returns nil if err is nil.
func Unconfirmed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: flags changed, not confirmed: %v", cloakroom.ErrOutcomeUnknown, err)
}

// notifyShard copies a changed hold to the person's shard, and emits an event for each pseudonym. Call it
// after the barrier, so that a cache that asks again gets the new answer.
func (m *Manager) notifyShard(ctx context.Context, p *Person, cmd directory.SetFlags) (err error) {
	var result command.Result
	if changesHold(cmd) {
		result, err = m.CopyHold(ctx, p)
	} else {
		result, err = m.proposeToAll(ctx, p, command.Command{Kind: command.Announce})
	}
	if err != nil || result.Code == command.Done || len(cmd.Place) == 0 {
		return Unconfirmed(err)
	}
	m.Remove(ctx, p) // the person was erased or wiped before the flags were placed
	return result.Err(command.Hold)
}

// Remove removes the flags of a person who is gone, unless a linked pseudonym may still need them. It
// ignores errors, because leftover flags do no harm.
func (m *Manager) Remove(ctx context.Context, p *Person) {
	if list := m.Of(p); len(list) > 0 {
		ctx, cancel := context.WithTimeout(ctx, store.CleanupTimeout)
		defer cancel()
		if m.linkedErased(ctx, p) {
			if epoch, err := m.Lift(ctx, list); err == nil {
				_ = m.Cluster.SettleView(ctx, epoch)
			}
		}
	}
}

// Restricts reports whether one of a person's flags forbids a purpose. A read that names no purpose could be for any purpose, so
// it is treated as one for the forbidden purpose.
func Restricts(list []directory.Flag, purpose []byte) bool {
	for i := range list {
		if p := list[i].Purpose; list[i].Kind == directory.ScheduledErasure || p != "" && (len(purpose) == 0 || p == directory.AnyPurpose || p == string(purpose)) {
			return true
		}
	}
	return false
}

// Lift removes any number of flags. It returns the epoch of a view without them, and does not wait for other nodes.
func (m *Manager) Lift(ctx context.Context, list []directory.Flag) (epoch uint64, err error) {
	epoch = m.Cluster.Directory().Epoch
	for some := range slices.Chunk(list, directory.MaxFlagChanges) {
		if epoch, err = m.propose(ctx, directory.SetFlags{Lift: some}); err != nil {
			break
		}
	}
	return epoch, err
}

// Tokens returns the record tokens of the person and of each linked pseudonym.
func (p *Person) Tokens() []cloakroom.RecordToken {
	return append([]cloakroom.RecordToken{p.Token}, p.linked...)
}

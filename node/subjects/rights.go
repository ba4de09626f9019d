package subjects

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/node/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/policy"
)

// Rights serves the requests about a person's rights. It implements [api.Rights] and is safe for concurrent use.
type Rights struct{ s *Service }

// RightsOf returns the Rights of a service.
func RightsOf(s *Service) Rights { return Rights{s} }

var errFlagLevel = cloakroom.Because(cloakroom.ErrConflict,
	"restrictions, objections, holds and blocked sources need level 1: an operator runs 'cloakroom settings set level 1'")

// flagged is a person with the slot and token under which the directory stores their flags. All pseudonyms of
// a person share these flags.
type flagged struct {
	found
	slot   cloakroom.Slot
	token  cloakroom.Token
	linked []cloakroom.Token // the other pseudonyms that shared the flags when the call began
}

func (r Rights) locate(f found) (flagged, error) {
	token, err := r.s.records.Token(cloakroom.SubjectField, f.id)
	slot := r.s.records.Slot(f.id)
	return flagged{f, slot, token, r.s.cluster.Directory().Flags.Linked(slot, token)}, err
}

// flagsOf returns a person's flags by the newest view.
func (r Rights) flagsOf(p *flagged) []directory.Flag {
	return r.s.cluster.Directory().Flags.Of(p.slot, p.token)
}

// find returns the person of a pseudonym, even an erased or expired one. Flags outlive a person who was wiped
// or lost. The domain is then unknown, so only a grant for all domains finds that person.
func (r Rights) find(ctx context.Context, c *caller, id cloakroom.Pseudonym) (flagged, error) {
	f, err := r.s.find(ctx, c.rules, nil, id)
	if err != nil {
		return flagged{}, err
	}
	p, err := r.locate(f)
	if err != nil || f.visibleTo(c) || len(r.flagsOf(&p)) > 0 && c.coversAllDomains() {
		return p, err
	}
	return p, r.s.notFoundError(id)
}

// authorize checks that the caller has the action rights. It audits a refusal.
func (r Rights) authorize(req *api.Request, call string, id cloakroom.Pseudonym) (*caller, gate.Entry, error) {
	c := req.Caller.(*caller)
	entry, err := r.s.authorizeAction(req, c, policy.Rights)
	entry.Action, entry.Asked, entry.Subjects = call, 1, []cloakroom.Pseudonym{id}
	if errors.Is(err, cloakroom.ErrDenied) && c.rules.view.Settings.Level == 0 {
		err = api.Because(cloakroom.ErrDenied, "it takes a grant with the action rights, which needs level 1")
	}
	return c, entry, err
}

// Flags returns a person's restrictions, objections and hold.
func (r Rights) Flags(ctx context.Context, req *api.Request, id cloakroom.Pseudonym) ([]byte, error) {
	c, entry, err := r.authorize(req, "flags", id)
	defer clear(entry.Subjects)
	if err != nil {
		return nil, err
	}
	p, err := r.find(ctx, c, id)
	if err != nil {
		return nil, r.s.refused(entry, err)
	}
	entry.Found = 1
	return r.flagsText(c, &p), r.s.gate.Record(ctx, &entry, nil, nil)
}

// flagMembers gives the kind of flag for a member of the request, and the audit log's words
// for placing and lifting it.
var flagMembers = map[string]struct {
	kind        directory.FlagKind
	place, lift string
}{
	"restrictions": {directory.Restriction, "restrict", "lift-restriction"},
	"objections":   {directory.Objection, "object", "lift-objection"},
	"hold":         {directory.LegalHold, "hold", "lift-hold"},
}

// SetFlags places and lifts flags. It returns when every node enforces the change.
func (r Rights) SetFlags(ctx context.Context, req *api.Request, id cloakroom.Pseudonym, changes []api.FlagChange) ([]byte, error) {
	c, entry, err := r.authorize(req, "set-flags", id)
	defer clear(entry.Subjects)
	if err != nil {
		return nil, err
	}
	p, err := r.find(ctx, c, id)
	if err != nil {
		return nil, r.s.refused(entry, err)
	}
	cmd, entries, err := r.plan(&p, changes, entry)
	if err != nil {
		return nil, r.s.refused(entry, err)
	}
	for i := range entries {
		if err := r.s.gate.Intent(ctx, &entries[i]); err != nil {
			return nil, err
		}
	}
	err = r.applyFlags(ctx, &p, cmd)
	for _, entry := range entries {
		err = r.s.gate.Finish(&entry, err)
	}
	return r.flagsText(c, &p), err
}

// plan turns the changes into a command, with one audit entry for each.
func (r Rights) plan(p *flagged, changes []api.FlagChange, entry gate.Entry) (cmd directory.SetFlags, entries []gate.Entry, err error) {
	first := r.s.cluster.Directory().Flags.First(p.slot, p.token)
	for _, change := range changes {
		member := flagMembers[change.Member]
		flag := directory.Flag{Slot: p.slot, Token: directory.ID(first), Kind: member.kind, Since: uint32(r.s.now().Unix())}
		if member.kind != directory.LegalHold {
			if flag.Purpose = r.purposeNamed(p, change.Purpose); flag.Purpose == "" {
				return cmd, nil, cloakroom.Faults{{Item: -1, Reason: "names a purpose that the schema does not declare"}}
			}
		}
		switch {
		case !change.On:
			cmd.Lift, entry.Action = append(cmd.Lift, flag), member.lift
		case p.record.Erased:
			return cmd, nil, cloakroom.ErrErased
		case p.record.IsZero():
			return cmd, nil, r.s.notFoundError(p.id)
		default:
			cmd.Place, entry.Action = append(cmd.Place, flag), member.place
		}
		entry.Purpose = flag.Purpose
		entries = append(entries, entry)
	}
	return cmd, entries, nil
}

// purposeNamed returns the purpose that a caller's text names, or "". A purpose that has left the schema is
// accepted while the person has a flag for it, so that the flag can be lifted.
func (r Rights) purposeNamed(p *flagged, text []byte) string {
	if string(text) == directory.AnyPurpose {
		return directory.AnyPurpose
	}
	for _, f := range r.flagsOf(p) {
		if f.Purpose == string(text) {
			return f.Purpose
		}
	}
	rules := r.s.currentRules()
	for _, f := range rules.retired { // the field may be restored
		if at := slices.Index(f.Purposes, string(text)); at >= 0 && f.RestoreUntil != 0 {
			return f.Purposes[at]
		}
	}
	_, name := rules.purpose(text)
	return name
}

// applyFlags changes a person's flags in the directory and in the shard.
func (r Rights) applyFlags(ctx context.Context, p *flagged, cmd directory.SetFlags) error {
	epoch, err := r.propose(ctx, cmd)
	if err != nil {
		return err
	}
	if changesHold(cmd) && r.holdFlagged(p) {
		// Copy the hold now: it is already visible, and the barrier can outlast the call. notifyShard
		// repeats the copy and reports a failure.
		_, _ = r.copyHold(ctx, p)
	}
	if err := r.s.cluster.SettleView(ctx, epoch); err != nil {
		return flagsUnconfirmed(err)
	}
	if err := r.notifyShard(ctx, p, cmd); err != nil {
		return err
	}
	// After the barrier, a login that adds a pseudonym sees the flags and links it itself.
	return flagsUnconfirmed(r.linkIfFlagged(ctx, p))
}

// commitFlags changes flags in the directory, and waits until no node uses an older view.
func (r Rights) commitFlags(ctx context.Context, cmd directory.SetFlags) error {
	epoch, err := r.propose(ctx, cmd)
	if err != nil {
		return err
	}
	return flagsUnconfirmed(r.s.cluster.SettleView(ctx, epoch))
}

// propose changes flags in the directory, and returns the epoch of a view that has them.
func (r Rights) propose(ctx context.Context, cmd directory.SetFlags) (uint64, error) {
	if r.s.cluster.Directory().Settings.Level == 0 {
		return 0, errFlagLevel
	}
	result, err := r.s.cluster.ProposeDirectory(ctx, &directory.Command{SetFlags: &cmd})
	if err == nil {
		err = result.Err()
	}
	return result.Epoch, err
}

// flagsUnconfirmed turns the failure of a step after the directory was changed into ErrOutcomeUnknown. It
// returns nil if err is nil.
func flagsUnconfirmed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: flags changed, not confirmed: %v", cloakroom.ErrOutcomeUnknown, err)
}

// notifyShard copies a changed hold to the person's shard, and emits an event for each pseudonym. Call it
// after the barrier, so that a cache that asks again gets the new answer.
func (r Rights) notifyShard(ctx context.Context, p *flagged, cmd directory.SetFlags) (err error) {
	var result command.Result
	if changesHold(cmd) {
		result, err = r.copyHold(ctx, p)
	} else {
		result, err = r.proposeToAll(ctx, p, command.Command{Kind: command.Announce})
	}
	if err != nil || result.Code == command.Done || len(cmd.Place) == 0 {
		return flagsUnconfirmed(err)
	}
	r.removeFlags(ctx, p) // an erasure or the sweep came first
	return result.Err(command.Hold)
}

// removeFlags removes the flags of a person who is gone, unless a linked pseudonym may still need them. It
// ignores errors, because leftover flags do no harm.
func (r Rights) removeFlags(ctx context.Context, p *flagged) {
	if flags := r.flagsOf(p); len(flags) > 0 {
		ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
		defer cancel()
		if r.linkedErased(ctx, p) {
			_ = r.commitFlags(ctx, directory.SetFlags{Lift: flags})
		}
	}
}

// flagsDocument shows the flags of a person.
type flagsDocument struct {
	Restrictions map[string]time.Time `json:"restrictions"` // purpose → since when
	Objections   map[string]time.Time `json:"objections"`
	Hold         bool                 `json:"hold"`
	HoldSince    time.Time            `json:"hold_since,omitzero"`
}

func (r Rights) flagsText(c *caller, p *flagged) []byte {
	d := r.describe(p)
	if c.seesOnlyDays(p) {
		d.keepOnlyDays()
	}
	return mustJSON(d)
}

func (r Rights) describe(p *flagged) flagsDocument {
	d := flagsDocument{Restrictions: map[string]time.Time{}, Objections: map[string]time.Time{}, Hold: p.record.Held}
	for _, f := range r.flagsOf(p) {
		switch f.Kind {
		case directory.Restriction:
			d.Restrictions[f.Purpose] = timeAt(f.Since)
		case directory.Objection:
			d.Objections[f.Purpose] = timeAt(f.Since)
		case directory.LegalHold:
			d.Hold, d.HoldSince = true, timeAt(f.Since)
		}
	}
	return d
}

// timeAt converts Unix seconds to a time, and 0 to the zero time.
func timeAt(seconds uint32) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(int64(seconds), 0).UTC()
}

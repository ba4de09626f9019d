package subjects

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/subjects/internal/flags"
)

// Rights serves the requests about a person's rights. It is safe for concurrent use.
type Rights struct{ s *Service }

// authorize checks that the caller has the action rights. It audits a refusal.
func (r Rights) authorize(req *api.Request, call string, id cloakroom.Pseudonym) (*access.Caller, gate.Entry, error) {
	c := req.Caller
	entry := req.NewEntry(string(actions.Rights))
	err := r.s.access.AuthorizeAction(&entry, c, actions.Rights)
	entry.Action, entry.Asked, entry.Subjects = call, 1, []cloakroom.Pseudonym{id}
	return c, entry, err
}

// Flags returns a person's restrictions, objections and hold.
func (r Rights) Flags(ctx context.Context, req *api.Request, id cloakroom.Pseudonym) ([]byte, error) {
	c, entry, err := r.authorize(req, "flags", id)
	defer clear(entry.Subjects)
	if err != nil {
		return nil, err
	}
	p, err := r.s.flags.Find(ctx, c, id)
	if err != nil {
		return nil, r.s.access.Refuse(entry, err)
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
	p, err := r.s.flags.Find(ctx, c, id)
	if err != nil {
		return nil, r.s.access.Refuse(entry, err)
	}
	cmd, entries, err := r.plan(&p, changes, entry)
	if err != nil {
		return nil, r.s.access.Refuse(entry, err)
	}
	for i := range entries {
		if err := r.s.gate.Intent(ctx, &entries[i]); err != nil {
			return nil, r.finishAll(entries[:i], err)
		}
	}
	err = r.finishAll(entries, r.s.flags.Apply(ctx, &p, cmd))
	return r.flagsText(c, &p), err
}

// finishAll audits err as the outcome of each entry, and returns the error for the caller.
func (r Rights) finishAll(entries []gate.Entry, err error) error {
	for _, entry := range entries {
		err = r.s.gate.Finish(&entry, err)
	}
	return err
}

// plan turns the changes into a command, with one audit entry for each.
func (r Rights) plan(p *flags.Person, changes []api.FlagChange, entry gate.Entry) (cmd directory.SetFlags, entries []gate.Entry, err error) {
	first := r.s.cluster.Directory().Flags.First(p.Slot, p.Token)
	for _, change := range changes {
		member := flagMembers[change.Member]
		flag := directory.Flag{Slot: p.Slot, Token: directory.ID(first), Kind: member.kind, Since: uint32(r.s.now().Unix())}
		if member.kind != directory.LegalHold {
			flag.Purpose = r.purposeNamed(p, change.Purpose)
			if flag.Purpose == "" {
				return cmd, nil, cloakroom.Faults{{Item: -1, Reason: "names a purpose that the schema does not declare"}}
			}
		}
		switch {
		case !change.On:
			cmd.Lift, entry.Action = append(cmd.Lift, flag), member.lift
		case p.Record.Erased:
			return cmd, nil, cloakroom.ErrErased
		case p.Record.IsZero():
			return cmd, nil, r.s.store.NotFoundError(p.ID)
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
func (r Rights) purposeNamed(p *flags.Person, text []byte) string {
	if string(text) == directory.AnyPurpose {
		return directory.AnyPurpose
	}
	for _, f := range r.s.flags.Of(p) {
		if f.Purpose == string(text) {
			return f.Purpose
		}
	}
	rules := r.s.access.Rules()
	for _, f := range rules.Retired { // the field may be restored
		if at := slices.Index(f.Purposes, string(text)); at >= 0 && f.RestoreUntil != 0 {
			return f.Purposes[at]
		}
	}
	_, name := rules.Purpose(text)
	return name
}

// flagsDocument shows the flags of a person.
type flagsDocument struct {
	Restrictions map[string]time.Time `json:"restrictions"` // purpose → since when
	Objections   map[string]time.Time `json:"objections"`
	Hold         bool                 `json:"hold"`
	HoldSince    time.Time            `json:"hold_since,omitzero"`
	EraseAt      time.Time            `json:"erase_at,omitzero"`
}

func (r Rights) flagsText(c *access.Caller, p *flags.Person) []byte {
	d := r.describe(p)
	if c.SeesOnlyDays(p.Domain) {
		d.keepOnlyDays()
	}
	return mustJSON(d)
}

func (r Rights) describe(p *flags.Person) flagsDocument {
	d := flagsDocument{Restrictions: map[string]time.Time{}, Objections: map[string]time.Time{}}
	d.Hold = p.Record.Held || r.s.flags.Protected(p)
	for _, f := range r.s.flags.Of(p) {
		switch f.Kind {
		case directory.Restriction:
			d.Restrictions[f.Purpose] = dates.FromUnix(f.Since)
		case directory.Objection:
			d.Objections[f.Purpose] = dates.FromUnix(f.Since)
		case directory.ScheduledErasure:
			d.EraseAt = dates.FromUnix(r.s.cluster.Directory().EraseAt(&f))
		case directory.LegalHold:
			d.Hold, d.HoldSince = true, dates.FromUnix(f.Since)
		}
	}
	return d
}

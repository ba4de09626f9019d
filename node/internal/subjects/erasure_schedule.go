package subjects

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/policy"
	"cloakroom/node/internal/subjects/internal/flags"
)

var (
	errOnlySchedules = cloakroom.Because(cloakroom.ErrDenied,
		"this token erases only with a delay: schedule the erasure, "+
			"with POST /v1/subjects/{id}/erasure or 'cloakroom erase --schedule'")
	errBlockNeedsErase = cloakroom.Because(cloakroom.ErrDenied,
		"blocking sources takes a grant with the action erase, and this token erases only with a delay")
	errOnlyClears = cloakroom.Because(cloakroom.ErrDenied,
		"this token erases only with a delay, so it gets no receipt for a field: set the field to null in a PATCH, "+
			"or use a token with the actions update and erase")
)

// erasureStatus is the answer of the calls about a scheduled erasure.
type erasureStatus struct {
	ID      cloakroom.Pseudonym `json:"id"`
	State   string              `json:"state"` // "none", "scheduled", "cancelled" or "erased"
	EraseAt time.Time           `json:"erase_at,omitzero"`
	Held    bool                `json:"held,omitempty"`
	Unknown bool                `json:"unknown,omitempty"` // scheduled, but nobody is stored under the pseudonym
	Receipt json.RawMessage     `json:"receipt,omitempty"`

	ValueTaken   bool `json:"value_taken,omitempty"`
	SourcesTaken bool `json:"sources_taken,omitempty"`

	ScheduledAt    time.Time `json:"scheduled_at,omitzero"` // only in the list of pending erasures
	BlockedSources *int      `json:"blocked_sources,omitempty"`
}

// ScheduleErasure hides a person on every node, and has them erased after the delay of the caller's grant. A repeated
// call keeps the first date.
func (r Rights) ScheduleErasure(ctx context.Context, req *api.WriteRequest, id cloakroom.Pseudonym,
	blockSources bool) ([]byte, error) {
	s := r.s
	c := req.Caller
	action := c.FirstGranted(actions.ScheduleErase, actions.Erase)
	if blockSources { // as for a block by itself
		action = actions.Erase
	}
	entry, _, err := s.authorizePerson(req.Request, "schedule-erase", action, nil)
	entry.Subjects = []cloakroom.Pseudonym{id}
	defer clear(entry.Subjects)
	if blockSources && c.OnlySchedules() {
		entry.Denial = policy.Denial{}
		err = errBlockNeedsErase
	} else if err == nil && c.LacksFields {
		err = c.LacksFieldsError()
	}
	if err != nil {
		return nil, s.access.Refuse(entry, err)
	}
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return nil, err
	}
	var status []byte
	err = s.schedule(ctx, req, id, blockSources)
	if err == nil || errors.Is(err, cloakroom.ErrErased) {
		status, err = s.erasureStatus(ctx, c, id, blockSources)
		err = flags.Unconfirmed(err)
	}
	return status, s.gate.Finish(&entry, err)
}

// schedule places the flag of a scheduled erasure, and blocks if asked to. If the person already awaits
// erasure, it places them again without a charge, because the earlier call may not have finished, and because the
// directory must learn that a second principal has asked.
func (s *Service) schedule(ctx context.Context, req *api.WriteRequest, id cloakroom.Pseudonym, blockSources bool) error {
	c := req.Caller
	p, err := s.findToSchedule(ctx, req, c, id)
	if err != nil {
		return err
	}
	if p.Record.Erased {
		return cloakroom.ErrErased
	}
	if !s.store.AwaitsErasure(p.ID) {
		if p.Record.Held || s.flags.Held(&p) {
			return cloakroom.ErrHeld
		}
		if req.HasIfMatch && req.IfMatch != s.store.VersionIn(p.Domain, p.Record.Version) {
			return cloakroom.ErrVersion
		}
		if err := s.writer.ChargeErasure(ctx, c, id, &p.Subject); err != nil {
			return err
		}
	}
	flag := s.flags.NewErasure(&p, c.EraseDelay())
	// Only the action rights lifts blocks, so an erasure that blocks sources is nobody's own.
	if !blockSources && s.cluster.Directory().Features().OwnErasures() {
		flag.By = c.Principal
	}
	place := []directory.Flag{flag}
	if blockSources {
		blocks, err := s.ownBlocks(ctx, &p)
		if err != nil {
			return err
		}
		place = append(place, blocks...)
	}
	change := directory.SetFlags{Place: place}
	if p.Record.IsZero() {
		return s.scheduleUnknown(ctx, p.ID, change)
	}
	return s.flags.Apply(ctx, &p, change)
}

// findToSchedule returns a person of the caller's domains, even an erased or expired one. The person has no record if
// [Service.checkErasesUnknown] allows that.
func (s *Service) findToSchedule(ctx context.Context, req *api.WriteRequest, c *access.Caller,
	id cloakroom.Pseudonym) (flags.Person, error) {
	found, err := s.store.Find(ctx, c.Rules, nil, id)
	if err == nil && !found.VisibleTo(c) {
		err = s.checkErasesUnknown(req, c, id, &found)
	}
	if err != nil {
		return flags.Person{}, err
	}
	return s.flags.Locate(found)
}

// ErasureStatus says whether a person's erasure is scheduled, or returns its receipt.
func (r Rights) ErasureStatus(ctx context.Context, req *api.Request, id cloakroom.Pseudonym) ([]byte, error) {
	s := r.s
	c := req.Caller
	action := c.FirstGranted(actions.ScheduleErase, actions.Erase, actions.Rights)
	entry, _, err := s.authorizePerson(req, "receipt", action, nil)
	entry.Subjects = []cloakroom.Pseudonym{id}
	defer clear(entry.Subjects)
	if err != nil {
		return nil, s.access.Refuse(entry, err)
	}
	status, err := s.erasureStatus(ctx, c, id, false)
	if err := s.gate.Write(context.Background(), &entry, problem.Outcome(err)); err != nil {
		return nil, err
	}
	return status, err
}

// erasureStatus describes a person's erasure. If blocking is set, it says how many sources are blocked even if there
// are none.
func (s *Service) erasureStatus(ctx context.Context, c *access.Caller, id cloakroom.Pseudonym,
	blocking bool) ([]byte, error) {
	// Take the view before the read: an erasure lifts its flag last, so we see the flag or the tombstone.
	view := s.cluster.Directory()
	p, err := s.flags.Find(ctx, c, id)
	if err != nil {
		return nil, err
	}
	status := erasureStatus{ID: id, State: "none"}
	if p.Record.Erased {
		// The erasure may have stopped before it was in the ledger and on all replicas. A receipt needs both, so
		// repeat it.
		if err := s.eraseIfUnchanged(ctx, &p); err != nil {
			return nil, err
		}
		tombstone := command.Result{Version: p.Record.Version, Expiry: p.Record.Expiry, Domain: p.Domain}
		status.State = "erased"
		status.Receipt = s.erasureReceipt(id, tombstone)
	} else if flag := s.store.ScheduledErasure(view, p.ID); flag != nil {
		status.State = "scheduled"
		status.EraseAt = dates.FromUnix(view.EraseAt(flag))
		status.Held = p.Record.Held || s.flags.Protected(&p)
		status.Unknown = p.Record.IsZero() && s.awaitsLostPeople()
		if c.SeesOnlyDays(p.Domain) {
			status.EraseAt = status.EraseAt.Truncate(dates.Day)
		}
		if blocking {
			blocks, err := s.flags.BlocksOf(ctx, &p.Subject)
			if err != nil {
				return nil, err
			}
			status.BlockedSources = new(len(blocks))
		}
	}
	return mustJSON(status), nil
}

package subjects

import (
	"context"
	"io"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/dates"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// firstTie is the two commands that tie a free source to a person who has none.
type firstTie struct {
	item          int
	handle        cloakroom.RecordToken // of the source
	bind, forward command.Command
	slot          cloakroom.Slot // the person's slot
	personShard   cloakroom.ShardID
	handleShard   cloakroom.ShardID
}

// TieBatch does the steps of [Service.Tie] for many people, with one proposal for each shard
// and step. It ties only free sources to people who have none, and reports for each item
// whether the tie holds. Tie completes any other item, or says why it cannot.
func (r Rights) TieBatch(ctx context.Context, req *api.Request, batch *api.Check) ([]bool, error) {
	s := r.s
	entry, _, err := s.authorizePerson(req, "tie", actions.Update, &api.Source{Issuer: batch.Issuer})
	entry.Asked, entry.Subjects = len(batch.People), make([]cloakroom.Pseudonym, len(batch.People))
	defer clear(entry.Subjects)
	for i := range batch.People {
		entry.Subjects[i] = batch.People[i].ID
	}
	if err != nil {
		return nil, s.access.Refuse(entry, err)
	}
	if err := s.gate.Intent(ctx, &entry); err != nil {
		return nil, err
	}
	tied := make([]bool, len(batch.People))
	ties, err := s.planTies(ctx, req.Caller, &entry, batch, tied)
	if err == nil {
		s.proposeTies(ctx, ties, tied)
		s.keepTies(ctx, ties, batch, tied)
	}
	if err == nil { // the outcome entry names only the people who were tied
		entry.Subjects = entry.Subjects[:0]
	}
	for i, holds := range tied {
		if holds && err == nil {
			entry.Found, entry.Subjects = entry.Found+1, append(entry.Subjects, batch.People[i].ID)
		}
	}
	entry.Missing = len(tied) - entry.Found
	return tied, s.gate.Finish(&entry, err)
}

// planTies marks the ties that hold already, and returns those that can be made. It audits the sources that
// lead to somebody else.
func (s *Service) planTies(ctx context.Context, c *access.Caller, entry *gate.Entry, batch *api.Check,
	tied []bool) (ties []firstTie, err error) {
	view, at := c.Rules.View, make([]store.Position, len(batch.People))
	for i, p := range batch.People {
		at[i].Shard = view.ShardOf(s.records.Slot(p.ID))
		if at[i].Token, err = s.records.Token(cloakroom.SubjectField, p.ID); err != nil {
			return nil, err
		}
	}
	heads, err := s.store.ReadScattered(ctx, store.Linearizable, at)
	if err != nil {
		return nil, err
	}
	paths, err := s.store.FollowAll(ctx, store.Linearizable, s.store.HandlesOf(batch.Issuer, batch.People))
	defer clear(paths)
	if err != nil {
		return nil, err
	}
	ties = make([]firstTie, 0, len(at))
	taken := make(map[cloakroom.RecordToken]bool, len(at))
	owners := make([]cloakroom.Pseudonym, 0, len(at))
	for i, p := range batch.People {
		t := &paths[i]
		if t.ID != p.ID {
			owners = appendOwner(owners, t)
		}
		switch head, err := command.DecodeSubject(heads.At(i)); {
		case err != nil || head.Erased || head.Secondary || dates.Passed(head.Expiry, heads.Time) || !c.Grant.Domains.Has(head.Domain):
		case t.AwaitsErasure, s.store.AwaitsErasure(p.ID):
		case t.Known:
			linked := !view.KeepsLogins() || s.store.IsLinked(t.Handle, at[i].Token)
			tied[i] = t.ID == p.ID && t.Issuer != record.IssuerTag{} && linked
		case s.isLinkedElsewhere(t.Handle, at[i].Token):
		case head.Links.Len() == 0 && !t.DeadEnd() && !taken[t.Handle] && s.flags.CheckNotBlocked(t) == nil:
			taken[t.Handle] = true
			ties = append(ties, firstTie{
				item:        i,
				handle:      t.Handle,
				slot:        s.records.Slot(p.ID),
				personShard: at[i].Shard,
				handleShard: view.ShardOf(t.Slot),
				bind:        bindCommand(at[i].Token, &head, view.Schema.Epoch),
				forward:     command.Command{Kind: command.Forward},
			})
		}
	}
	if err := s.auditSourceOwners(*entry, owners); err != nil {
		return nil, err
	}
	return ties, s.encryptTies(ties, batch, paths)
}

// encryptTies draws the second handles, and encrypts the references into the commands.
func (s *Service) encryptTies(ties []firstTie, batch *api.Check, paths []store.SourcePath) error {
	if len(ties) == 0 {
		return nil
	}
	slots := make([]cloakroom.Slot, len(ties))
	for k := range ties {
		slots[k] = ties[k].slot
		if _, err := io.ReadFull(s.random, ties[k].bind.Version[:]); err != nil {
			return err
		}
	}
	seconds, err := s.records.DrawHandles(slots, s.random)
	if err != nil {
		return err
	}
	links := make([]command.Link, 2*len(ties))
	memory := make([]byte, 0, len(links)*command.MaxLinkRecordBytes)
	securemem.Do(func() {
		for k := range ties {
			t := &ties[k]
			id, handle := batch.People[t.item].ID, paths[t.item].Handle
			t.bind.Links, t.forward.Links = links[2*k:2*k+1], links[2*k+1:2*k+2]
			t.bind.Links[0] = command.Link{Kind: command.Handle, Token: seconds[k]}
			t.forward.Links[0] = command.Link{Kind: command.Handle, Token: handle}
			ref := record.Reference{ID: id, Domain: t.bind.Domain, From: handle, Root: cloakroom.RecordToken(id), Issuer: s.records.IssuerTag(id, batch.Issuer)}
			if memory, err = s.store.EncryptLink(&t.bind.Links[0], ref, memory); err != nil {
				return
			}
			if memory, err = s.store.EncryptLink(&t.forward.Links[0], record.Reference{ID: cloakroom.Pseudonym(seconds[k])}, memory); err != nil {
				return
			}
		}
	})
	return err
}

// proposeTies binds the second handles, and then forwards the sources to those that were bound.
func (s *Service) proposeTies(ctx context.Context, ties []firstTie, tied []bool) {
	bound := make([]bool, len(ties))
	s.store.ProposeToShards(ctx, len(ties),
		func(k int) (cloakroom.ShardID, command.Command) { return ties[k].personShard, ties[k].bind },
		func(k int, r command.Result, err error) { bound[k] = err == nil && r.Code == command.Replaced })
	var next []*firstTie
	for k := range ties {
		if bound[k] {
			next = append(next, &ties[k])
		}
	}
	s.store.ProposeToShards(ctx, len(next),
		func(k int) (cloakroom.ShardID, command.Command) { return next[k].handleShard, next[k].forward },
		func(k int, r command.Result, err error) {
			tied[next[k].item] = err == nil && r.Code != command.Bound && r.Err(command.Forward) == nil
		})
}

// isLinkedElsewhere reports whether the directory links a handle to another person than the one with that record token.
func (s *Service) isLinkedElsewhere(handle, person cloakroom.RecordToken) bool {
	link, found := s.cluster.Login(handle)
	return found && link.Person != directory.ID(person)
}

// keepTies records the new ties in the directory. If that fails, it reports them as not holding.
func (s *Service) keepTies(ctx context.Context, ties []firstTie, batch *api.Check, tied []bool) {
	if !s.cluster.Directory().KeepsLogins() {
		return
	}
	var links []directory.Login
	for k := range ties {
		t := &ties[k]
		link, err := s.store.SourceLink(t.handle, batch.Issuer, batch.People[t.item].ID, t.bind.Domain)
		if err != nil {
			tied[t.item] = false
		}
		if tied[t.item] {
			links = append(links, link)
		}
	}
	if err := s.store.KeepLinks(ctx, links...); err != nil {
		for k := range ties {
			tied[ties[k].item] = false
		}
	}
}

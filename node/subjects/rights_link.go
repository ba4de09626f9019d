package subjects

import (
	"context"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
)

// Flags are stored under a person's first pseudonym, and only the shard knows the aliases. From cluster level 2
// on, the directory also has a link for each alias, so that the flags still cover it after the shard is lost.

// linkEvery is how often a shard's leader looks for flagged people whose links are missing.
const linkEvery = time.Hour

// linksAllowed reports whether the cluster can have links.
func linksAllowed(view *directory.View) bool {
	return view.Settings.Level >= 2 && len(view.Domains) > 1
}

// link adds the missing links of those flagged people, who all belong to one shard.
func (r Rights) link(ctx context.Context, people ...flagged) error {
	tokens := make([]cloakroom.Token, len(people))
	for i := range people {
		tokens[i] = people[i].token
	}
	records, err := r.s.readSlot(ctx, linearizable, people[0].slot, tokens...)
	if err != nil {
		return err
	}
	flags := &r.s.cluster.Directory().Flags
	var missing []directory.Flag
	for i, p := range people {
		subject, err := command.DecodeSubject(records.At(i))
		if err != nil || subject.Erased {
			continue // the person is gone
		}
		first := flags.First(p.slot, p.token)
		for _, alias := range subject.Links.Aliases() {
			if flags.First(p.slot, alias) != first {
				missing = append(missing, directory.Flag{Slot: p.slot, Token: directory.ID(alias), Kind: directory.Link, First: directory.ID(first)})
			}
		}
	}
	for some := range slices.Chunk(missing, directory.MaxFlagChanges) {
		if _, err := r.propose(ctx, directory.SetFlags{Place: some}); err != nil {
			return err
		}
	}
	return nil
}

// linkIfFlagged adds the missing links of one person.
func (r Rights) linkIfFlagged(ctx context.Context, p *flagged) error {
	if !linksAllowed(r.s.cluster.Directory()) || len(r.flagsOf(p)) == 0 {
		return nil
	}
	return r.link(ctx, *p)
}

// linkNewAlias links the pseudonym that a login has just added. The login stands even if
// this fails, and the shard's leader adds the link later.
func (r Rights) linkNewAlias(ctx context.Context, w *write) {
	if p := w.person; p == nil || !p.known || p.bound {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	if err := r.linkIfFlagged(ctx, &flagged{slot: w.person.slot, token: w.drafts[0].command.Subject}); err != nil {
		r.s.log.Warn("cannot link a new pseudonym to its flags", "error", err)
	}
}

// LinkShard adds the links that are missing after a failure or from before cluster level 2. It works only on
// the shard's leader, and at most once per linkEvery.
func (s *Sweeper) LinkShard(ctx context.Context, shard cloakroom.ShardID) error {
	view, now := s.cluster.Directory(), s.service.uptime()
	if !linksAllowed(view) || !s.cluster.Leads(shard) || now < time.Duration(s.linkDue[shard].Load()) {
		return nil
	}
	var people []flagged
	for f := range view.Flags.All() {
		if f.Kind != directory.SourceBlock && view.ShardOf(f.Slot) == shard {
			people = append(people, flagged{slot: f.Slot, token: cloakroom.Token(f.Token)})
		}
	}
	people = slices.CompactFunc(people, func(a, b flagged) bool { return a.token == b.token })
	for some := range slices.Chunk(people, sweepBatch) {
		ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
		err := RightsOf(s.service).link(ctx, some...)
		if cancel(); err != nil {
			return err
		}
	}
	s.linkDue[shard].Store(int64(now + linkEvery))
	return nil
}

// proposeToAll proposes a command for a person and for each linked pseudonym, because an import after a loss
// turns those into separate subjects. It returns the result for the person.
func (r Rights) proposeToAll(ctx context.Context, p *flagged, c command.Command) (command.Result, error) {
	var commands []command.Command
	for _, c.Subject = range append([]cloakroom.Token{p.token}, p.linked...) {
		commands = append(commands, c)
	}
	results, _, err := r.s.cluster.Propose(ctx, r.s.cluster.Directory().ShardOf(p.slot), commands)
	if err != nil {
		return command.Result{}, err
	}
	return results[0], nil
}

// linkedErased reports whether all pseudonyms that are linked to a person are erased.
func (r Rights) linkedErased(ctx context.Context, p *flagged) bool {
	if len(p.linked) == 0 {
		return true
	}
	records, err := r.s.readSlot(ctx, linearizable, p.slot, p.linked...)
	for i := 0; err == nil && i < len(p.linked); i++ {
		if mark, _ := command.DecodeSubject(records.At(i)); !mark.Erased {
			return false
		}
	}
	return err == nil
}

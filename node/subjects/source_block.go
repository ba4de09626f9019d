package subjects

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/api"
	"cloakroom/node/policy"
)

var (
	errSourcesGone = cloakroom.Because(cloakroom.ErrConflict,
		"the person was erased earlier without a block, and their sources are no longer known: name each one to 'cloakroom sources block'")
	errSourceInUse   = cloakroom.Because(cloakroom.ErrConflict, "the source leads to a person: use 'cloakroom erase --block-source'")
	errKeepsChanging = cloakroom.Because(cloakroom.ErrUnavailable, "the person changed during every attempt to erase them")
)

// BlockSource forbids or allows creating a person for a source. Lifting a block needs the action rights, so
// that a sync job cannot lift the block that stops it.
func (r Rights) BlockSource(ctx context.Context, req *api.Request, source *api.Source, blocked bool) error {
	call, action := "block-source", policy.Erase
	if !blocked {
		call, action = "unblock-source", policy.Rights
	}
	entry, _, err := r.s.authorizePerson(req, call, action, source)
	if err != nil {
		return r.s.refused(entry, err)
	}
	if err := r.s.gate.Intent(ctx, &entry); err != nil {
		return err
	}
	handle := r.s.handleOf(source)
	flags := []directory.Flag{r.blockOf(handle)}
	if !blocked {
		return r.s.gate.Finish(&entry, r.commitFlags(ctx, directory.SetFlags{Lift: flags}))
	}
	t, err := r.s.follow(ctx, linearizable, handle)
	if t.known {
		err = errSourceInUse
	}
	if err == nil {
		err = r.commitFlags(ctx, directory.SetFlags{Place: flags})
	}
	return r.s.gate.Finish(&entry, err)
}

func (r Rights) blockOf(handle cloakroom.Token) directory.Flag {
	return directory.Flag{Slot: r.s.records.HandleSlot(handle), Token: directory.ID(handle), Kind: directory.SourceBlock, Since: uint32(r.s.now().Unix())}
}

// checkNotBlocked refuses a source that is blocked and has no person. Call it after reading the path: a block
// is in force on every node before its person is erased.
func (r Rights) checkNotBlocked(t *sourcePath) error {
	if t.known {
		return nil
	}
	rules := r.s.currentRules()
	if rules.view.Flags.Has(r.s.records.HandleSlot(t.handle), t.handle, directory.SourceBlock) {
		return cloakroom.ErrBlocked
	}
	return r.s.checkView(rules, 0)
}

// eraseAndBlock blocks a person's sources and then erases the person. The blocks come first, because the
// sources cannot be found afterwards. The erasure expects the version whose sources were blocked, so it
// cannot miss a concurrent tie.
func (r Rights) eraseAndBlock(ctx context.Context, e *erasure) (done erased, err error) {
	switch {
	case e.person.record.IsZero():
		return done, errMayBeLost
	case e.person.record.Erased:
		return r.s.eraseOnce(ctx, e)
	case e.req.HasIfMatch && e.req.IfMatch != r.s.versionIn(e.person.domain, e.person.record.Version):
		return done, cloakroom.ErrVersion
	}
	blocks, err := r.blocksOf(ctx, &e.person.found)
	if err != nil {
		return done, err
	}
	if e.blocks == nil || !slices.EqualFunc(blocks, e.blocks, func(a, b directory.Flag) bool { return a.Token == b.Token }) {
		if err := r.commitFlags(ctx, directory.SetFlags{Place: blocks}); err != nil {
			return done, err
		}
		e.blocks = blocks
	}
	done, err = r.s.eraseOnce(ctx, e)
	if errors.Is(err, cloakroom.ErrVersion) {
		err = errKeepsChanging
	}
	return done, err
}

// blocksOf returns a block for each source of a person. The list is not nil.
func (r Rights) blocksOf(ctx context.Context, person *found) ([]directory.Flag, error) {
	leads, err := r.s.leadsOf(ctx, person)
	if err != nil {
		return nil, err
	}
	blocks := []directory.Flag{}
	for _, lead := range leads {
		handle := lead.handle
		if lead.Tied() {
			t, err := r.s.follow(ctx, linearizable, lead.From)
			if err != nil {
				return nil, err
			}
			if t.known && (t.ID != person.id || t.forward == nil) {
				continue // another person won the source, or it has a lead of its own
			}
			handle = lead.From
		}
		blocks = append(blocks, r.blockOf(handle))
	}
	return blocks, nil
}

// blockedVersion is the version of an erasure mark if the erasure blocked sources. Its last byte is replaced
// by their number. Shard and ledger both keep the version, so every repetition gives the same receipt.
const blockedVersion = "blocked\x00"

func versionBlocking(sources int) cloakroom.Version {
	v := cloakroom.Version([]byte(blockedVersion))
	v[len(v)-1] = byte(sources)
	return v
}

// sourcesBlocked returns how many sources an erasure blocked, or nil if blocking was not requested.
func sourcesBlocked(mark cloakroom.Version) *int {
	if n := int(mark[len(mark)-1]); mark == versionBlocking(n) {
		return &n
	}
	return nil
}

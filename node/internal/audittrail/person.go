package audittrail

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/securemem"
)

// person holds the pseudonyms of one person, as far as the shard knows them.
type person struct {
	ids   []cloakroom.Pseudonym // all of them, starting with the one asked for
	known bool                  // stored, or marked as erased
	first cloakroom.RecordToken // the subject token of the first pseudonym; zero unless the person is stored
	gap   string                // why ids may be incomplete; "" if it is complete

	restarted bool // the shard was lost or restored, which can drop links
}

// personOf collects a person's pseudonyms by following the links between them. An erasure keeps the
// links, unless it was at cluster level 0. After an error, the result holds the pseudonyms found so far.
func (t *Trail) personOf(ctx context.Context, id cloakroom.Pseudonym) (person, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	p := person{ids: []cloakroom.Pseudonym{id}}
	view := t.cluster.Directory()
	slot := t.records.Slot(id)
	shard := view.ShardOf(slot)
	for i := 0; i < len(p.ids); i++ {
		var records command.Records
		token, err := t.records.Token(cloakroom.SubjectField, p.ids[i])
		if err == nil {
			tokens := []cloakroom.RecordToken{token}
			err = t.cluster.Read(ctx, shard, cloakroom.Linearizable, cloakroom.Index{}, tokens, &records)
		}
		if err == nil && records.At(0) != nil {
			err = t.follow(&p, shard, token, records.At(0))
		}
		if err == nil {
			err = t.add(&p, view.Flags.Linked(slot, token))
		}
		if err != nil {
			return p, err
		}
	}
	switch view = t.cluster.Directory(); {
	case !p.known:
		p.gap = "nobody has this id: it is wrong, or the person has expired or was lost; " +
			"reads under other pseudonyms are missing"
	case len(view.Domains) == 1:
		p.gap = ""
	case view.Shards[shard].Generation > 1:
		p.restarted = true
	}
	return p, nil
}

// follow adds to p.ids the pseudonyms that one subject record leads to, and sets p.known. The first record that is
// neither a secondary pseudonym nor erased sets p.first. An erased record whose links were not kept sets p.gap.
func (t *Trail) follow(p *person, shard cloakroom.ShardID, token cloakroom.RecordToken, stored []byte) error {
	subject, err := command.DecodeSubject(stored)
	if err != nil {
		return err
	}
	p.known = true
	switch {
	case subject.Secondary:
		var id cloakroom.Pseudonym
		securemem.Do(func() { id, _, err = t.records.OpenPseudonym(token, subject.Sealed) })
		if err != nil {
			return err
		}
		p.add(id)
	case !subject.Erased && p.first == cloakroom.RecordToken{}:
		p.first = token
	case subject.Erased && subject.Links.Len() == 0 && !t.cluster.ErasedWithLinks(shard, token):
		p.gap = "the erasure of this person did not keep the links between pseudonyms; " +
			"reads under other pseudonyms may be missing"
	}
	return t.add(p, subject.Links.Secondaries())
}

// add adds the pseudonyms of those subject tokens.
func (t *Trail) add(p *person, tokens []cloakroom.RecordToken) error {
	for _, token := range tokens {
		id, err := t.records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return err
		}
		p.add(id)
	}
	return nil
}

func (p *person) add(id cloakroom.Pseudonym) {
	if !slices.Contains(p.ids, id) {
		p.ids = append(p.ids, id)
	}
}

package audittrail

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/securemem"
)

// person is what a shard knows of somebody's pseudonyms.
type person struct {
	ids   []cloakroom.Pseudonym // all of them, starting with the one asked for
	known bool                  // stored, or marked as erased
	first cloakroom.Token       // the subject token of the first pseudonym; zero unless the person is stored
}

// personOf follows the links between pseudonyms. An erasure keeps them from level 1 on.
// After an error, the result holds what was found so far.
func (t *Trail) personOf(ctx context.Context, id cloakroom.Pseudonym) (person, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	p := person{ids: []cloakroom.Pseudonym{id}}
	shard := t.cluster.Directory().ShardOf(t.records.Slot(id))
	for i := 0; i < len(p.ids); i++ {
		var records command.Records
		token, err := t.records.Token(cloakroom.SubjectField, p.ids[i])
		if err == nil {
			err = t.cluster.Read(ctx, shard, cloakroom.Linearizable, cloakroom.Index{}, []cloakroom.Token{token}, &records)
		}
		if err == nil && records.At(0) != nil {
			err = t.follow(&p, token, records.At(0))
		}
		if err != nil {
			return p, err
		}
	}
	return p, nil
}

// follow adds the pseudonyms that one subject record leads to.
func (t *Trail) follow(p *person, token cloakroom.Token, stored []byte) error {
	subject, err := command.DecodeSubject(stored)
	if err != nil {
		return err
	}
	p.known = true
	var id cloakroom.Pseudonym
	add := func() {
		if err == nil && !slices.Contains(p.ids, id) {
			p.ids = append(p.ids, id)
		}
	}
	if subject.Alias {
		securemem.Do(func() { id, _, err = t.records.OpenPseudonym(token, subject.Sealed) })
		add()
	} else if !subject.Erased {
		p.first = token
	}
	for k := 0; k < subject.Links.Len() && err == nil; k++ {
		if kind, link := subject.Links.At(k); kind == command.Alias {
			id, err = t.records.IDOf(cloakroom.SubjectField, link)
			add()
		}
	}
	return err
}

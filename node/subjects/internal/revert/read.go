package revert

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/state"
	"cloakroom/internal/backup"
	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// maxKeptBytes bounds the records that one call keeps from a backup.
const maxKeptBytes = 128 << 20

var errTooMuch = cloakroom.Because(cloakroom.ErrTooLarge, "the listed people have over 128 MiB of values: split the list")

// read reads the backup to its end, and fills r.old.
func (r *run) read(file io.Reader) error {
	r.old = map[cloakroom.Token][]byte{}
	wiped := map[cloakroom.Pseudonym]*person{}
	for _, p := range r.people {
		r.old[p.Token] = nil
		for _, number := range r.rules.Declared {
			token, err := r.Records.Token(number, p.id)
			if err != nil {
				return err
			}
			r.old[token] = nil
		}
		if p.head.IsZero() {
			wiped[p.id] = p
		}
	}
	kept := 0
	keep := func(token cloakroom.Token, stored []byte, isSubject bool) error {
		if _, wanted := r.old[token]; wanted {
			r.old[token], kept = bytes.Clone(stored), kept+len(stored)
		}
		if isSubject && len(wiped) > 0 {
			r.keepLink(wiped, token, stored)
		}
		if kept > maxKeptBytes {
			return errTooMuch
		}
		return nil
	}
	var unopened error // reported last, because the rest of the file may show the cause, such as damage or a retired key
	a, err := backup.ReadShards(file, func(g directory.GroupID, part io.Reader) {
		plain, err := backup.OpenPart(part, r.rules.View.ClusterID, g, r.Keys)
		if err == nil {
			err = state.Scan(plain, keep)
		}
		unopened = cmp.Or(unopened, err)
	})
	if slices.Contains([]error{backup.ErrFormat, backup.ErrNewer, backup.ErrTruncated, backup.ErrDamaged}, err) {
		return problem.Malformed("the backup cannot be used, because " + err.Error())
	} else if err != nil {
		return err
	}
	r.backup = a
	return r.checkBackup(unopened)
}

func (r *run) checkBackup(unopened error) error {
	a, view, why := r.backup, r.rules.View, ""
	switch oldest, _ := r.Keys.Epochs(); {
	case a.Cluster != view.ClusterID || !view.Lineage.Follows(&directory.Lineage{ID: a.Lineage}):
		why = "it is of another cluster, or of a rehearsal"
	case a.Shards == 0:
		why = "it has only the directory"
	case a.Lowest < oldest:
		why = "it needs a key that the cluster has retired: if the damage began after that rotation, list from a later time; otherwise only a restore opens it"
	case errors.Is(unopened, errTooMuch):
		return errTooMuch
	case unopened != nil || !a.SignedBy(r.Keys):
		why = "the keys of this cluster do not open it"
	case slices.ContainsFunc(r.order.People, func(d sysapi.Damage) bool { return d.First.Before(a.Completed()) }):
		why = "it is newer than the first change in the list"
	default:
		return nil
	}
	return cloakroom.Because(cloakroom.ErrState, "the backup cannot be used, because "+why)
}

// keepLink keeps a source or an alias that leads directly to a wiped person.
func (r *run) keepLink(wiped map[cloakroom.Pseudonym]*person, token cloakroom.Token, stored []byte) {
	link := command.Link{Kind: command.Handle, Token: token}
	if alias, _ := command.DecodeSubject(stored); alias.Alias {
		link.Kind, link.Domain, link.Record = command.Alias, alias.Domain, alias.Sealed
	} else if !command.IsForward(stored) {
		link.Record, _ = command.DecodeHandle(stored)
	}
	if to, err := r.Records.OpenReference(token, link.Record); err == nil && wiped[to.ID] != nil && !to.Tied() {
		link.Record = bytes.Clone(link.Record)
		wiped[to.ID].links = append(wiped[to.ID].links, link)
	}
}

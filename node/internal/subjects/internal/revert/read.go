package revert

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"slices"
	"time"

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

// errRetired refuses the last backup. An earlier one is left out instead, so that the people of later changes still get their values.
var errRetired = errors.New("it needs a key that the cluster has retired, so only a restore opens it")

// read reads the backups to their ends, and fills g.old.
func (g *gatherer) read(body io.Reader) error {
	g.old = map[cloakroom.RecordToken][]byte{}
	g.backups = make([]*backup.Archive, len(g.sent))
	kept := 0
	for i, sent := range g.sent {
		file, name := body, "the backup"
		if sent.Hash != "" {
			file, name = io.LimitReader(body, sent.Size), "the backup of "+sent.Completed.UTC().Format(time.RFC3339)
		}
		a, unopened, err := g.readOne(i, file, &kept)
		if slices.Contains([]error{backup.ErrFormat, backup.ErrNewer, backup.ErrTruncated, backup.ErrDamaged}, err) {
			return problem.Malformed(name + " cannot be used, because " + err.Error())
		} else if err != nil {
			return err
		}
		switch why := g.checkBackup(a, &sent, unopened); {
		case why == nil:
			g.backups[i] = a
		case why == errTooMuch:
			return why
		case why != errRetired || i == len(g.sent)-1:
			return cloakroom.Because(cloakroom.ErrState, name+" cannot be used, because "+why.Error())
		}
	}
	return nil
}

// readOne reads backup i, and keeps the records that come from it. unopened says why a shard's snapshot could not be read. It is
// reported last, because the rest of the file may show the cause, such as damage or a retired key.
func (g *gatherer) readOne(i int, file io.Reader, kept *int) (a *backup.Archive, unopened, err error) {
	wanted := map[cloakroom.RecordToken]bool{}
	wiped := map[cloakroom.Pseudonym]*person{}
	for token, from := range g.from {
		if from == i {
			wanted[token] = true
		}
	}
	for _, p := range g.people {
		if p.head.IsZero() && wanted[p.Token] {
			wiped[p.id] = p
		}
	}
	keep := func(token cloakroom.RecordToken, stored []byte, isSubject bool) error {
		if wanted[token] {
			g.old[token], *kept = bytes.Clone(stored), *kept+len(stored)
		}
		if isSubject && len(wiped) > 0 {
			g.keepLink(wiped, token, stored)
		}
		if *kept > maxKeptBytes {
			return errTooMuch
		}
		return nil
	}
	if len(wanted) == 0 {
		a, err = backup.Read(file, nil)
		return a, nil, err
	}
	return backup.ReadShards(file, g.rules.View.ClusterID, g.Keys, func(plain io.Reader) error { return state.ScanTrusted(plain, keep) })
}

// checkBackup returns why a backup cannot be used, or nil. sent is zero if the order does not describe it.
func (g *gatherer) checkBackup(a *backup.Archive, sent *sysapi.RevertBackup, unopened error) error {
	switch oldest, _ := g.Keys.Epochs(); {
	case a.Cluster != g.rules.View.ClusterID || !g.rules.View.Lineage.Follows(&directory.Lineage{ID: a.Lineage}):
		return errors.New("it is of another cluster, or of a rehearsal")
	case g.rules.View.Starts.Diverge(a.Starts, min(a.Began, g.rules.View.Epoch)):
		return errors.New("it is of a copy of this cluster that ran separately: name a file of the original")
	case a.Shards == 0:
		return errors.New("it has only the directory")
	case a.Lowest < oldest:
		return errRetired
	case errors.Is(unopened, errTooMuch):
		return errTooMuch
	case unopened != nil || !a.SignedBy(g.Keys):
		return errors.New("the keys of this cluster do not open it")
	case sent.Hash != "" && (sent.Hash != hex.EncodeToString(a.Hash[:]) || !sent.Completed.Equal(a.Completed())):
		return errors.New("it is not the one that the order names")
	case sent.Hash == "" && slices.ContainsFunc(g.order.People, func(d sysapi.Damage) bool { return d.First.Before(a.Completed()) }):
		return errors.New("it is newer than the first change in the list")
	}
	return nil
}

// keepLink keeps a source or a secondary pseudonym that leads directly to a wiped person.
func (g *gatherer) keepLink(wiped map[cloakroom.Pseudonym]*person, token cloakroom.RecordToken, stored []byte) {
	link := command.Link{Kind: command.Handle, Token: token}
	if secondary, _ := command.DecodeSubject(stored); secondary.Secondary {
		link.Kind = command.Secondary
		link.Domain = secondary.Domain
		link.Record = secondary.Sealed
	} else if !command.IsForward(stored) {
		link.Record, _ = command.DecodeHandle(stored)
	}
	if to, err := g.Records.OpenReference(token, link.Record); err == nil && wiped[to.ID] != nil && !to.Tied() {
		link.Record = bytes.Clone(link.Record)
		wiped[to.ID].links = append(wiped[to.ID].links, link)
	}
}

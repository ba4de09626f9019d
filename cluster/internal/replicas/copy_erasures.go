package replicas

import (
	"encoding/binary"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
)

// ApplyErasures applies the directory's ledger of erasures and its legal holds to a copy, before the copy can be read. The
// erasure of a field applies only if the copy is older than the erasure, because the field may have been written again.
func (rs *Manager) ApplyErasures(p *Copy, shard cloakroom.ShardID, dirState *directory.Machine) error {
	var declared []cloakroom.FieldNumber
	for _, f := range dirState.Load().Schema.Fields {
		declared = append(declared, f.Number)
	}
	applied := p.Stats().Applied
	loss := dirState.Load().Shards[shard].Loss
	goesBack := loss != nil && !loss.InMemory() // an operator has chosen an earlier state, perhaps to undo a mistake
	for e := range dirState.Erasures() {
		var err error
		switch {
		case e.Shard != shard:
		case e.Revertible && goesBack:
		case len(e.Fields) == 0:
			err = rs.eraseSubject(p, &e, declared)
		case e.Generation > p.generation || e.Generation == p.generation && e.Index > applied:
			err = rs.eraseFields(p, &e)
		}
		if err != nil {
			return err
		}
	}
	return applyHolds(p, shard, dirState.Load())
}

// applyHolds applies the directory's legal holds to a copy. It releases none, because the copy may
// be newer than the directory.
func applyHolds(p *Copy, shard cloakroom.ShardID, view *directory.View) error {
	for f := range view.Flags.All() {
		if view.ShardOf(f.Slot) == shard && view.Flags.Has(f.Slot, cloakroom.RecordToken(f.Token), directory.LegalHold) {
			if err := p.Hold(cloakroom.RecordToken(f.Token)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (rs *Manager) eraseSubject(p *Copy, e *directory.Erasure, declared []cloakroom.FieldNumber) (err error) {
	mark := command.SubjectRecord{Version: e.Version, Domain: e.Domain, Expiry: uint32(e.At / 1000)}
	if mark.Version == (cloakroom.Version{}) { // erasures recorded at cluster level 0 have no version
		binary.BigEndian.PutUint64(mark.Version[:], e.Index)
	}
	subject := e.Subject
	record, ok := p.Subject(subject)
	if record.Secondary {
		subject, err = rs.local.Config.Tokens.Behind(subject, record.Sealed)
	}
	var fields []cloakroom.RecordToken
	if err == nil && ok && !record.Erased {
		fields, err = rs.local.Config.Tokens.Fields(subject, declared)
	}
	if err != nil {
		return err
	}
	return p.PutTombstone(subject, mark, fields)
}

func (rs *Manager) eraseFields(p *Copy, e *directory.Erasure) error {
	if _, ok := p.Subject(e.Subject); !ok {
		return nil
	}
	fields, err := rs.local.Config.Tokens.Fields(e.Subject, e.Fields)
	if err != nil {
		return err
	}
	return p.DropFields(e.Subject, fields)
}

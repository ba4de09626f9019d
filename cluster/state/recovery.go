package state

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

// The methods in this file change the state without a log entry. They are for a machine that
// belongs to no group, and whose state will become the initial state of a new generation.

// PutTombstone stores a tombstone under a subject's token, and removes the subject's links and the given fields.
// It does nothing if the token holds a tombstone already, or a secondary pseudonym, which is erased with its subject.
func (m *Machine) PutTombstone(subject cloakroom.RecordToken, tombstone command.SubjectRecord, fields []cloakroom.RecordToken) error {
	tombstone.Erased = true
	return m.applyUnlogged(command.Erase, subject, fields, func(b *priorState) decision {
		if b.exists {
			tombstone.Domain = b.subject.Domain
		}
		return accept(command.Erased, tombstone)
	})
}

// DropFields removes fields of a living subject, and leaves its record as it is.
func (m *Machine) DropFields(subject cloakroom.RecordToken, fields []cloakroom.RecordToken) error {
	return m.applyUnlogged(command.Expire, subject, fields, func(b *priorState) decision {
		if !b.exists {
			return refuse(command.NotFound)
		}
		return accept(command.Done, b.subject)
	})
}

func (m *Machine) applyUnlogged(kind command.Kind, subject cloakroom.RecordToken, fields []cloakroom.RecordToken, decide func(*priorState) decision) error {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	c := &m.commands[0]
	*c = command.Command{Kind: kind, Flags: command.LinkTombstones, Subject: subject, Fields: c.Fields[:0]}
	for _, token := range fields {
		c.Fields = append(c.Fields, command.Field{Token: token})
	}
	b := m.plan.begin(m, c)
	d := decide(&b)
	if m.failed != nil || m.plan.kindMismatch || b.subject.Erased || b.subject.Secondary || d.refused {
		return m.failed
	}
	m.failed = m.plan.execute(m, c, &b, &d)
	if m.failed == nil {
		m.counts.add(m.plan.counts)
	}
	m.changes = m.changes[:0] // Rebase tells the watcher that anything may have changed
	return m.failed
}

// Rebase makes the state the initial state of a log that continues after index. It sets the schema
// epoch, and advances the shard time to at least now (unix milliseconds). It clears the cluster level,
// because the directory may be an older one; the new leader raises the level again.
func (m *Machine) Rebase(index uint64, schema uint32, now uint64) {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	m.mu.Lock()
	m.applied, m.schema, m.time, m.level = index, schema, max(m.time, now), 0
	m.wrote = false // each restart from the same copy makes the same unlogged changes
	m.lowest = 0    // a snapshot stores the lowest key epoch only together with a level
	m.mu.Unlock()
	if m.watch != nil {
		m.watch.Restored(index)
	}
}

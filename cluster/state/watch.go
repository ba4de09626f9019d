package state

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

// Watcher is notified of the changes of each log entry, in log order. Its methods are called by the
// applying goroutine, once the changes can be read. They must not block, or call Apply, Snapshot or Restore.
type Watcher interface {
	// Applied reports the changes of an entry, if it has any. The slice is reused for the next entry.
	Applied(index uint64, changes []Change)
	// Restored reports that the state was replaced by a snapshot whose last entry is index. The
	// changes since the previous call are unknown.
	Restored(index uint64)
}

// Change reports that a pseudonym's values changed. A subject with secondary pseudonyms gets one Change for
// itself and one for each secondary pseudonym.
type Change struct {
	Subject cloakroom.RecordToken // token of the subject or of a secondary pseudonym
	Domain  cloakroom.Domain
	Kind    ChangeKind
	Due     uint32 // an upcoming expiry given by the writer, in Unix seconds; 0 for a secondary pseudonym
}

// ChangeKind says what happened to a subject.
type ChangeKind uint8

const (
	// Changed: a subject that already existed was written.
	Changed ChangeKind = 1
	// Erased: the subject was erased permanently.
	Erased ChangeKind = 2
	// Expired: the subject has expired, or was wiped after that.
	Expired ChangeKind = 3
	// Created: the pseudonym is new, so no reader can have cached its values.
	Created ChangeKind = 4
	// Taken: the subject, which is provisional or awaits erasure, has lost a unique value to another one. Subscribers must
	// not learn of it, because the writer could then tell whose value it has guessed.
	Taken ChangeKind = 5
)

// keptChanges is the largest capacity of Machine.changes that is kept for the next entry.
// A Change takes 24 bytes.
const keptChanges = 4096

// recordChanges appends a command's changes to m.changes, for notifyWatcher. It must run before the
// command is committed, because that frees the records which it reads.
func (m *Machine) recordChanges(c *command.Command, b *priorState, d *decision) {
	if m.watch == nil {
		return
	}
	change := Change{Subject: c.Subject, Domain: b.subject.Domain, Kind: Expired}
	switch {
	case d.keepRecord && d.after.Erased:
		change.Kind = Erased
	case d.keepRecord && takesValue(c):
		change.Kind = Taken
	case c.Kind == command.Touch && expired(&d.after, m.seconds()):
	case d.keepRecord:
		if b.exists && b.subject.Domain != d.after.Domain {
			m.changes = append(m.changes, change) // the subject had expired in its old domain
		}
		change.Domain, change.Kind = d.after.Domain, Changed
		if !b.exists {
			change.Kind = Created
		}
	}
	switch c.Kind {
	case command.Put, command.Merge, command.Bind, command.Reseal:
		change.Due = uint32(c.Value)
	}
	m.changes = append(m.changes, change)
	for i := range b.subject.Links.Len() {
		if kind, token := b.subject.Links.At(i); kind == command.Secondary {
			k := newKey(&token)
			if domain, ok := m.linked(&k, kind); ok {
				m.changes = append(m.changes, Change{Subject: token, Domain: domain, Kind: change.Kind})
			}
		}
	}
	for i := range c.Links {
		if l := &c.Links[i]; l.Kind == command.Secondary {
			m.changes = append(m.changes, Change{Subject: l.Token, Domain: l.Domain, Kind: Created})
		}
	}
}

// takesValue reports whether c removes a unique value so that another subject can have it.
func takesValue(c *command.Command) bool {
	if c.Kind == command.Release {
		return len(c.Fields) > 0
	}
	return c.Kind == command.Expire && c.Provisional
}

// AwaitEntry returns once the watcher has been notified of every change that was readable at the call.
func (m *Machine) AwaitEntry() {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
}

// notifyWatcher passes the changes of an entry to the watcher. The caller holds applyMu.
func (m *Machine) notifyWatcher(index uint64) {
	if len(m.changes) > 0 {
		m.watch.Applied(index, m.changes)
	}
	m.changes = m.changes[:0]
	if cap(m.changes) > keptChanges {
		m.changes = nil
	}
}

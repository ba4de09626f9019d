package state

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

// Deprecated: Use [Machine.PutTombstone].
func (m *Machine) Bury(subject cloakroom.Token, tombstone command.SubjectRecord, fields []cloakroom.Token) error {
	return m.PutTombstone(subject, tombstone, fields)
}

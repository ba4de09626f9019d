package state

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

// Deprecated: Use [Machine.PutTombstone].
func (m *Machine) Bury(subject cloakroom.RecordToken, tombstone command.SubjectRecord, fields []cloakroom.RecordToken) error {
	return m.PutTombstone(subject, tombstone, fields)
}

// Share is the former name of [ShardRead].
//
// Deprecated: Use ShardRead.
type Share = ShardRead

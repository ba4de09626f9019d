package wal

import (
	"cloakroom/cluster/disk"

	"github.com/hashicorp/raft"
)

// Deprecated: Use [Inspect].
func Look(fsys disk.FS, dir string) (Identity, uint64, error) { return Inspect(fsys, dir) }

// Deprecated: Use [Position].
type Reach = Position

// Deprecated: Use [ReadIdentity].
func Whose(fsys disk.FS, dir string) (Identity, error) { return ReadIdentity(fsys, dir) }

// Replay calls each for every entry, oldest first. Nothing may be written meanwhile.
//
// Deprecated: Use [Store.Headers] and [Store.GetLogs].
func (s *Store) Replay(each func(*raft.Log) error) error {
	first, last := s.log.span()
	return s.readLogs(s.log.live, max(first, 1), last, each)
}

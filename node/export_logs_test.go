package node

import (
	"bytes"
	"io"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/cluster/wal"
)

// LogMentions reports whether the replica's folder dir, which may be of another node, has a record of a person.
// It reads the snapshot and every later entry, and relies on nothing that a recovery does with them.
func (n *Node) LogMentions(fsys disk.FS, dir string, id cloakroom.Pseudonym) (found bool, err error) {
	token, err := n.keys.Records().Token(cloakroom.SubjectField, id)
	if err != nil {
		return false, err
	}
	shard := n.ShardOf(id.String())
	log, err := wal.ReadIdentity(fsys, dir)
	if err != nil || log.Group != directory.ShardGroup(shard).String() {
		return false, err
	}
	search := func(plain []byte, err error) error {
		found = found || bytes.Contains(plain, token[:])
		return err
	}
	_, err = wal.Read(wal.Config{
		FS:   fsys,
		Dir:  dir,
		Sign: n.storage.SignLog,
		Check: func(_ uint64, entry []byte) error {
			return search(n.storage.DecryptBatch(nil, uint32(shard), log.Generation, entry))
		},
		CheckSnapshot: func(r io.Reader, at wal.Snapshot) error {
			state, err := n.storage.DecryptSnapshot(r, cluster.SnapshotInfo{Group: log.Group, Generation: log.Generation, Index: at.Index, Term: at.Term})
			if err != nil {
				return err
			}
			return search(io.ReadAll(state))
		},
	})
	return found, err
}

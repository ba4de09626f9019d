package local

import (
	"io"

	"cloakroom/cluster/directory"
)

// BackupPart is the decrypted snapshot of a group in a backup file. Its reader returns io.EOF only after
// it has checked the signature.
type BackupPart struct {
	io.Reader
	io.Closer
	Generation  uint32
	Index, Term uint64
	Subjects    int
}

// Restore names the backup files from which a node makes a cluster, whose only member it is.
type Restore struct {
	Files  []string // all of them, the one with the newest directory first
	Shards string   // the file to take the shards from
	Known  int64    // when the first file was taken, in Unix milliseconds
	// Shares open the first file, and are in force afterwards.
	Shares *directory.Recovery

	Memory int64 // an estimate of the record memory of all shards
	Nodes  int   // if above 1, only one shard is loaded before so many nodes run

	// Spread is called if the restore needs further nodes. From then on, a start must keep the logs, and not restore again.
	Spread func() error
	// Read, if set, gets the directory as the first file has it.
	Read func(*directory.View)
	// Commands returns commands to apply to the restored directory, before it belongs to a group.
	Commands func(*directory.View) []directory.Command
	// Amend, if set, then makes the changes for which there is no command.
	Amend func(*directory.Machine)
}

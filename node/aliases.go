package node

import (
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/node/folder"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
	"cloakroom/node/internal/stage"
	"cloakroom/node/internal/subjects"
)

// These aliases spare a program that runs a node from importing the subpackages.

type (
	// Network configures the cluster port.
	Network = self.Network
	// ShareFileError says why one of Config.ShareFiles is unusable.
	ShareFileError = seal.ShareFileError
	// Stage is how far a node has come since it started.
	Stage = stage.Stage
)

// The stages, in their order.
const (
	Joining  = stage.Joining
	Sealed   = stage.Sealed
	Pending  = stage.Pending
	Starting = stage.Starting
	Ready    = stage.Ready
	Removed  = stage.Removed
)

var (
	// ErrTaken says that another process runs on the node's folder.
	ErrTaken = folder.ErrTaken
	// ErrNone says that no node was made in the folder.
	ErrNone = folder.ErrNone
	// ErrDamagedFile says that a file in the node's folder cannot be parsed.
	ErrDamagedFile = folder.ErrDamagedFile
	// ErrNotJoined says that the node has joined no cluster and has no join token.
	ErrNotJoined = membership.ErrNotJoined
	// ErrSuperseded says that the cluster was recovered without this node.
	ErrSuperseded = cluster.ErrSuperseded
	// ErrDamaged says that the only log of the directory is damaged. A recovery needs a backup.
	ErrDamaged = cluster.ErrDamaged
)

// ParseSchema reads the document that PUT /v1/schema takes, for [InitConfig].
func ParseSchema(document []byte) ([]directory.Field, error) { return subjects.ParseSchema(document) }

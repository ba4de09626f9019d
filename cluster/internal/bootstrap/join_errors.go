package bootstrap

import (
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/wire"
)

// errRolledBack means that the cluster knows a later start of this node's folder, so the
// folder is a copy or was restored from one.
var errRolledBack = fmt.Errorf("the cluster knows a later start of this node: its folder was copied or rolled back: %w",
	cloakroom.ErrConflict)

// ErrRemoved means that the node is no longer a member of the cluster.
var ErrRemoved = fmt.Errorf("the node was removed from the cluster: %w", cloakroom.ErrDenied)

// joinErrors maps the reasons in a join reply to the errors that the joining node acts on.
var joinErrors = map[wire.JoinReason]error{
	wire.RolledBack:  errRolledBack,
	wire.ReplicaLeft: replicas.ErrReplicaLeft,
	wire.NodeRemoved: ErrRemoved,
}

// reasonOf returns the join reply's reason for err.
func reasonOf(err error) wire.JoinReason {
	for reason, known := range joinErrors {
		if errors.Is(err, known) {
			return reason
		}
	}
	return wire.NoReason
}

// isFinalRefusal reports whether a joining node should stop asking after err.
func isFinalRefusal(err error) bool {
	return errors.Is(err, cloakroom.ErrConflict) || errors.Is(err, ErrRemoved)
}

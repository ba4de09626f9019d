package cluster

import (
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// errNotLeader means that the request did not reach a leader and had no effect, so it can be
// retried elsewhere. Callers outside this package see it as [cloakroom.ErrUnavailable].
var errNotLeader = fmt.Errorf("no leader here: %w", wire.ErrNotLeader)

// errDown says why a read did not wait for a shard.
var errDown = errors.New("the shard is down")

// errClosing refuses new work during and after shutdown.
var errClosing = fmt.Errorf("closing: %w", cloakroom.ErrUnavailable)

// redirectIfUnapplied wraps err in errNotLeader if it guarantees that the request had no effect
// and another node might succeed. The router then retries.
func redirectIfUnapplied(err error) error {
	if errors.Is(err, cloakroom.ErrOutcomeUnknown) {
		return err
	}
	for _, nothingDone := range []error{cloakroom.ErrUnavailable, cloakroom.ErrStarting, cloakroom.ErrDenied} {
		if errors.Is(err, nothingDone) {
			return fmt.Errorf("%w: %w", errNotLeader, err)
		}
	}
	return err
}

// notSettled returns the error of a wait, such as a barrier's, whose context ended first.
func notSettled(why error) error {
	return fmt.Errorf("not settled in time: %w: %w", errNotLeader, why)
}

// withoutSentinels returns an error with only the text of err. Its sentinels would claim that the
// request had no effect.
func withoutSentinels(err error) error { return fmt.Errorf("%v", err) }

// errDiskFull refuses a directory change while the leader's disk is nearly full.
var errDiskFull = fmt.Errorf("the disk of the node that leads the directory is nearly full: %w", cloakroom.ErrUnavailable)

// diskFullError returns errDiskFull with the node's name and its free space in the message.
func diskFullError(node string, free uint64) error {
	return cloakroom.Because(errDiskFull, fmt.Sprintf("%s leads the directory, and its folder has %d MiB left: make room there. With less than %d MiB only what cannot wait is changed",
		node, free>>20, wal.DefaultFloor>>20))
}

var (
	// errRolledBack means that the cluster knows a later start of this node's folder, so the
	// folder is a copy or was restored from one.
	errRolledBack = fmt.Errorf("the cluster knows a later start of this node: its folder was copied or rolled back: %w", cloakroom.ErrConflict)
	// errReplicaLeft means that this node's replica has left its group.
	errReplicaLeft = fmt.Errorf("the replica has left the group: %w", cloakroom.ErrConflict)
	// ErrRemoved means that the node is no longer a member of the cluster.
	ErrRemoved = fmt.Errorf("the node was removed from the cluster: %w", cloakroom.ErrDenied)
)

// joinErrors maps the reasons in a join reply to the errors that the joining node acts on.
var joinErrors = map[wire.JoinReason]error{
	wire.RolledBack: errRolledBack, wire.ReplicaLeft: errReplicaLeft, wire.NodeRemoved: ErrRemoved,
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

// ErrSuperseded says that the cluster was recovered without this node.
var ErrSuperseded error = supersededError{}

// supersededError is an [cloakroom.ErrDenied] without that text, which speaks of callers' grants.
type supersededError struct{}

func (supersededError) Unwrap() error { return cloakroom.ErrDenied }
func (supersededError) Error() string {
	return "the cluster was recovered without this node. Its folder stays as it is, and may hold what the recovery lacks"
}

// stateError returns a [cloakroom.ErrState] with a formatted reason.
func stateError(format string, args ...any) error {
	return cloakroom.Because(cloakroom.ErrState, fmt.Sprintf(format, args...))
}

// ErrLevelFirst refuses an operation that needs cluster level 1.
var ErrLevelFirst = stateError("the cluster is at level 0: update every node, then say 'cloakroom settings set level 1'")

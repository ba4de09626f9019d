package cluster

import (
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// errNotLeader says that the group has no leader where it was sought, and that
// nothing was done: whoever gets it looks again. To callers of this room it is
// no more than [cloakroom.ErrUnavailable].
var errNotLeader = fmt.Errorf("no leader here: %w", wire.ErrNotLeader)

// errDown says why a read did not wait for a shard.
var errDown = errors.New("the shard is down")

// errClosing refuses new work for good.
var errClosing = fmt.Errorf("closing: %w", cloakroom.ErrUnavailable)

// elsewhere turns an error after which nothing was done into errNotLeader, so that
// another node is asked.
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

// unsettled says that a barrier did not come to its end in time.
func notSettled(why error) error {
	return fmt.Errorf("not settled in time: %w: %w", errNotLeader, why)
}

// hide keeps the text of err and drops its sentinels, which would claim that
// nothing happened.
func withoutSentinels(err error) error { return fmt.Errorf("%v", err) }

// errDiskFull refuses a change while the disk has too little room for the log.
var errDiskFull = fmt.Errorf("the disk of the node that leads the directory is nearly full: %w", cloakroom.ErrUnavailable)

// diskFullError is errDiskFull in words: whose disk it is, and how much room it has.
func diskFullError(node string, free uint64) error {
	return cloakroom.Because(errDiskFull, fmt.Sprintf("%s leads the directory, and its folder has %d MiB left: make room there. With less than %d MiB only what cannot wait is changed",
		node, free>>20, wal.DefaultFloor>>20))
}

var (
	// errRolledBack says that the cluster knows a later start of this node's
	// folder: it was copied, or put back from a copy.
	errRolledBack = fmt.Errorf("the cluster knows a later start of this node: its folder was copied or rolled back: %w", cloakroom.ErrConflict)
	// errReplicaLeft says that the replica this node kept has left its group.
	errReplicaLeft = fmt.Errorf("the replica has left the group: %w", cloakroom.ErrConflict)
	// ErrRemoved says that the node is not of the cluster any more.
	ErrRemoved = fmt.Errorf("the node was removed from the cluster: %w", cloakroom.ErrDenied)
)

// joinErrors are the errors that a node can do something about, by the reason
// that travels.
var joinErrors = map[wire.JoinReason]error{
	wire.RolledBack: errRolledBack, wire.ReplicaLeft: errReplicaLeft, wire.NodeRemoved: ErrRemoved,
}

// reasonOf returns the reason that travels for an error.
func reasonOf(err error) wire.JoinReason {
	for reason, known := range joinErrors {
		if errors.Is(err, known) {
			return reason
		}
	}
	return wire.NoReason
}

// isFinalRefusal reports whether a node that asks to be taken in need not ask again.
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

// refusal says why something is not done as things are.
func stateError(format string, args ...any) error {
	return cloakroom.Because(cloakroom.ErrState, fmt.Sprintf(format, args...))
}

// ErrLevelFirst refuses what belongs to level 1.
var ErrLevelFirst = stateError("the cluster is at level 0: update every node, then say 'cloakroom settings set level 1'")

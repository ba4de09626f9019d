package bootstrap

import (
	"errors"
	"fmt"
	"strings"

	"cloakroom"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/wire"
)

// errRolledBack means that the cluster knows a later start of this node's folder, so the
// folder is a copy or was restored from one.
var errRolledBack = fmt.Errorf("the cluster knows a later start of this node: its folder was copied or rolled back: %w",
	cloakroom.ErrConflict)

// ErrRemoved means that the node is no longer a member of the cluster.
var ErrRemoved error = removedError{}

// removedError wraps [cloakroom.ErrDenied] but leaves out its message, which is about a caller's grant.
type removedError struct{}

func (removedError) Error() string { return "the node was removed from the cluster" }
func (removedError) Unwrap() error { return cloakroom.ErrDenied }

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

// refusal is another node's refusal of a join request.
type refusal struct {
	by, text string
	kind     error
}

func (r *refusal) Error() string { return fmt.Sprintf("join at %s: %s", r.by, r.text) }
func (r *refusal) Unwrap() error { return r.kind }

// refusalIn returns the refusal in a reply from the node by, or nil if the reply accepts the request.
func refusalIn(reply *wire.JoinReply, by string) *refusal {
	kind, known := joinErrors[reply.Reason]
	if !known {
		kind = reply.Code.Err()
	}
	if kind == nil {
		return nil
	}
	return &refusal{by: by, text: withoutSentinels(reply.Text), kind: kind}
}

// withoutSentinels removes the words of two sentinels from the text of a refusal. They describe a caller's request, and
// say nothing about a join.
func withoutSentinels(text string) string {
	text = strings.ReplaceAll(text, ": "+cloakroom.ErrConflict.Error(), "")
	return strings.ReplaceAll(text, ": "+cloakroom.ErrDenied.Error(), "")
}

// isFinalRefusal reports whether a joining node should stop asking after err.
func isFinalRefusal(err error) bool {
	return errors.Is(err, cloakroom.ErrConflict) || errors.Is(err, ErrRemoved)
}

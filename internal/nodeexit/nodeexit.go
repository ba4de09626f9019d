// Package nodeexit says why a node has exited, and what its operator should do next.
package nodeexit

import (
	"errors"

	"cloakroom"
	"cloakroom/node"
)

// Error means that a node failed to start or had to stop. It has no Unwrap, so that its cause
// does not get the hint and exit code of a failed request.
type Error struct {
	Err     error
	Removed bool
	Joining bool // the node was not yet in a cluster
}

// Error returns the text of the cause.
func (e *Error) Error() string { return e.Err.Error() }

// NoFolderHint is the advice for [node.ErrNone].
const NoFolderHint = "A node that ran here before has its folder elsewhere: see that its disk is mounted, and start it again. " +
	"Only a node that is new begins without a folder: it joins a cluster with --join-token-file, or founds one with `cloakroom node init`."

// DamagedFileHint is the advice for [node.ErrDamagedFile]. It warns against restoring node.json alone.
// With an older node.json, the node would conclude that its logs belong to a copy of itself, and discard them.
const DamagedFileHint = "Copy node.key or node.crt from a backup of this node, but never node.json alone. " +
	"Otherwise move the folder away and keep it. Then join with a new token or, if this is the only node, start from a whole backup: see docs/operate/recovery.md."

// Hint returns advice on what to do next.
func (e *Error) Hint() string {
	switch {
	case errors.Is(e.Err, node.ErrSuperseded):
		return "Repeat the erasures and revocations that only this node has seen. Move its folder away, and keep it until `cloakroom health` at a running node says to wipe it. " +
			"Then make a token with `cloakroom join-token create`, and start this node with --join-token-file."
	case errors.Is(e.Err, node.ErrDamaged):
		return "Another start fails in the same way. Keep the folder: its shards may be intact. " +
			"Start the node without --share-file, do not unseal it, and run `cloakroom recover --from BACKUP`."
	case errors.Is(e.Err, node.ErrDamagedFile):
		return DamagedFileHint
	case e.Joining && (errors.Is(e.Err, node.ErrNotJoined) || errors.Is(e.Err, cloakroom.ErrJoinToken)):
		return "If this node was in the cluster before, its folder is elsewhere: see that its disk is mounted, and start it again. A new node needs a token: make one on a node of the cluster with `cloakroom join-token create`, and start this one with --join-token-file."
	case e.Removed || errors.Is(e.Err, cloakroom.ErrJoinToken):
		return "Make a token on a node of the cluster with `cloakroom join-token create`, and start this one again with --join-token-file."
	}
	return "Correct what this message names, then start the node again. The log above says how far it got."
}

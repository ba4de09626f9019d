package membership

import (
	"fmt"

	"cloakroom/cluster/directory"
)

// tokenUnused ends the refusal of a node for which the cluster has no room.
const tokenUnused = ". Then start this node again with the same join token"

// tooManyNodesText is the answer to a node that would exceed [directory.MaxNodes].
func tooManyNodesText() string {
	const format = "the cluster has %d nodes, the most that it can have: remove one with 'cloakroom nodes remove'. " +
		"Dead and pending nodes count too"
	return fmt.Sprintf(format, directory.MaxNodes) + tokenUnused
}

// fitsDirectory reports whether a newcomer can get a replica of the directory, beside the nodes that have joined and
// not started yet. The directory's own rules let in a node that does not, and the released levels keep their rules.
func fitsDirectory(view *directory.View, newcomer string) bool {
	room := view.RoomInDirectory(newcomer)
	for i := range view.Nodes {
		n := &view.Nodes[i]
		awaitsStart := n.State != directory.Removed && n.Incarnation == ""
		if awaitsStart && n.Name != newcomer {
			room--
		}
	}
	return room > 0
}

package membership

import (
	"fmt"

	"cloakroom/cluster/directory"
)

// tooManyNodesText is the answer to a node that would exceed [directory.MaxNodes].
func tooManyNodesText() string {
	const format = "the cluster has %d nodes, the most that it can have: remove one with 'cloakroom nodes remove'. " +
		"Dead and pending nodes count too. Then start this node again with the same join token"
	return fmt.Sprintf(format, directory.MaxNodes)
}

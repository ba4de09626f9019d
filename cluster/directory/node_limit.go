package directory

import (
	"fmt"

	"cloakroom/internal/feature"
)

// RoomInDirectory returns how many more nodes can get a replica of the directory, which every node needs. It does not
// count a replica of the named node. Nor does it count leaving replicas, which go soon.
func (v *View) RoomInDirectory(node string) int {
	room := v.ReplicaLimit()
	for i := range v.Directory.Replicas {
		if r := &v.Directory.Replicas[i]; r.State != Leaving && r.Node != node {
			room--
		}
	}
	return room
}

// NoRoomText tells a node what to do if the directory has no room for it. That happens only while an old cluster
// waits for the raise to [feature.Floor].
func (v *View) NoRoomText() string {
	const format = "the cluster has %d nodes, the most that level %d allows: " +
		"start this node again once the cluster is at level %d"
	return fmt.Sprintf(format, v.ReplicaLimit(), v.Settings.Level, feature.Floor)
}

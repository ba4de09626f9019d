package membership

import (
	"errors"
	"fmt"
	"time"

	"cloakroom/cluster/directory"
)

// JoinSettings holds the cluster-wide settings in a node's configuration file. A zero field is unspecified.
type JoinSettings struct {
	Shards, Replication int
	RecoveryMode        string
	DeadAfter, Handover time.Duration
	ReadReplicas        *bool
}

// Against returns an error that lists each specified setting that differs from the cluster's.
func (s JoinSettings) Against(shards int, all *directory.Settings) error {
	var faults []error
	compare := func(name string, inFile, inCluster any, given bool) {
		if given && inFile != inCluster {
			faults = append(faults, fmt.Errorf(
				"%s is %v in the node's file and %v in the cluster: take it out of the file, or say %v",
				name, inFile, inCluster, inCluster))
		}
	}
	compare("cluster.shards", s.Shards, shards, s.Shards != 0)
	compare("cluster.replication", s.Replication, all.Replication, s.Replication != 0)
	compare("recovery.mode", s.RecoveryMode, all.RecoveryMode, s.RecoveryMode != "")
	compare("cluster.dead_after", s.DeadAfter, all.DeadAfter(), s.DeadAfter != 0)
	compare("cluster.handover_window", s.Handover, all.Handover(), s.Handover != 0)
	if s.ReadReplicas != nil {
		compare("cluster.read_replicas", *s.ReadReplicas, all.ReadReplicas, true)
	}
	return errors.Join(faults...)
}

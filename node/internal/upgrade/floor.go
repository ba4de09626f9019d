package upgrade

import (
	"context"
	"fmt"
	"strings"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/feature"
	"cloakroom/internal/wait"
)

const (
	// askInterval is how often a node below the floor asks the members for their programs.
	askInterval = 500 * time.Millisecond
	// maxRaisePause bounds the pause after a raise that has failed. Each attempt adds to the audit log.
	maxRaisePause = 30 * time.Second
)

// ReachFloor returns once the cluster is at [feature.Floor] or above. It raises an older cluster, and waits for
// silent members as long as it takes. It fails if a member's program lacks that level, and has then changed nothing.
func (u *Upgrader) ReachFloor(ctx context.Context) error {
	c := u.node.Cluster
	raisePause := askInterval
	for !c.Directory().Features().Supported() {
		lagging := c.LaggingMembers(ctx, feature.Floor)
		if len(lagging.Old) > 0 {
			return oldMembersError(c.Directory(), lagging.Old)
		}
		u.setSilent(lagging.Silent)
		pause := askInterval
		if len(lagging.Silent) == 0 {
			err := u.raise(ctx, feature.Floor)
			if err == nil {
				return nil
			}
			u.node.Logger.Warn(raiseFailed, "error", err)
			pause = raisePause
			raisePause = min(2*raisePause, maxRaisePause)
		}
		if err := wait.For(ctx, pause); err != nil {
			return err
		}
	}
	return nil
}

func (u *Upgrader) setSilent(names []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.silent = names
}

// Silent returns the members that [Upgrader.ReachFloor] waits for.
func (u *Upgrader) Silent() []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.silent
}

// oldMembersError names the way on. It advises a full stop only if that loses nobody.
func oldMembersError(view *directory.View, old []cluster.OldMember) error {
	var programs []string
	for _, member := range old {
		programs = append(programs, member.Name+" runs "+member.Version)
	}
	way := "The logs are on disk, so stop all nodes, install this program on each, start them, and unseal them. " +
		"To avoid that pause, upgrade one node after the other to " + feature.FloorRelease + " first"
	if view.KeepsShardsInMemory() {
		way = "The people are only in memory, so keep the other nodes running. Start this node with its former program, " +
			"upgrade one node after the other to " + feature.FloorRelease + ", and only then to this program"
	}
	return fmt.Errorf("%s, and this program cannot serve beside a release before %s. This node's folder still works with its former program. %s",
		strings.Join(programs, " and "), feature.FloorRelease, way)
}

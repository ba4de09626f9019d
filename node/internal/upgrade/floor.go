package upgrade

import (
	"context"
	"fmt"
	"slices"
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
		asked := c.Directory().ActiveIncarnations()
		awaited, err := u.askMembers(ctx)
		if err != nil {
			return err
		}
		u.setAwaited(awaited)
		pause := askInterval
		sameMembers := slices.Equal(asked, c.Known().ActiveIncarnations()) // one that has restarted may have lost shards
		if sameMembers && len(awaited.Silent) == 0 && len(awaited.Outdated) == 0 {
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

// Awaited names the members that [Upgrader.ReachFloor] waits for.
type Awaited struct {
	Silent []string
	// Outdated members run the last release while lost shards wait for a backup. After a raise, they
	// would let some of those shards restart empty while others are loaded.
	Outdated []string
}

// askMembers returns an error if a member's program lacks the floor.
func (u *Upgrader) askMembers(ctx context.Context) (Awaited, error) {
	c := u.node.Cluster
	lagging := c.LaggingMembers(ctx, directory.Level)
	awaited := Awaited{Silent: lagging.Silent}
	var tooOld []cluster.OldMember
	for _, member := range lagging.Old {
		if feature.Level(member.Level).Supported() {
			awaited.Outdated = append(awaited.Outdated, member.Name)
		} else {
			tooOld = append(tooOld, member)
		}
	}
	if len(tooOld) > 0 {
		return Awaited{}, oldMembersError(c.Directory(), tooOld)
	}
	if len(awaited.Outdated) > 0 && !u.mayLoadAPart(ctx) {
		awaited.Outdated = nil
	}
	return awaited, nil
}

// mayLoadAPart reports whether a raise beside the last release could begin a load of only a part of a backup.
func (u *Upgrader) mayLoadAPart(ctx context.Context) bool {
	c := u.node.Cluster
	view := c.Directory()
	if !view.MayLackLoader() {
		return false
	}
	lost := len(c.LostShards(ctx))
	if c.Budgets().Leads() {
		return lost == len(view.Shards) // otherwise, restarting the others would lose the shards that they still have
	}
	return lost > 0 // a leader of the last release may be restarting them empty right now
}

func (u *Upgrader) setAwaited(awaited Awaited) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.awaited = awaited
}

// Awaited returns the members that [Upgrader.ReachFloor] waits for.
func (u *Upgrader) Awaited() Awaited {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.awaited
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

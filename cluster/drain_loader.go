package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// takeOverTimeout is how long the other nodes together have to look at their backups.
const takeOverTimeout = 10 * time.Second

// takeOverReply says whether a node could replace the [directory.Loader].
type takeOverReply struct {
	HasFolder bool   // it has recovery.backups
	Failure   string // why it could not load from there
}

func (c *Cluster) answerTakeOver(ctx context.Context, _ struct{}) (reply takeOverReply, _ error) {
	reply.HasFolder = c.local.Config.MayReload
	if !reply.HasFolder {
		return reply, nil
	}
	if err := c.local.Config.CheckBackups(ctx); err != nil {
		reply.Failure = err.Error()
	}
	return reply, nil
}

// CheckLoaderCanLeave returns [cloakroom.ErrConflict] if node loads the cluster's backups, and no node that stays reports
// that it could do so instead. A stop of the others would then lose people.
func (c *Cluster) CheckLoaderCanLeave(ctx context.Context, node string) error {
	view := c.Directory()
	if !view.IsLoader(node) || !view.LoaderIsMember() || !view.KeepsShardsInMemory() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, takeOverTimeout)
	defer cancel()
	var failures []string
	for _, other := range view.Nodes {
		if other.Name == node || !c.mayTakeOver(&other) {
			continue
		}
		reply, err := c.takeOver.Ask(ctx, other.Name, struct{}{})
		if err != nil || !reply.HasFolder {
			continue
		}
		if reply.Failure == "" {
			return nil
		}
		failures = append(failures, other.Name+": "+reply.Failure)
	}
	reason := "it loads the people from the backups in " + view.Loader.Folder + ", and no other node can take that over"
	if len(failures) > 0 {
		reason += fmt.Sprintf(" yet (%s)", strings.Join(failures, "; "))
	} else {
		reason += ": first put backup.token into another node's folder, " +
			"and start its `up` with --share-file, --memory-only and --backup-to; " +
			"without `up`, set its recovery.backups, and save backups there"
	}
	return cloakroom.Because(cloakroom.ErrConflict, reason)
}

// mayTakeOver reports whether a node runs, and is not being emptied.
func (c *Cluster) mayTakeOver(n *directory.NodeInfo) bool {
	runs := n.Name == c.local.Name || c.Alive(n.Name)
	return n.Active() && !n.Emptying() && runs
}

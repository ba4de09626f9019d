package cluster

import (
	"fmt"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// errForsaken says that the directory can't go on: too many of its logs are lost.
// Nobody may found it anew from what is left without being told so: it would
// forget rights that were taken away, and erasures.
var errForsaken = fmt.Errorf("a majority of the directory's voters came back without their logs, and it can't go on without them: "+
	"put the folder of one of these nodes back as it was when the node stopped, or stop them and go on with 'cloakroom recover': %w", cloakroom.ErrUnavailable)

// gone are the voters of the directory whose nodes came without them.
type gone struct {
	mu   sync.Mutex
	ids  map[string]bool
	told bool
}

// forsaken returns errForsaken, and logs it once, if so many nodes have asked to be
// taken in with another replica of the directory than they had, while it has no
// leader, that those left are no majority.
func (c *Cluster) forsaken(node, replica string) error {
	g := &c.gone
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, led := c.desk.leader(); led {
		g.ids, g.told = nil, false
		return nil
	}
	if g.ids == nil {
		g.ids = make(map[string]bool)
	}
	info, _ := c.known().Group(directory.DirectoryGroup)
	voters, left := 0, 0
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.State != directory.Voter {
			continue
		}
		if r.Node == node {
			g.ids[r.ID] = r.ID != replica
		}
		if voters++; !g.ids[r.ID] {
			left++
		}
	}
	if voters == 0 || left > voters/2 {
		return nil
	}
	if !g.told {
		g.told = true
		c.cfg.Logger.Error("directory lost", "error", errForsaken, "voters", voters, "left", left)
	}
	return errForsaken
}

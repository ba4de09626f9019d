package bench

import (
	"context"
	"errors"
	"time"

	"cloakroom/bench/internal/server"
)

// reimports is how often all people are imported again while the disk is watched. By then
// every log has reached its size limit.
const reimports = 3

// recovery imports all people repeatedly, and measures the peak size of the nodes' folders.
func (r *run) recovery(ctx context.Context) error {
	c, err := r.startCluster(ctx, options{nodes: defaultNodes})
	if err != nil {
		return err
	}
	if err := c.nodes[0].importPeople(ctx, importColumns, r.FewerPeople); err != nil {
		return err
	}
	var records int64
	for _, n := range c.nodes {
		s, err := n.status(ctx)
		if err != nil {
			return err
		}
		records = max(records, s.Arena.Used)
	}
	imports := make(chan error, 1)
	go func() { // ends with the last import, or with ctx
		var err error
		for i := 0; i < reimports && err == nil; i++ {
			err = c.nodes[i%len(c.nodes)].importPeople(ctx, importColumns, r.FewerPeople)
		}
		imports <- err
	}()
	peak, err := c.peakDiskUse(imports)
	r.addFigure("most MiB that one of three nodes has on disk, while "+thousands(r.FewerPeople)+" people are imported again and again", mib(peak))
	r.addFigure("the same, divided by its memory for records", float64(peak)/float64(records))
	return err
}

// diskPollInterval is how often the folders are measured.
const diskPollInterval = 50 * time.Millisecond

// peakDiskUse measures the folders of all nodes until it receives from done. It returns the largest
// size that any folder had, without the audit log, and the error from done.
func (c *cluster) peakDiskUse(done <-chan error) (peak int64, faults error) {
	for {
		for _, n := range c.nodes {
			used, err := server.DiskUse(n.folder(), "audit.log")
			peak = max(peak, used)
			if faults == nil {
				faults = err
			}
		}
		select {
		case err := <-done:
			return peak, errors.Join(err, faults)
		case <-time.After(diskPollInterval):
		}
	}
}

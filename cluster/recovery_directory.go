package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
)

// directoryCopy is the state of the directory as a folder has it; without an epoch there is none.
type directoryCopy struct {
	*directory.Machine
	last wal.Snapshot // entry
}

func (d directoryCopy) newer(than directoryCopy) bool {
	return cmp.Or(cmp.Compare(d.Load().Lineage.Serial, than.Load().Lineage.Serial),
		cmp.Compare(d.last.Term, than.last.Term), cmp.Compare(d.last.Index, than.last.Index)) > 0
}

// planDirectory puts into the plan which directory goes on: the running one if it has a
// majority, else the newer of this node's copy and the backup's.
func (c *Cluster) planDirectory(p *Plan) error {
	other, err := c.bestDirectory(p, p.order.Directory)
	chosen := directoryCopy{Machine: c.ledger()}
	if p.Alone = chosen.Load().Epoch == 0 || !c.shows(c.Directory()) || !c.askView(); p.Alone && err == nil {
		if chosen, err = c.bestDirectory(p, c.cfg.Disk.Dir); other.newer(chosen) {
			chosen, other = other, chosen
		}
	}
	switch view := chosen.Load(); {
	case err != nil:
		return refusal("%v", err)
	case view.Epoch == 0:
		return refusal("%s", strings.Join(append([]string{"no copy of the directory can be read here: recover on another node, or name a backup with --from"}, p.Warnings...), "; "))
	case !view.Lineage.Follows(&other.Load().Lineage):
		// Generations and indexes of the two say nothing about each other.
		return refusal("the backup and this node went on from different recoveries, so erasures cannot be applied to it")
	case view.Settings.Level == 0:
		p.Warnings = append(p.Warnings, "the cluster goes to level 1, with no way back. Nodes of the first release cannot be told to stop: see to that yourself")
	}
	if count := lacks(chosen.Machine, other.Machine); count > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the directory that goes on lacks %d erasures that the other copy has: repeat them, or begin again from that copy", count))
	}
	p.ledger, p.index = chosen.Machine, chosen.last.Index
	if newest := chosen.Newest(); p.Alone && newest > 0 {
		p.Newest = time.UnixMilli(newest)
	}
	return nil
}

// lacks counts the subjects that only the other ledger knows to be erased.
func lacks(ledger, other *directory.Machine) (count int) {
	for e := range other.Erasures() {
		if _, known := ledger.Erased(e.Shard, e.Subject); !known && len(e.Fields) == 0 {
			count++
		}
	}
	return count
}

// bestDirectory reads every log in dir, those set aside too, and returns the newest. Those that
// can't be read become warnings of the plan.
func (c *Cluster) bestDirectory(p *Plan, dir string) (directoryCopy, error) {
	best := directoryCopy{Machine: directory.New()}
	if dir == "" {
		return best, nil
	}
	entries, err := c.cfg.Disk.FS.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return best, err
	}
	for _, entry := range entries {
		past := &recall{c: c, machine: directory.New()}
		conf := wal.Config{FS: c.cfg.Disk.FS, Dir: filepath.Join(dir, entry.Name()), Sign: c.cfg.SignLog, Check: past.entry, CheckSnapshot: past.snapshot}
		last, err := wal.Read(conf)
		if err == nil && conf.Sign != nil && past.machine.Load().Settings.Level > 0 {
			err = wal.Signed(conf)
		}
		switch found := (directoryCopy{past.machine, last}); {
		case errors.Is(err, wal.ErrNone):
		case err != nil:
			p.Warnings = append(p.Warnings, err.Error())
		case found.Load().ClusterID == c.cfg.ClusterID && found.newer(best):
			best = found
		}
	}
	return best, nil
}

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
)

// Recovery is an order to go on from what is left.
type Recovery struct {
	Gone []string // nodes that will not come back
	// Directory and Shards are the two folders of a backup, as in [Disk]; "": there is none.
	Directory, Shards string
}

// Plan is what a recovery would do.
type Plan struct {
	// Alone: the directory has lost its majority, and goes on from one copy on this node.
	// That knows nothing of what happened after Newest; zero: it does not say when.
	Alone  bool
	Newest time.Time
	Schema uint32    // epoch that the directory knows
	Shards []Finding // those that can't go on by themselves
	Faults []string  // of copies of the directory that can't be read

	order  Recovery
	ledger *directory.Machine // of the directory that goes on
	index  uint64             // of its last entry, if it goes on alone
	view   *directory.View    // by which it was made
}

// PlanRecovery finds out what is left, and changes nothing. It refuses while a node that is
// said to be gone answers, or one that does not answer is not said to be.
func (c *Cluster) PlanRecovery(ctx context.Context, order Recovery) (*Plan, error) {
	if c.cfg.Disk == nil {
		return nil, refusal("this node keeps nothing on disk")
	}
	p := &Plan{order: order}
	if m := c.desk.member.Load(); m != nil && c.shows(c.Directory()) && c.askView() {
		p.ledger = m.ledger
	} else if err := c.bestDirectory(p); err != nil {
		return nil, err
	}
	p.view = p.ledger.Load()
	if p.Schema = p.view.Schema.Epoch; !p.Alone && p.view.Settings.Level == 0 {
		return nil, ErrLevelFirst
	}
	if err := c.checkGone(ctx, p); err != nil {
		return nil, err
	}
	nodes := seatedBut(p.view, order.Gone)
	if p.Alone {
		nodes = []string{c.cfg.Node}
	}
	for i := range p.view.Shards {
		f, err := c.survey(ctx, p.view.Shards[i].ID, nodes, p.ledger)
		if err != nil {
			return nil, err
		}
		if !p.Alone && !f.stands(p.view) {
			continue
		}
		if order.Shards != "" {
			kept, err := c.bestIn(order.Shards, directory.ShardGroup(f.Shard), "", p.ledger)
			if err != nil {
				return nil, refusal("the backup cannot be read: %v", err)
			}
			f.add(c.cfg.Node, order.Shards, &kept)
		}
		f.Had = had(p.ledger, &p.view.Shards[i])
		p.Shards = append(p.Shards, f)
	}
	if len(p.Shards) == 0 {
		return nil, refusal("there is nothing to recover: the directory and every shard have a majority. 'cloakroom nodes remove --dead' takes out a node that is gone")
	}
	return p, nil
}

// bestDirectory reads every copy of the directory that is in reach, those set aside too, and
// puts the newest into the plan.
func (c *Cluster) bestDirectory(p *Plan) error {
	d := c.cfg.Disk
	var best wal.Snapshot
	p.Alone, p.ledger = true, directory.New()
	for _, dir := range slices.Compact([]string{d.Dir, cmp.Or(p.order.Directory, d.Dir)}) {
		entries, err := d.FS.ReadDir(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return refusal("%v", err)
		}
		for _, entry := range entries {
			past := &recall{c: c, machine: directory.New()}
			conf := wal.Config{FS: d.FS, Dir: filepath.Join(dir, entry.Name()), Sign: c.cfg.SignLog, Check: past.entry, CheckSnapshot: past.snapshot}
			last, err := wal.Read(conf)
			if conf.Signed = conf.Sign != nil && past.machine.Load().Settings.Level > 0; err == nil && conf.Signed {
				err = wal.Signed(conf)
			}
			switch view := past.machine.Load(); {
			case errors.Is(err, wal.ErrNone):
			case err != nil:
				p.Faults = append(p.Faults, err.Error())
			case view.ClusterID == c.cfg.ClusterID && cmp.Or(cmp.Compare(view.Lineage.Serial, p.ledger.Load().Lineage.Serial),
				cmp.Compare(last.Term, best.Term), cmp.Compare(last.Index, best.Index)) > 0:
				p.ledger, best = past.machine, last
			}
		}
	}
	if p.index = best.Index; p.ledger.Load().Epoch == 0 {
		return refusal("%s", strings.Join(append([]string{"no copy of the directory can be read here: recover on another node, or name a backup with --from"}, p.Faults...), "; "))
	}
	if newest := p.ledger.Newest(); newest > 0 {
		p.Newest = time.UnixMilli(newest)
	}
	return nil
}

// checkGone asks at the address of every other node, and holds the answers against the order.
func (c *Cluster) checkGone(ctx context.Context, p *Plan) error {
	for _, name := range p.order.Gone {
		if _, there := p.view.Node(name); !there || name == c.cfg.Node {
			return refusal("%s is no other node of this cluster", name)
		}
	}
	faults := make([]string, len(p.view.Nodes))
	var asked sync.WaitGroup
	for i := range p.view.Nodes {
		n := &p.view.Nodes[i]
		if n.Name == c.cfg.Node || !n.Seated() {
			continue
		}
		asked.Go(func() { // ends with its pings
			switch answers, gone := c.listens(ctx, n), slices.Contains(p.order.Gone, n.Name); {
			case answers && p.Alone:
				faults[i] = fmt.Sprintf("%s answers at %s: if it has its folder, let it come up; if not, stop it and name it with --gone", n.Name, n.Address)
			case answers && gone:
				faults[i] = fmt.Sprintf("%s is not gone: it answers at %s", n.Name, n.Address)
			case !answers && !gone:
				faults[i] = fmt.Sprintf("%s does not answer at %s: start it, or say --gone %s if it will not come back", n.Name, n.Address, n.Name)
			}
		})
	}
	asked.Wait()
	if faults = slices.DeleteFunc(faults, func(fault string) bool { return fault == "" }); len(faults) > 0 {
		return refusal("%s", strings.Join(faults, "; "))
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", cloakroom.ErrUnavailable, err)
	}
	return nil
}

// listens reports whether a node of this cluster, sealed or not, is at the address of n.
func (c *Cluster) listens(ctx context.Context, n *directory.NodeInfo) bool {
	for range pings {
		soon, cancel := context.WithTimeout(ctx, pingTime)
		who, err := c.Reach(soon, n.Address)
		cancel()
		if err == nil && who.Node != c.cfg.Node {
			return true
		}
	}
	return c.Speaks(ctx, n.Name)
}

// same reports whether a plan does what another one said.
func (p *Plan) same(said *Plan) bool {
	return p.Alone == said.Alone && slices.EqualFunc(p.Shards, said.Shards, func(a, b Finding) bool {
		return a.Shard == b.Shard && !newer(&b.Copy, &a.Copy)
	})
}

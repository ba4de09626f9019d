package bootstrap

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
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/wal"
	"cloakroom/internal/topology"
)

// Order is an operator's order to continue from the remaining copies.
type Order struct {
	Gone []string // nodes that will not come back
	// Directory and Shards are the two folders of a backup, as in local.Disk, or "" without a backup.
	Directory, Shards string
	File              string // a backup file, instead of those folders
	// Shares have authorized the order, and are in force afterwards. nil keeps the directory's shares.
	Shares *directory.Recovery
	// Keyring is the version that the shares have opened. A copy of the directory may be several versions behind it.
	Keyring directory.SetKeyring
}

// Plan describes what a recovery would do.
type Plan struct {
	// Alone means that the directory has lost its majority, and continues from one copy on this
	// node. That copy has no changes after Newest, which is zero if unknown.
	Alone    bool
	Newest   time.Time
	Schema   uint32    // the schema's epoch in that directory
	Shards   []Finding // the shards that cannot continue by themselves
	Warnings []string  // about the directory

	order    Order
	dirState *directory.Machine // the directory from which the cluster continues
	index    uint64             // index of the last entry in dirState, if Alone is set
	view     *directory.View    // the view on which the plan is based
}

// Plan finds the remaining copies, and changes nothing.
func (rc *Recoverer) Plan(ctx context.Context, order Order) (*Plan, error) {
	if rc.local.Config.Disk == nil {
		return nil, stateError("this node keeps nothing on disk")
	}
	p := &Plan{order: order}
	if err := rc.planDirectory(p); err != nil {
		return nil, err
	}
	if err := rc.checkOldCopies(p); err != nil {
		return nil, err
	}
	p.view = p.dirState.Load()
	p.Schema = p.view.Schema.Epoch
	if !p.Alone && !p.view.Features().ShardRecovery() {
		return nil, stateError("the directory has a majority, and at level 0 no shard has a copy on disk: " +
			"'cloakroom nodes remove --dead' takes out a node that is gone")
	}
	if err := rc.checkGone(ctx, p); err != nil {
		return nil, err
	}
	for i := range p.view.Shards {
		if err := rc.planShard(ctx, p, &p.view.Shards[i]); err != nil {
			return nil, err
		}
	}
	if len(p.Shards) == 0 && !p.Alone {
		return nil, stateError("there is nothing to recover: the directory and every shard have a majority. 'cloakroom nodes remove --dead' takes out a node that is gone")
	}
	if err := checkShares(p); err != nil {
		return nil, err
	}
	if !p.Alone {
		rc.warnOfRejoin(p)
		warnOfRotation(p)
	}
	warnOfLoader(p)
	return p, nil
}

// checkShares compares the shares that have authorized the order with the directory's. A directory with a majority
// knows which are in force, so others are refused. A single copy may be out of date, so the plan only warns.
func checkShares(p *Plan) error {
	given := p.order.Shares
	known := p.view.Recovery
	rekey := p.view.Keys.Rekey
	if given == nil || known == nil {
		return nil
	}
	switch {
	case given.Recipient == known.Recipient:
	case !p.Alone:
		return stateError("these shares were replaced: give those with the fingerprint %s", known.Fingerprint())
	case p.view.HasReplaced(given):
		p.Warnings = append(p.Warnings, "a rekey has replaced these shares with the set "+known.Fingerprint()+
			", and this recovery puts them back in force: replace them again afterwards")
	default:
		p.Warnings = append(p.Warnings, "this copy of the directory is from before the shares were replaced: "+
			"check that the custodians who have left are revoked afterwards")
	}
	if p.Alone && rekey != nil && rekey.Fingerprint != given.Fingerprint() {
		p.Warnings = append(p.Warnings, "this recovery cancels the new shares "+rekey.Fingerprint+
			", which wait for their custodians in this copy")
	}
	return nil
}

// warnOfRejoin warns if the return of removed nodes would make the recovery needless.
func (rc *Recoverer) warnOfRejoin(p *Plan) {
	if nodes := topology.Assess(rc.net.Monitor.Topology(p.view), "").Rejoin; len(nodes) > 0 {
		p.Warnings = append(p.Warnings, "if the folders of "+strings.Join(nodes, ", ")+" still exist, "+
			"join those nodes again instead, which loses no write; after this recovery that no longer helps")
	}
}

// warnOfLoader says that shards without a copy will be loaded from backups, and warns if the recovery removes the node that does so.
func warnOfLoader(p *Plan) {
	if !p.view.LoadsBackups() || !p.view.KeepsShardsInMemory() {
		return
	}
	l := p.view.Loader
	switch {
	case !p.view.LoaderIsMember() || slices.Contains(p.order.Gone, l.Node):
		p.Warnings = append(p.Warnings, l.Node+" has loaded lost shards from the backups in "+l.Folder+", and no node will after this recovery: "+
			"keep those backups, and 'cloakroom health' says how another node takes over")
	case slices.ContainsFunc(p.Shards, func(f Finding) bool { return f.Node == "" }):
		p.Warnings = append(p.Warnings, "a shard without a copy waits until "+l.Node+" has loaded it from the backups in "+l.Folder+": "+
			"keep those backups, and 'cloakroom health' says what that needs")
	}
}

// warnOfRotation warns of a key rotation that the stopped shards hold up. It began before the recovery, so nobody was
// told of the disks that the recovery leaves out.
func warnOfRotation(p *Plan) {
	if p.view.Keys.Phase != directory.Idle {
		p.Warnings = append(p.Warnings, "a key rotation is under way, and goes on after this recovery: "+
			"once it has ended, the cluster's keys no longer open the logs of removed nodes, "+
			"which may hold lost writes")
	}
}

// checkOldCopies warns if this node's folder is known to be an old copy, and refuses a backup of such a folder. An old copy that
// went on serving requests may have longer logs than this node, so the recovery would wrongly prefer it.
func (rc *Recoverer) checkOldCopies(p *Plan) error {
	if r := rc.local.History().Stopped; r != nil {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s has newer data than this node: people who were erased there come back, and people who were stored there are lost. Recover at %[1]s instead, if you can", r.Witness))
		return nil
	}
	if !p.Alone || p.order.Directory == "" {
		return nil
	}
	file := filepath.Join(filepath.Dir(p.order.Directory), filepath.Base(rc.local.Config.Disk.History))
	if h, err := local.ReadHistory(rc.local.Config.Disk.FS, file); err == nil && h.Stopped != nil {
		return stateError("the backup is behind, because %v: recover without --from first, and use it only for shards that are still stopped then", h.Stopped)
	}
	return nil
}

// leaderChecks is how often, a second apart, planShard asks again while it is unsure whether a shard can have a leader.
const leaderChecks = 5

// planShard adds a shard to the plan, unless the shard works. A copy must never replace a working shard.
func (rc *Recoverer) planShard(ctx context.Context, p *Plan, s *directory.ShardInfo) error {
	nodes := activeNodesExcept(p.view, p.order.Gone)
	if p.Alone {
		nodes = []string{rc.local.Name}
	}
	f, err := rc.survey(ctx, s.ID, nodes, p.dirState)
	voters, living := votesOf(p.view, s)
	living = slices.DeleteFunc(living, func(r directory.ReplicaInfo) bool { return !slices.Contains(nodes, r.Node) })
	unsure := func() bool {
		if p.Alone {
			return f.led && voters > 1 // the replica may name a leader that is gone
		}
		if f.led {
			return len(living) <= voters/2 // the replica may not have noticed yet that the others are gone
		}
		return f.lacksMajority(p.view) && f.votes > voters/2 // it can elect one if its preparing replicas have no votes
	}
	for look := 0; err == nil && unsure() && look < leaderChecks; look++ {
		if err = rc.local.Sleep(ctx, nil, time.Second); err == nil {
			f, err = rc.survey(ctx, s.ID, nodes, p.dirState)
		}
	}
	if err != nil || f.led || !p.Alone && !f.lacksMajority(p.view) {
		return err
	}
	if p.order.Shards != "" {
		kept, err := rc.replicas.NewestCopyIn(p.order.Shards, directory.ShardGroup(s.ID), "", p.dirState)
		if err != nil {
			return stateError("the backup cannot be read: %v", err)
		}
		f.add(rc.local.Name, p.order.Shards, &kept)
	}
	if p.order.File != "" {
		kept, err := rc.replicas.CopyInBackup(p.order.File, directory.ShardGroup(s.ID), p.dirState)
		if err != nil {
			return stateError("the backup cannot be read: %v", err)
		}
		f.add(rc.local.Name, p.order.File, &kept)
	}
	f.Had = subjectsBeforeLoss(p.dirState, s)
	p.Shards = append(p.Shards, f)
	return nil
}

// checkGone pings every other node, and checks the results against the order's list of gone nodes.
func (rc *Recoverer) checkGone(ctx context.Context, p *Plan) error {
	for _, name := range p.order.Gone {
		if _, ok := p.view.Node(name); !ok || name == rc.local.Name {
			return stateError("%s is no other node of this cluster", name)
		}
	}
	reasons := make([]string, len(p.view.Nodes))
	var asked sync.WaitGroup
	for i := range p.view.Nodes {
		n := &p.view.Nodes[i]
		if n.Name == rc.local.Name || !n.Active() {
			continue
		}
		asked.Go(func() { // ends with its pings
			if moved := *n; rc.net.MovedAddr(n.Name) != "" {
				moved.Address = rc.net.MovedAddr(n.Name)
				if rc.isReachable(ctx, &moved) {
					n = &moved
				}
			}
			switch answers, gone := rc.isReachable(ctx, n), slices.Contains(p.order.Gone, n.Name); {
			case answers && p.Alone:
				reasons[i] = fmt.Sprintf("%s answers at %s: if it has its folder, let it come up; if not, stop it and name it with --gone: what only its memory holds is lost then", n.Name, n.Address)
			case answers && gone:
				reasons[i] = fmt.Sprintf("%s is not gone: it answers at %s", n.Name, n.Address)
			case !answers && !gone:
				reasons[i] = fmt.Sprintf("%s does not answer at %s: start it, or say --gone %s if it will not come back", n.Name, n.Address, n.Name)
			}
		})
	}
	asked.Wait()
	if reasons = slices.DeleteFunc(reasons, func(fault string) bool { return fault == "" }); len(reasons) > 0 {
		return stateError("%s", strings.Join(reasons, "; "))
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", cloakroom.ErrUnavailable, err)
	}
	return nil
}

// isReachable reports whether a node of this cluster, sealed or not, answers at the address of n.
func (rc *Recoverer) isReachable(ctx context.Context, n *directory.NodeInfo) bool {
	for range local.PingAttempts {
		attempt, cancel := context.WithTimeout(ctx, local.PingTimeout)
		who, err := rc.net.Identify(attempt, n.Address)
		cancel()
		if err == nil && who.Node != rc.local.Name {
			return true
		}
	}
	return rc.net.Monitor.Ping(ctx, n.Name)
}

// same reports whether p still matches said, the plan that was shown to the operator.
func (p *Plan) same(said *Plan) bool {
	return p.Alone == said.Alone && slices.EqualFunc(p.Shards, said.Shards, func(a, b Finding) bool {
		return a.Shard == b.Shard && !replicas.Newer(&b.Copy, &a.Copy)
	})
}

// directoryCopy is the directory's state as read from a folder. Epoch 0 means that there is no copy.
type directoryCopy struct {
	*directory.Machine
	last wal.Snapshot // position of the last entry
}

func (d directoryCopy) newer(than directoryCopy) bool {
	return cmp.Or(cmp.Compare(d.Load().Lineage.Serial, than.Load().Lineage.Serial),
		cmp.Compare(d.last.Term, than.last.Term), cmp.Compare(d.last.Index, than.last.Index)) > 0
}

// planDirectory chooses the directory from which the cluster continues: the running one if it has a
// majority, and otherwise the newer of this node's copy and the backup's.
func (rc *Recoverer) planDirectory(p *Plan) error {
	other, err := rc.bestDirectory(p, p.order.Directory)
	if p.order.File != "" {
		other.Machine, other.last, err = rc.replicas.ReadBackupDirectory(p.order.File)
	}
	chosen := directoryCopy{Machine: rc.groups.DirState()}
	p.Alone = chosen.Load().Epoch == 0 || !rc.local.IsRegisteredIn(rc.local.Directory()) || !rc.directoryAnswers()
	if p.Alone && err == nil {
		if chosen, err = rc.bestDirectory(p, rc.local.Config.Disk.Dir); other.newer(chosen) {
			chosen, other = other, chosen
		}
	}
	switch view := chosen.Load(); {
	case err != nil:
		return stateError("%v", err)
	case view.Epoch == 0:
		return stateError("%s", strings.Join(append([]string{"no copy of the directory can be read here: recover on another node, or name a backup with --from"}, p.Warnings...), "; "))
	case !view.Lineage.Follows(&other.Load().Lineage):
		// Generations and indexes from different lineages cannot be compared.
		return stateError("the backup and this node went on from different recoveries, so erasures cannot be applied to it")
	case !view.Features().ShardRecovery():
		p.Warnings = append(p.Warnings, "the cluster leaves level 0, with no way back. Nodes of the first release cannot be told to stop: see to that yourself")
	}
	if count := missingErasures(chosen.Machine, other.Machine); count > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the directory that goes on lacks %d erasures that the other copy has: repeat them, or begin again from that copy", count))
	}
	p.dirState, p.index = chosen.Machine, chosen.last.Index
	if newest := chosen.Newest(); p.Alone && newest > 0 {
		p.Newest = time.UnixMilli(newest)
	}
	return nil
}

// missingErasures counts the erased subjects that are in the erasure ledger of other, but not in that of dirState.
func missingErasures(dirState, other *directory.Machine) (count int) {
	for e := range other.Erasures() {
		if _, known := dirState.Erased(e.Shard, e.Subject); !known && len(e.Fields) == 0 {
			count++
		}
	}
	return count
}

// bestDirectory reads every log in dir, including those set aside, and returns the newest. Logs that
// cannot be read become warnings of the plan.
func (rc *Recoverer) bestDirectory(p *Plan, dir string) (directoryCopy, error) {
	best := directoryCopy{Machine: directory.New()}
	if dir == "" {
		return best, nil
	}
	entries, err := rc.local.Config.Disk.FS.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return best, err
	}
	for _, entry := range entries {
		state, last, err := rc.replicas.ReadDirectory(filepath.Join(dir, entry.Name()))
		switch found := (directoryCopy{state, last}); {
		case errors.Is(err, wal.ErrNone), err != nil && !wal.IsFolderName(entry.Name()):
		case err != nil:
			p.Warnings = append(p.Warnings, err.Error())
		case found.Load().ClusterID == rc.local.Config.ClusterID && found.newer(best):
			best = found
		}
	}
	return best, nil
}

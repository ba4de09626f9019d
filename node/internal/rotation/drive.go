package rotation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/problem"
)

// report is a node's reply to wire.Rotation, as one JSON object.
type report struct {
	Step    uint64           `json:"step"`            // the directory.Keys.Step that the node last worked on
	Seen    uint64           `json:"seen"`            // the epoch of its view then
	Waits   string           `json:"waits,omitempty"` // why its part is not done
	Holds   directory.Digest `json:"holds"`           // the hash of its keyring
	Records int              `json:"records"`         // records to rewrap in the shards that it leads
}

const (
	askTimeout  = 2 * time.Second
	stepTimeout = 10 * time.Second
)

// Serve answers another node with this node's report on its progress in the key rotation.
func (r *Rotator) Serve(context.Context, cluster.Peer, []byte) ([]byte, error) {
	return json.Marshal(r.ownReport())
}

func (r *Rotator) ownReport() report {
	own := *r.report.Load()
	if own.Seen == 0 {
		return own // the node may be sealed
	}
	own.Holds = r.keys.Keyring().Hash()
	epoch := r.activeEpoch()
	for _, s := range r.node.Cluster.Directory().Shards {
		if r.node.Cluster.Leads(s.ID) {
			_, left := r.node.Cluster.Epochs().Count(s.ID, epoch)
			own.Records += left
		}
	}
	return own
}

// ask returns the report of a node, and whether it answered.
func (r *Rotator) ask(ctx context.Context, node string) (told report, ok bool) {
	if node == r.node.Name {
		return r.ownReport(), true
	}
	if !r.node.Cluster.Alive(node) {
		return told, false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	body, err := r.node.Cluster.AskRotation(ctx, node)
	ok = err == nil && json.Unmarshal(body, &told) == nil
	return told, ok
}

// progress sums up the reports of all active nodes.
type progress struct {
	waits   []string // the reasons why the next phase cannot start yet
	seen    uint64   // the oldest view that a node has worked on
	records int
	staged  bool // a node has the staged keyring version, or may have it
}

func (r *Rotator) survey(ctx context.Context, view *directory.View) progress {
	p := progress{seen: view.Epoch}
	for _, n := range view.Nodes {
		if !n.Active() {
			continue
		}
		told, ok := r.ask(ctx, n.Name)
		p.seen, p.records = min(p.seen, told.Seen), p.records+told.Records
		p.staged = p.staged || told.Seen == 0 || told.Holds == view.Keys.Staged
		switch {
		case !ok:
			p.waits = append(p.waits, fmt.Sprintf("%s does not answer: start it, or run `cloakroom nodes remove %[1]s --dead`", n.Name))
		case told.Waits != "":
			p.waits = append(p.waits, n.Name+": "+told.Waits)
		case told.Step != view.Keys.Step:
			p.waits = append(p.waits, n.Name+" has not begun this phase yet")
		}
	}
	if phase := view.Keys.Phase; phase == directory.Rewrap || phase == directory.Forget {
		leaders := r.node.Cluster.Leaders()
		for _, s := range view.Shards {
			holds := func(n directory.NodeInfo) bool { return n.Active() && view.Lists(directory.ShardGroup(s.ID), n.Name) }
			if s.Seed != nil || leaders[directory.ShardGroup(s.ID)] == "" || !slices.ContainsFunc(view.Nodes, holds) {
				p.waits = append(p.waits, fmt.Sprintf("shard %d has no leader or has stopped, and its last copy may need the old key: see `cloakroom health`", s.ID))
			}
		}
	}
	if view.AwaitsBackup() {
		p.waits = append(p.waits, awaitedBackup(view))
	}
	return p
}

// awaitedBackup says which backup a rotation waits for.
func awaitedBackup(view *directory.View) string {
	if view.LoadedBackupNeedsOldKey() {
		l := view.Loader
		if !view.LoaderIsMember() {
			return "the backup in " + l.Folder + " needs the old key, and no member loads from there: " +
				"`cloakroom health` says how another node takes over"
		}
		return "the backup that " + l.Node + " would load needs the old key: run `cloakroom backup save` into " + l.Folder
	}
	return "the last backup needs the old key: run `cloakroom backup save`"
}

// drive starts the next phase if it is time. This node leads the directory.
func (r *Rotator) drive(ctx context.Context, view *directory.View) error {
	if err := r.keys.Check(view); err != nil || view.AwaitsBackup() {
		return err
	}
	if view.Keys.Phase == directory.Idle {
		return r.beginIfDue(ctx, view)
	}
	p := r.survey(ctx, view)
	step := directory.StepRotation{To: view.Keys.Phase.Next(), Incarnations: view.ActiveIncarnations(), Seen: p.seen}
	var err error
	switch {
	case view.Keys.Phase == directory.Stage && (view.Keys.Staged == directory.Digest{} || !p.staged):
		step = directory.StepRotation{To: directory.Stage} // stage again: no node has switched, so a lost version has encrypted nothing
		step.Hash, err = r.nextVersion(view, step.To)
	case len(p.waits) > 0:
		return nil
	case step.To == directory.Retire:
		step.Lowest = r.activeEpoch()
		step.Hash, err = r.nextVersion(view, step.To)
	}
	if err != nil {
		return err
	}
	return r.step(ctx, view, step)
}

// nextVersion returns the hash of the keyring version that follows the committed one, for Stage or Retire. If this node has that
// version already, nextVersion keeps it, because it may have encrypted records before a recovery.
func (r *Rotator) nextVersion(view *directory.View, phase directory.Phase) (directory.Digest, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ring := r.keys.Keyring()
	switch {
	case ring.Hash() != view.KeyringHash:
		return ring.Hash(), r.keys.Check(view)
	case phase == directory.Retire:
		return ring.RetiredHash()
	}
	err := ring.Stage()
	return ring.Hash(), err
}

// beginIfDue starts a rotation after a rekey and by the schedule. It also completes one that a recovery
// has left in the keyring, but not in the directory.
func (r *Rotator) beginIfDue(ctx context.Context, view *directory.View) error {
	ring := r.keys.Keyring()
	if view.Keys.Due || ring.Hash() != view.KeyringHash || r.scheduledNow(view) {
		return r.step(ctx, view, directory.StepRotation{To: directory.Stage})
	}
	if lowest, highest := ring.Epochs(); lowest < highest {
		return r.step(ctx, view, directory.StepRotation{To: directory.Switch})
	}
	return nil
}

// scheduledNow reports whether the schedule starts a rotation now. Nobody has asked for that one, so it waits while
// it could make the last copy of lost writes unreadable.
func (r *Rotator) scheduledNow(view *directory.View) bool {
	_, next := r.schedule(view)
	if next.IsZero() || r.node.Cluster.Now().Before(next) {
		return false
	}
	return len(r.node.Cluster.Epochs().RemovedDisks()) == 0
}

// step commits the rotation's move from the phase in view to step.To. A refused step is retried several times a
// second, so only its first attempt and its success are audited.
func (r *Rotator) step(ctx context.Context, view *directory.View, step directory.StepRotation) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	step.From, step.At = view.Keys.Step, r.node.Cluster.Now().Unix()
	first := r.audited.Load() != step.From+1
	if first {
		if err := r.node.RecordOwn("rotation-step", phaseName(step.To), "intent"); err != nil {
			return err
		}
		r.audited.Store(step.From + 1)
	}
	err := r.node.Cluster.Order(ctx, &directory.Command{StepRotation: &step})
	if first || err == nil {
		_ = r.node.RecordOwn("rotation-step", phaseName(step.To), problem.Outcome(err)) // the audit log reports its own failures
	}
	if err != nil {
		return err
	}
	if step.To != view.Keys.Phase {
		r.node.Logger.Info("the key rotation is in a new phase", "phase", phaseName(step.To))
	}
	return nil
}

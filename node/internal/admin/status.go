package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/folder"
	"cloakroom/node/internal/stage"
	"cloakroom/node/internal/upgrade"
)

// Monitor reports the state of the node and its cluster, on request and in the log.
type Monitor struct {
	cfg     Config
	created time.Time
	missed  sync.Map // the names of the nodes whose absence the log has reported
	catchUp catchUp
	history history
	start   startWatch

	firstIndex firstIndex

	// What a status reads from a disk, which may hang.
	exposed   wait.Latest[[]folder.Exposure]
	inFolder  wait.Latest[bool] // there is a file at cfg.ShareInFolder
	auditFrom wait.Latest[time.Time]
}

// NewMonitor returns a Monitor.
func NewMonitor(cfg Config) *Monitor { return &Monitor{cfg: cfg, created: time.Now()} }

// Public returns the status that any caller of the operator port may see.
func (m *Monitor) Public() sysapi.Public {
	at := m.cfg.Stage.Get()
	p := sysapi.Public{
		Version: m.cfg.Version, Node: m.cfg.Name, Stage: at.String(),
		Sealed:      at == stage.Sealed || at == stage.Pending,
		Fingerprint: m.cfg.Certs.Fingerprint(), Advice: m.cfg.Taker.Advice(),
	}
	p.Ready, p.Reason = m.readiness(at)
	p.OldFolders, p.WaitsFor = m.oldFolders(), m.waitsFor()
	if p.OldFolders != nil && !p.Ready {
		p.Reason = "a node runs on an old copy of its folder, and `cloakroom health` says what to do"
	}
	if p.Sealed {
		p.Unseal, p.ShareCommands = new(m.cfg.Unsealer.Progress()), m.cfg.Unsealer.CommandFaults()
	}
	if at == stage.Ready { // before that, a custodian looks here for the node's own fingerprint
		p.ClusterFingerprint = m.cfg.Certs.ClusterFingerprint()
	}
	if at > stage.Joining {
		p.Seal = m.cfg.Sealer.Status()
	}
	// Until the directory has registered a node that restarts, its copy may be from before the acceptance.
	if at > stage.Joining && (at != stage.Starting || m.cfg.Restoring || m.registered(m.cfg.Cluster.Directory())) {
		p.UnknownSince = m.cfg.Unaccepted()
	}
	if !p.UnknownSince.IsZero() {
		p.EarlierRestore = m.cfg.EarlierRestore()
	}
	if m.cfg.Stage.Unsealed() == nil {
		view := m.cfg.Cluster.Directory()
		p.DiskFailed = m.cfg.Cluster.DiskFault() != nil
		p.Cluster, p.SinglePerson = m.cfg.ClusterID.String(), view.Settings.SinglePerson // the view may not be there yet
	} else if m.cfg.Folder != nil {
		if node := m.cfg.Folder.Node(); node.Joined() {
			p.Cluster = directory.ID(node.Cluster).String()
		}
	}
	return p
}

// readiness reports whether this node serves requests. If not, it returns a reason, unless the stage
// already explains it.
func (m *Monitor) readiness(current stage.Stage) (ready bool, reason string) {
	if current == stage.Starting {
		if missing := m.cfg.Book.Unreached(); len(missing) > 0 {
			return false, "it has not reached " + strings.Join(missing, ", ")
		}
		if m.cfg.Cluster.LacksDirectory() && m.cfg.Book.OnlyMember() {
			return false, sysapi.NoDirectory
		}
	}
	if current != stage.Ready {
		return false, ""
	}
	switch err := m.cfg.Ready(); {
	case err == nil:
		return true, ""
	case errors.Is(err, cloakroom.ErrStarting):
		return false, "it is stopping"
	case m.cfg.Cluster.DiskFault() != nil:
		return false, "its folder was deleted, or its disk has failed or is frozen"
	case errors.Is(err, cloakroom.ErrAuditUnavailable):
		return false, "it cannot write its audit log"
	}
	if unreachable := m.unreachable(); len(unreachable) > 0 {
		return false, "it reaches no majority, and does not hear " + strings.Join(unreachable, ", ")
	}
	return false, "it reaches no majority"
}

// Authority returns the cluster's root certificate as PEM, followed by the API's root if the node has one.
func (m *Monitor) Authority() ([]byte, error) { return m.cfg.Certs.Authority() }

// Ready returns nil if this node can answer requests. With verbose it also returns the state of the
// groups, as JSON.
func (m *Monitor) Ready(verbose bool) ([]byte, error) {
	if err := m.cfg.Ready(); err != nil {
		return nil, err
	}
	if !verbose {
		return nil, nil
	}
	all := m.cfg.Cluster.Status()
	return json.Marshal(struct {
		Ready bool `json:"ready"`
		sysapi.GroupsStatus
	}{true, groups(&all)})
}

// MetricsPage returns the handler of the metrics page.
func (m *Monitor) MetricsPage() (http.Handler, error) {
	if err := m.cfg.Stage.Unsealed(); err != nil {
		return nil, err
	}
	return m.cfg.Metrics, nil
}

// FullStatus returns the status of the node as JSON, after asking the other nodes for their condition.
func (m *Monitor) FullStatus(ctx context.Context) ([]byte, error) {
	if err := m.cfg.Stage.Unsealed(); err != nil {
		return nil, err
	}
	var checkup *sysapi.Checkup
	var asked sync.WaitGroup
	var states map[string]cluster.State
	asked.Go(func() { states = m.cfg.Cluster.States(ctx) }) // bounded by its own timeout
	var answers map[string]*cluster.Checkup
	asked.Go(func() { // bounded by its own timeouts
		answers = m.cfg.Cluster.Checkups(ctx)
		checkup = m.checkup(ctx, answers)
	})
	var shortage *sysapi.Shortage
	var outgrown map[string]int64
	asked.Go(func() { shortage, outgrown = m.shortage(ctx) }) // bounded by its own timeout
	var rebalancing bool
	asked.Go(func() { rebalancing = m.cfg.Cluster.Rebalancing(ctx) }) // bounded by its own timeouts
	var duplicates []sysapi.Duplicates
	asked.Go(func() { duplicates = m.cfg.Service().subjects.DuplicateStatus(ctx) }) // bounded by its own timeout
	gone := m.vanished(ctx)
	asked.Wait()
	s := m.status()
	s.Checkup, s.Duplicates, s.Unclaimed = checkup, duplicates, s.Expiring.Unclaimed
	s.Checkup.Shortage = shortage
	s.Checkup.Rebalancing = rebalancing
	s.Checkup.LevelHolds = upgrade.Holds(m.cfg.Cluster.Directory(), states, m.cfg.Cluster.Now())
	for i, n := range checkup.Nodes {
		checkup.Nodes[i].NeedsLimit = mebibytes(outgrown[n.Name]) << 20
		checkup.Nodes[i].Indexing = awaitedIndex(states[n.Name].Index)
	}
	s.markComplete(answers)
	s.markReady(states)
	s.setConditions(m.conditions(states))
	m.markOldPrograms(ctx, checkup, states)
	s.markGone(gone)
	return json.Marshal(s)
}

// Status returns the status of the node as JSON. Of the conditions of the nodes, it has only the fill of this one.
func (m *Monitor) Status() ([]byte, error) {
	s := m.status()
	own := conditionOf(new(m.cfg.Cluster.OwnState()), len(m.cfg.Cluster.Directory().Shards))
	s.setConditions(map[string]sysapi.Condition{s.Node: {MemoryFree: own.MemoryFree, MemoryRoom: own.MemoryRoom, MemoryReclaimable: own.MemoryReclaimable}})
	return json.Marshal(s)
}

func (m *Monitor) status() status {
	view, all := m.cfg.Cluster.Directory(), m.cfg.Cluster.CheckedStatus(m.cfg.Context)
	arena, pool, log := m.cfg.Memory.Arena().Stats(), m.cfg.Memory.Pool().Stats(), m.cfg.Audit.Stats()
	_, deposits := m.cfg.RecordMemory()
	s := status{
		Version:     m.cfg.Version,
		Go:          runtime.Version(),
		Cluster:     view.ClusterID.String(),
		Ready:       m.cfg.Ready() == nil,
		Nodes:       nodesOf(view, &all),
		Recovery:    view.Settings.RecoveryMode,
		Schema:      view.Schema.Epoch,
		Keyring:     m.cfg.Keys.Keyring().Version(),
		Level:       view.Settings.Level,
		NewestLevel: directory.Level,
		Ledger:      all.Erasures,
		LedgerLimit: all.ErasureLimit,
		Access:      accessStatus(view, m.cfg.Cluster.Now().Unix()),
		Losses:      lossesOf(m.cfg.Cluster.Losses()),
		Unwiped:     m.cfg.Cluster.Unwiped(),
		Memory:      m.cfg.Memory.Status(),
		Arena: sysapi.ArenaStatus{Limit: arena.Limit, Deposits: deposits, Unlocked: new(m.cfg.Memory.Arena().Unlocked()),
			Mapped: arena.Mapped, Used: arena.Used, Free: arena.Free, Fragmentation: arena.Fragmentation},
		Pool:         sysapi.PoolStatus{Total: pool.Total, InUse: pool.InUse, Waiting: pool.Waiting, Refused: pool.Refused},
		Audit:        sysapi.AuditStatus{Entries: log.Entries, Denied: log.Denied, Lost: log.Lost},
		GroupsStatus: groups(&all),
		BackupStatus: backupStatus(view),
		SearchStatus: m.cfg.Service().subjects.SearchStatus(),
	}
	if view.AwaitsAcceptance() {
		s.Restore.EarlierRestore = m.cfg.EarlierRestore()
	}
	s.Loader = loaderStatus(view, s.Losses, s.Nodes, m.cfg.Cluster.CopiesWithoutVote(m.cfg.Context))
	s.OldestBackup = m.cfg.Backups().OldestUsable()
	s.AuditFrom = m.auditFrom.Get(m.cfg.Audit.CompleteFrom)
	if at := time.UnixMilli(view.Lineage.At).UTC(); view.Lineage.Serial > 0 && at.After(s.AuditFrom) {
		s.AuditFrom = at
	}
	s.Keys = new(m.cfg.Rotator.Status())
	s.Expiring = m.cfg.Service().subjects.Expiring(time.Second / 4)
	s.Progress = m.cfg.Service().subjects.Progress()
	s.NoBudget = withoutBudget(view, m.cfg.Cluster.Now().Unix())
	for i := range s.Shards {
		s.Subjects += s.Shards[i].Subjects
		s.Erased += s.Shards[i].Erased
		s.Shards[i].Unloaded = view.Restoring() && view.Shards[i].InBackup()
	}
	return s
}

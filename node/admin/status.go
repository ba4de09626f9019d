package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"runtime"
	"strings"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/stage"
)

// Public returns the status that any caller of the operator port may see.
func (d *Desk) Public() sysapi.Public {
	at := d.cfg.Stage.Get()
	p := sysapi.Public{
		Version: d.cfg.Version, Node: d.cfg.Name, Stage: at.String(),
		Sealed:      at == stage.Sealed || at == stage.Pending,
		Fingerprint: d.cfg.Door.Fingerprint(), Advice: d.cfg.Door.Advice(),
	}
	p.Ready, p.Reason = d.readiness(at)
	if p.OldFolders = d.oldFolders(); p.OldFolders != nil && !p.Ready {
		p.Reason = "a node runs on an old copy of its folder, and `cloakroom health` says what to do"
	}
	if p.Sealed {
		unseal := d.cfg.Door.UnsealProgress()
		p.Unseal = &unseal
	}
	if d.cfg.Stage.Unsealed() == nil {
		view := d.cluster.Directory()
		p.Cluster, p.SinglePerson = d.cfg.Door.ClusterID().String(), view.Settings.SinglePerson // the view may not be there yet
	} else if d.cfg.Folder != nil {
		if node := d.cfg.Folder.Node(); node.Joined() {
			p.Cluster = directory.ID(node.Cluster).String()
		}
	}
	return p
}

// readiness reports whether this node serves requests. If not, it returns a reason, unless the stage
// already explains it.
func (d *Desk) readiness(at stage.Stage) (ready bool, reason string) {
	if at == stage.Starting {
		if missing := d.cfg.Door.Unreached(); len(missing) > 0 {
			return false, "it has not reached " + strings.Join(missing, ", ")
		}
		if d.cluster.LacksDirectory() && d.cfg.Door.OnlyMember() {
			return false, sysapi.NoDirectory
		}
	}
	if at != stage.Ready {
		return false, ""
	}
	switch err := d.cfg.Able(); {
	case err == nil:
		return true, ""
	case errors.Is(err, cloakroom.ErrStarting):
		return false, "it is stopping"
	case errors.Is(err, cloakroom.ErrAuditUnavailable):
		return false, "it cannot write its audit log"
	}
	if away := d.away(); len(away) > 0 {
		return false, "it reaches no majority, and does not hear " + strings.Join(away, ", ")
	}
	return false, "it reaches no majority"
}

// Authority returns the root certificate of this node, as PEM.
func (d *Desk) Authority() ([]byte, error) { return d.cfg.Door.Authority() }

// Ready returns nil if this node can answer requests. With verbose it also returns the state of the
// groups, as JSON.
func (d *Desk) Ready(verbose bool) ([]byte, error) {
	if err := d.cfg.Able(); err != nil {
		return nil, err
	}
	if !verbose {
		return nil, nil
	}
	all := d.cluster.Status()
	return json.Marshal(struct {
		Ready bool `json:"ready"`
		sysapi.GroupsStatus
	}{true, groups(&all)})
}

// MetricsPage returns the handler of the metrics page.
func (d *Desk) MetricsPage() (http.Handler, error) {
	if err := d.cfg.Stage.Unsealed(); err != nil {
		return nil, err
	}
	return d.cfg.Metrics, nil
}

// FullStatus returns the status of the node as JSON, after asking the other nodes for their condition.
func (d *Desk) FullStatus(ctx context.Context) ([]byte, error) {
	if err := d.cfg.Stage.Unsealed(); err != nil {
		return nil, err
	}
	var conditions map[string]sysapi.Condition
	var checkup *sysapi.Checkup
	var asked sync.WaitGroup
	asked.Go(func() { conditions = d.conditions(ctx) }) // bounded by its own timeout
	asked.Go(func() { checkup = d.checkup(ctx) })       // bounded by its own timeout
	gone := d.vanished(ctx)
	asked.Wait()
	s := d.status()
	s.Checkup = checkup
	s.setConditions(conditions)
	s.markGone(gone)
	return json.Marshal(s)
}

// Status returns the status of the node as JSON, without asking other nodes.
func (d *Desk) Status() ([]byte, error) { return json.Marshal(d.status()) }

func (d *Desk) status() status {
	view, all := d.cluster.Directory(), d.cluster.Status()
	arena, pool, log := d.cfg.Memory.Arena().Stats(), d.cfg.Memory.Pool().Stats(), d.cfg.Audit.Stats()
	s := status{
		Version: d.cfg.Version, Go: runtime.Version(), Cluster: view.ClusterID.String(), Ready: d.cfg.Able() == nil,
		Nodes:    nodesOf(view, &all),
		Recovery: view.Settings.RecoveryMode, Schema: view.Schema.Epoch, Keyring: d.keys.Version(),
		Level: view.Settings.Level, NewestLevel: directory.Level,
		Ledger:  all.Erasures,
		Access:  accessStatus(view, d.cluster.Now().Unix()),
		Losses:  lossesOf(d.cluster.Losses()),
		Unwiped: d.cluster.Unwiped(),
		Memory:  d.cfg.Memory.Status(),
		Arena: sysapi.ArenaStatus{Limit: arena.Limit, Deposits: arena.Limit - d.cfg.SpareMemory,
			Mapped: arena.Mapped, Used: arena.Used, Free: arena.Free, Fragmentation: arena.Fragmentation},
		Pool:         sysapi.PoolStatus{Total: pool.Total, InUse: pool.InUse, Waiting: pool.Waiting, Refused: pool.Refused},
		Audit:        sysapi.AuditStatus{Entries: log.Entries, Denied: log.Denied, Lost: log.Lost},
		GroupsStatus: groups(&all), SearchStatus: d.cfg.Search(),
	}
	s.NoBudget = withoutBudget(view, d.cluster.Now().Unix())
	for i := range s.Shards {
		s.Subjects += s.Shards[i].Subjects
		s.Erased += s.Shards[i].Erased
	}
	return s
}

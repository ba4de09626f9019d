package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"cloakroom/node/internal/admin"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/audittrail"
	"cloakroom/node/internal/backups"
	"cloakroom/node/internal/budget"
	"cloakroom/node/internal/subjects"
)

// unsealed holds everything that needs the keys, apart from the cluster's replicas. newUnsealed builds all of it,
// and close ends all of it. It borrows the keys from [keys.Manager], which must be closed afterwards.
type unsealed struct {
	trail    *audittrail.Trail
	budgets  *budget.Limiter
	subjects *subjects.Service
	sweeper  *subjects.Sweeper
	admin    *admin.Service
	backups  *backups.Saver

	ctx    context.Context // ends with stop
	cancel context.CancelFunc
	jobs   sync.WaitGroup
}

// newUnsealed builds the request path of a node that has its keys and an open cluster port.
func newUnsealed(n *Node) (_ *unsealed, err error) {
	cfg, ring, records := &n.cfg, n.keys.Keyring(), n.keys.Records()
	u := &unsealed{budgets: budget.New(n.cluster.Budgets(), cfg.Uptime)}
	u.budgets.MaxBytes, u.budgets.Logger = cfg.readersBytes(), cfg.Logger
	u.ctx, u.cancel = context.WithCancel(n.ctx)
	u.trail, err = audittrail.New(u.ctx, audittrail.Config{
		Cluster:   n.cluster,
		Records:   records,
		Keys:      ring,
		Node:      cfg.Name,
		Log:       n.audit,
		File:      cfg.AuditFile,
		Restarted: n.restarted(),
		Reads:     &n.local.Reads,
		Logger:    cfg.Logger,
		Now:       cfg.Now,

		Free:          cfg.FS.Free,
		OnlyInBackups: n.logsOnlyInBackups,
		RequestTime:   max(cfg.Limits.Request, api.DefaultRequestTime),
	})
	if err != nil {
		u.cancel()
		return nil, err
	}
	u.subjects, err = subjects.New(subjects.Config{
		Cluster: n.cluster,
		Records: records,
		Keys:    ring,
		Audit:   n.audit,
		Trail:   u.trail,
		Feed:    n.feed,
		Memory:  n.memory,
		Budgets: u.budgets,
		Reads:   &n.local.Reads,
		Alone:   cfg.Network == nil,
		Logger:  cfg.Logger,
		Now:     n.cluster.Now,
		Uptime:  cfg.Uptime,
		Random:  cfg.Random,

		SpareHeap: n.spareHeap,
		Verifier:  n.verifier,

		MemoryOnly:   cfg.MemoryOnly,
		LoadsBackups: cfg.FindBackup != nil,
	})
	if err != nil {
		u.cancel()
		return nil, errors.Join(err, u.trail.Close())
	}
	u.sweeper, u.admin = subjects.NewSweeper(u.subjects), admin.NewService(n.monitor, u.subjects, u.trail, u.budgets)
	u.backups = &backups.Saver{Node: n.local, Keys: n.keys, Trail: u.trail, Reached: u.budgets.Reached, Setup: n.cfg.Setup}
	return u, nil
}

// background runs each job in a goroutine until stop.
func (u *unsealed) background(jobs ...func(context.Context)) {
	for _, job := range jobs {
		u.jobs.Go(func() { job(u.ctx) }) // ends with u.ctx
	}
}

// A stopping node tries to return its part of the budgets for releaseTimeout, and longer while debits are slow.
const (
	releaseTimeout    = time.Second
	maxReleaseTimeout = 5 * time.Second
)

// flush returns the node's part of the budgets, and reports the end of its audit log. Call it after the last
// request, while the cluster still runs.
func (u *unsealed) flush() {
	timeout := releaseTimeout + 2*u.budgets.DebitTime() // a debit in flight, and then the release
	ctx, cancel := context.WithTimeout(u.ctx, min(timeout, maxReleaseTimeout))
	defer cancel()
	u.budgets.Release(ctx)
	u.trail.Finish()
}

// stop ends the background jobs and waits for them. They use the cluster, so call it before the cluster closes.
func (u *unsealed) stop() {
	u.cancel()
	u.jobs.Wait()
}

// close ends every use of the keys. Call it after stop, once no handler runs. An error means that an audit
// query hangs on its disk and still uses the keys.
func (u *unsealed) close() error {
	if err := u.trail.Close(); err != nil {
		return err
	}
	u.subjects.Close()
	return nil
}

// unseal builds the part of the node that needs the keys, and connects the servers to it. n.routes needs no
// lock: the servers read it only once the stage is Starting, and the stage is set atomically afterwards.
func (n *Node) unseal(context.Context) error {
	u, err := newUnsealed(n)
	if err != nil {
		return err
	}
	n.routes = u.subjects.Routes()
	n.unsealed.Store(u)
	return nil
}

// restarted reports whether a node of this name has run before.
func (n *Node) restarted() bool {
	if len(n.cfg.Beside) > 0 {
		_, registered := n.cfg.Beside[0].cluster.Directory().Node(n.cfg.Name)
		return registered
	}
	return n.folder != nil && n.folder.Node().Boot > 1
}

// logsOnlyInBackups returns the nodes with audit entries that only the backups have, as far as this node knows.
func (n *Node) logsOnlyInBackups() (nodes []string) {
	u := n.unsealed.Load()
	if u == nil {
		return nil
	}
	for _, store := range u.backups.Stores().Stores {
		nodes = append(nodes, store.OnlyLogs...)
	}
	return nodes
}

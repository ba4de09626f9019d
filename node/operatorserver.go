package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/backups"
	"cloakroom/node/operator"
)

// ServeOperators starts the operator server on listener and returns immediately. The node takes ownership
// of the listener. It can be called right after Open, because custodians unseal a node through this server.
// On a unix socket there is no TLS, and the metrics need no bearer token. Close stops the server.
func (n *Node) ServeOperators(listener net.Listener) error {
	cfg := operator.Config{
		Authorizer:    n.authorizer,
		Health:        n.monitor,
		Mux:           n.operatorCalls(),
		Node:          n.cfg.Name,
		Level:         directory.Level,
		CaughtUp:      n.monitor.CaughtUp,
		Reads:         &n.local.Reads,
		Listener:      listener,
		Limits:        operator.Limits{Connections: n.openFiles.forPort()},
		Development:   n.cfg.Development,
		Refusal:       n.monitor.RefusalBelowFloor,
		Logger:        n.cfg.Logger,
		PublicMetrics: n.publicMetrics,
		Shed:          &n.shed,
		Allocate:      n.lendGuarded,
		Origin:        cluster.Origin,
		Random:        func(id []byte) { rand.Read(id) },
	}
	_, cfg.Open = listener.Addr().(*net.UnixAddr)
	if !cfg.Open {
		cfg.TLS = n.membership.Certs.TLS()
	}
	server, err := operator.New(cfg)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	n.operatorServer = server
	server.Start()
	return nil
}

// operatorCalls collects the handlers of every feature.
func (n *Node) operatorCalls() (mux operator.Mux) {
	n.authorizer.Register(&mux)
	n.recoverer.Register(&mux)
	n.unsealer.Register(&mux)
	n.membership.JoinServer.Register(&mux)
	n.rotator.Register(&mux)
	n.rekeyer.Register(&mux)
	backups.Register(&mux, func() *backups.Saver { return n.unsealed.Load().backups }, n.upgrader.NoteBackupJob)
	operator.Handle(&mux, sysapi.BackupsRevert, func(ctx context.Context, call *operator.Call, body sysapi.Upload) (sysapi.Reverted, error) {
		return n.unsealed.Load().subjects.Revert(ctx, call.Entry.Entry, body)
	})
	return mux
}

// operatorTimeout is how long operator calls have to finish at shutdown, or may wait for guarded memory.
const operatorTimeout = 5 * time.Second

// closeOperatorServer stops the operator server, if there is one.
func (n *Node) closeOperatorServer(wait time.Duration) error {
	if n.operatorServer == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	if err := n.operatorServer.Close(ctx); err != nil {
		return fmt.Errorf("close operator listener: %w", err)
	}
	return nil
}

// lendGuarded returns a buffer in guarded memory for an operator's secret, and a function to release it.
func (n *Node) lendGuarded(size int) ([]byte, func(), error) {
	ctx, cancel := context.WithTimeout(context.Background(), operatorTimeout)
	defer cancel()
	buf, err := n.memory.Pool().Get(ctx, max(size, 1))
	if err != nil {
		return nil, nil, err
	}
	return buf.Bytes()[:size], buf.Release, nil
}

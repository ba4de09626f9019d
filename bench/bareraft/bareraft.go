// Package bareraft is the baseline for replicated writes: hashicorp/raft by itself, with three
// voters per group in one process. It uses the library's in-memory stores and its TCP transport
// over loopback, without TLS. Its state machine stores nothing.
//
// Its rate shows the cost of consensus alone. The settings are those of cluster/replica, apart
// from BatchApplyCh, which helps clients that propose one entry each.
package bareraft

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"cloakroom/bench/load"
	"cloakroom/internal/wait"
)

// Config says what to measure.
type Config struct {
	Nodes, Groups, Clients, EntryBytes int
	WarmUp, Round                      time.Duration
}

// group is one Raft group with all its voters.
type group struct {
	voters     []*raft.Raft
	transports []*raft.NetworkTransport
}

// Bench is a running set of groups.
type Bench struct {
	cfg    Config
	groups []*group
}

// Start brings all groups up and waits until each has a leader.
func Start(ctx context.Context, cfg Config) (*Bench, error) {
	b := &Bench{cfg: cfg}
	for range cfg.Groups {
		g, err := b.startGroup()
		if err != nil {
			return nil, errors.Join(err, b.Close())
		}
		b.groups = append(b.groups, g)
	}
	for _, g := range b.groups {
		if !wait.Until(ctx, time.Minute, func() bool { return g.leader() != nil }) {
			return nil, errors.Join(errors.New("bare raft: no leader"), ctx.Err(), b.Close())
		}
	}
	return b, nil
}

func (b *Bench) startGroup() (*group, error) {
	g := &group{}
	var voters raft.Configuration
	for range b.cfg.Nodes {
		transport, err := raft.NewTCPTransportWithConfig("127.0.0.1:0", nil, &raft.NetworkTransportConfig{
			MaxPool: 3, MaxRPCsInFlight: 2, Timeout: 10 * time.Second, Logger: hclog.NewNullLogger()})
		if err != nil {
			return nil, errors.Join(fmt.Errorf("bare raft: %w", err), g.close())
		}
		g.transports = append(g.transports, transport)
		voters.Servers = append(voters.Servers, raft.Server{Suffrage: raft.Voter,
			ID: raft.ServerID(transport.LocalAddr()), Address: transport.LocalAddr()})
	}
	for i, transport := range g.transports {
		voter, err := startVoter(transport, voters)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("bare raft: voter %d: %w", i, err), g.close())
		}
		g.voters = append(g.voters, voter)
	}
	return g, nil
}

func startVoter(transport *raft.NetworkTransport, voters raft.Configuration) (*raft.Raft, error) {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(transport.LocalAddr())
	conf.HeartbeatTimeout, conf.ElectionTimeout, conf.LeaderLeaseTimeout = 500*time.Millisecond, 500*time.Millisecond, 500*time.Millisecond
	conf.CommitTimeout = 250 * time.Millisecond
	conf.MaxAppendEntries, conf.BatchApplyCh = 512, true
	conf.NoLegacyTelemetry, conf.Logger = true, hclog.NewNullLogger()
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	if err := raft.BootstrapCluster(conf, store, store, snapshots, transport, voters); err != nil {
		return nil, err
	}
	return raft.NewRaft(conf, nopFSM{}, store, store, snapshots, transport)
}

func (g *group) leader() *raft.Raft {
	for _, v := range g.voters {
		if v.State() == raft.Leader {
			return v
		}
	}
	return nil
}

// Round runs the clients for one round, and returns the entries applied per second. Each client
// proposes one entry at a time, to each group in turn.
func (b *Bench) Round(ctx context.Context) (float64, error) {
	return load.Calls(ctx, b.cfg.Clients, b.cfg.WarmUp, b.cfg.Round, func(int) load.Call {
		entry := make([]byte, b.cfg.EntryBytes)
		_, _ = rand.Read(entry)
		return func(n int) (bool, error) {
			leader := b.groups[n%len(b.groups)].leader()
			if leader == nil {
				return false, nil
			}
			err := leader.Apply(entry, 5*time.Second).Error()
			if errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrNotLeader) {
				return false, nil
			}
			return err == nil, err
		}
	})
}

// Close stops every voter.
func (b *Bench) Close() error {
	var faults []error
	for _, g := range b.groups {
		faults = append(faults, g.close())
	}
	return errors.Join(faults...)
}

func (g *group) close() error {
	var faults []error
	for _, v := range g.voters {
		faults = append(faults, v.Shutdown().Error())
	}
	for _, t := range g.transports {
		faults = append(faults, t.Close())
	}
	return errors.Join(faults...)
}

// nopFSM is a state machine that stores nothing.
type nopFSM struct{}

func (nopFSM) Apply(*raft.Log) any                 { return true }
func (nopFSM) Snapshot() (raft.FSMSnapshot, error) { return nopSnapshot{}, nil }
func (nopFSM) Restore(r io.ReadCloser) error       { return r.Close() }

type nopSnapshot struct{}

func (nopSnapshot) Persist(sink raft.SnapshotSink) error { return sink.Close() }
func (nopSnapshot) Release()                             {}

// Package replicas measures replicated writes without HTTP. It runs three nodes of package cluster
// in this process, over real TCP with mutual TLS, with encrypted batches and real state. Each client
// proposes one deposit at a time. [cloakroom/bench/bareraft] is the baseline.
package replicas

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/bench/load"
	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
	"cloakroom/node/record"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
)

// Config says what to measure.
type Config struct {
	Nodes, Shards, Clients int
	RecordBytes            int // size of the one encrypted record in a deposit
	WarmUp, Round          time.Duration
}

// node is one node: its memory, its keys, its part of the cluster.
type node struct {
	name    string
	memory  *securemem.Memory
	keys    *keyring.Keyring
	records *record.Codec
	cluster *cluster.Cluster
}

// Bench is a running cluster.
type Bench struct {
	cfg   Config
	id    directory.ID
	root  *x509.Certificate
	key   ed25519.PrivateKey
	nodes []*node
}

// Start brings up all nodes and waits until every shard has its full fault tolerance.
func Start(ctx context.Context, cfg Config) (*Bench, error) {
	b := &Bench{cfg: cfg}
	if _, err := rand.Read(b.id[:]); err != nil {
		return nil, err
	}
	if err := b.makeRoot(); err != nil {
		return nil, fmt.Errorf("replicas: make root certificate: %w", err)
	}
	for i := range cfg.Nodes {
		if err := b.startNode(ctx, fmt.Sprintf("n%d", i+1)); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	if err := b.awaitTolerance(ctx); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

func (b *Bench) makeRoot() (err error) {
	if _, b.key, err = ed25519.GenerateKey(nil); err != nil {
		return err
	}
	now := time.Now()
	der, err := cert.NewRoot(b.key, b.id, now.Add(-time.Hour), now.Add(24*time.Hour), rand.Reader)
	if err != nil {
		return err
	}
	b.root, err = x509.ParseCertificate(der)
	return err
}

// credentials returns the certificate of one node.
func (b *Bench) credentials(name string) (tls.Certificate, *x509.CertPool, error) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	now := time.Now()
	der, err := cert.Issue(b.root, b.key, cert.Request{Node: name, Cluster: b.id, PublicKey: public,
		NotBefore: now.Add(-time.Minute), NotAfter: now.Add(12 * time.Hour), Rand: rand.Reader})
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(b.root)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, roots, nil
}

// startNode starts a node that joins the others, if there are any.
func (b *Bench) startNode(ctx context.Context, name string) error {
	n := &node{name: name}
	b.nodes = append(b.nodes, n)
	if err := b.start(ctx, n); err != nil {
		return fmt.Errorf("replicas: start node %s: %w", name, err)
	}
	return nil
}

func (b *Bench) start(ctx context.Context, n *node) (err error) {
	if n.memory, err = securemem.Open(securemem.Config{Lock: securemem.LockAuto, Limit: 2 << 30, Share: b.cfg.Nodes}); err != nil {
		return err
	}
	if err := b.openKeys(n); err != nil {
		return err
	}
	if n.records, err = record.New(record.Config{Keyring: n.keys, Memory: n.memory, Cluster: b.id}); err != nil {
		return err
	}
	if n.cluster, err = b.openCluster(ctx, n); err != nil {
		return err
	}
	return n.cluster.Start(ctx)
}

// openKeys creates the keyring for the first node, and copies it for the others.
func (b *Bench) openKeys(n *node) (err error) {
	cfg := keyring.Config{Memory: n.memory, Cluster: b.id, NextSealingNumber: func() (cloakroom.SealingNumber, error) {
		return n.cluster.NextSealingNumber(context.Background())
	}}
	if first := b.nodes[0]; first != n {
		blob, err := first.keys.Encode()
		if err != nil {
			return err
		}
		defer blob.Destroy()
		blob.Use(func(text []byte) { n.keys, err = keyring.Decode(cfg, text) })
		return err
	}
	n.keys, err = keyring.New(cfg)
	return err
}

// prove returns the MAC with which a node proves to another that it has the keys.
func (n *node) prove(statement []byte) (proof [32]byte, ok bool) {
	n.keys.MemberMAC(&proof, statement)
	return proof, true
}

func (b *Bench) openCluster(ctx context.Context, n *node) (*cluster.Cluster, error) {
	certificate, roots, err := b.credentials(n.name)
	if err != nil {
		return nil, err
	}
	network := &cluster.Network{Listen: "127.0.0.1:0", Certificate: certificate, Roots: roots,
		Gate: cluster.Gate{Prove: n.prove, Unregistered: true}}
	if first := b.nodes[0]; first != n {
		info, _ := first.cluster.Directory().Node(first.name)
		network.Seeds = []string{info.Address}
	}
	replication := 3
	if b.cfg.Nodes == 1 {
		network, replication = nil, 1
	}
	c, err := cluster.Open(cluster.Config{
		Node:      n.name,
		ClusterID: b.id,
		Shards:    b.cfg.Shards,
		Clock:     wallClock{},
		Uptime:    uptime(),
		Rand:      rand.Reader,
		Network:   network,
		Settings:  directory.Settings{Replication: replication, RecoveryMode: "none", LeaseMillis: 3000},
		Machine: func(id cloakroom.ShardID) (cluster.Machine, error) {
			return cluster.StateMachine(cluster.StateConfig{Slab: n.memory.Arena().NewSlab(fmt.Sprintf("shard %d", id)), SkipHash: true})
		},
		SealBatch:    n.records.SealBatch,
		OpenBatch:    n.records.OpenBatch,
		MapLog:       func(size int) ([]byte, error) { return n.memory.MapPlain("log", size) },
		UnmapLog:     n.memory.UnmapPlain,
		LogBudget:    8 << 20,
		RecordMemory: n.memory.Arena().Free,
	})
	if err != nil {
		return nil, err
	}
	if err := c.Enter(ctx); err != nil {
		return nil, errors.Join(err, c.Kill())
	}
	return c, nil
}

// settleTimeout bounds a wait for elections, or for replicas to catch up.
const settleTimeout = 5 * time.Minute

// awaitTolerance waits until every shard tolerates the loss of as many replicas as the number of
// nodes allows.
func (b *Bench) awaitTolerance(ctx context.Context) error {
	want := (min(b.cfg.Nodes, 3) - 1) / 2
	if !wait.Until(ctx, settleTimeout, func() bool {
		status := b.nodes[len(b.nodes)-1].cluster.Status()
		return status.Ready && !slices.ContainsFunc(status.Shards, func(s cluster.ShardStatus) bool { return s.Tolerates < want })
	}) {
		return errors.Join(fmt.Errorf("replicas: the shards do not tolerate the loss of %d", want), ctx.Err())
	}
	return nil
}

// Spread says which nodes the clients of a round call.
type Spread bool

// Where clients call.
const (
	First Spread = false // each deposit at the node that leads its shard, as for bare raft
	Every Spread = true  // deposits go to every node in turn
)

// Round runs the clients for one round, and returns the acknowledged deposits per second. Each
// client deposits one new subject at a time.
func (b *Bench) Round(ctx context.Context, where Spread) (float64, error) {
	return load.Calls(ctx, b.cfg.Clients, b.cfg.WarmUp, b.cfg.Round, func(id int) load.Call {
		n, cmd := b.nodes[id%len(b.nodes)], b.newDeposit()
		return func(i int) (bool, error) {
			shard := cloakroom.ShardID(i % b.cfg.Shards)
			if where == First {
				n = b.leader(shard)
			}
			err := n.deposit(ctx, shard, cmd)
			if errors.Is(err, cloakroom.ErrOutcomeUnknown) || errors.Is(err, cloakroom.ErrUnavailable) {
				return false, nil // the leader changed
			}
			return err == nil, err
		}
	})
}

// leader returns the node that leads a shard, or the first one if none does. The cluster spreads
// the leaders over its nodes within seconds.
func (b *Bench) leader(shard cloakroom.ShardID) *node {
	for _, n := range b.nodes {
		if n.cluster.Leads(shard) {
			return n
		}
	}
	return b.nodes[0]
}

// newDeposit returns a batch of one command, for use with deposit.
func (b *Bench) newDeposit() []command.Command {
	return []command.Command{{Kind: command.Put, SchemaEpoch: 1, Fields: []command.Field{{Record: make([]byte, b.cfg.RecordBytes)}}}}
}

// deposit turns cmd into a new subject and proposes it. It fails unless the shard creates the subject.
func (n *node) deposit(ctx context.Context, shard cloakroom.ShardID, cmd []command.Command) error {
	randomize(&cmd[0])
	results, _, err := n.cluster.Propose(ctx, shard, cmd)
	if err == nil && (len(results) != 1 || results[0].Code != command.Created) {
		err = fmt.Errorf("the shard answered %v", results)
	}
	return err
}

// randomize gives a deposit new random storage tokens and a new version.
func randomize(c *command.Command) {
	for _, token := range []*cloakroom.Token{&c.Subject, &c.Fields[0].Token} {
		binary.BigEndian.PutUint64(token[:], mathrand.Uint64())
		binary.BigEndian.PutUint64(token[8:], mathrand.Uint64())
	}
	binary.BigEndian.PutUint64(c.Version[:], mathrand.Uint64())
}

// EntryBytes returns the length of one deposit as a command.
func (b *Bench) EntryBytes() int { return b.newDeposit()[0].Size() }

// Close stops every node and wipes its memory.
func (b *Bench) Close() error {
	var faults []error
	for i := len(b.nodes) - 1; i >= 0; i-- {
		faults = append(faults, b.nodes[i].close())
	}
	b.nodes = nil
	return errors.Join(faults...)
}

func (n *node) close() error {
	var faults []error
	if n.cluster != nil {
		faults = append(faults, n.cluster.Close())
	}
	if n.records != nil {
		n.records.Close()
	}
	if n.keys != nil {
		n.keys.Close()
	}
	if n.memory != nil {
		faults = append(faults, n.memory.Close())
	}
	return errors.Join(faults...)
}

// uptime returns a clock that counts from now. It assumes that the machine does not sleep.
func uptime() func() time.Duration {
	begin := time.Now()
	return func() time.Duration { return time.Since(begin) }
}

// wallClock is the clock of package cluster.
type wallClock struct{}

func (wallClock) Now() time.Time                         { return time.Now() }
func (wallClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

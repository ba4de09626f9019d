// Package keys owns the node's keyring.
//
// The node passes its keyring to [Manager.Install]. From then on only the [Manager] closes it. Code that also
// runs on a sealed node reaches the keyring through [Manager.Use], so that [Manager.Close] can wait for it.
// Code that exists only while the node is unsealed borrows [Manager.Keyring], and must end before Close.
// A [StorageCipher] encrypts logs and snapshots with the Manager's keys.
//
// Both types are safe for concurrent use.
package keys

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/self"
	"cloakroom/node/record"
	"cloakroom/securemem/keyring"
)

// Manager owns the keyring, and knows how far the node may trust it.
type Manager struct {
	node *self.Node

	mu      sync.RWMutex              // read-locked by Use, so that Close waits
	current atomic.Pointer[installed] // nil while the node is sealed

	acquiring atomic.Bool // AcquireSubkey runs, and its context has not ended
}

// installed is a keyring, the record codec that is derived from it, and how the node got it.
type installed struct {
	ring         *keyring.Keyring
	records      *record.Codec
	at           time.Duration // uptime
	byCustodians bool          // the keys came from an unseal
	confirmed    atomic.Bool   // the keys match the directory
}

// ErrNoKeys is returned by [Manager.Use] while the node is sealed.
var ErrNoKeys = errors.New("this node has no keys")

// NewManager returns a Manager without keys.
func NewManager(node *self.Node) *Manager { return &Manager{node: node} }

// Config returns the configuration for every keyring of this node.
func (m *Manager) Config() keyring.Config {
	n := m.node
	return keyring.Config{Memory: n.Memory, Cluster: n.ClusterID, Rand: n.Random, Now: n.Now, NextSealingNumber: m.nextSubkey}
}

// subkeyTimeout is how long an encryption may wait for a subkey number from the directory. AcquireSubkey holds up no
// request, so it waits for as long as the directory keeps its leader: the number in a late answer would be lost.
const subkeyTimeout = 5 * time.Second

func (m *Manager) nextSubkey() (cloakroom.SealingNumber, error) {
	sameLeader := m.node.Cluster.WatchDirectoryLeader()
	extend := func() bool { return m.acquiring.Load() && sameLeader() }
	ctx, cancel := wait.WithExtensions(context.Background(), subkeyTimeout, extend)
	defer cancel()
	return m.node.Cluster.NextSealingNumber(ctx)
}

// AcquireSubkey gets the key under which this node encrypts records. Otherwise the first write
// would wait for the directory, and block all other writes meanwhile.
func (m *Manager) AcquireSubkey(ctx context.Context) error {
	const warnEvery = 5 // tries; an election costs one or two
	m.acquiring.Store(true)
	defer m.acquiring.Store(false)
	defer context.AfterFunc(ctx, func() { m.acquiring.Store(false) })()
	for try := 1; ; try++ {
		_, _, _, err := m.Keyring().Sealing(1)
		transient := errors.Is(err, cloakroom.ErrUnavailable) || errors.Is(err, cloakroom.ErrOverloaded) || errors.Is(err, cloakroom.ErrOutcomeUnknown)
		if !transient {
			return err
		}
		if try%warnEvery == 0 {
			m.node.Logger.Warn("the cluster has not yet given this node the number that it needs to encrypt records; trying again", "error", err)
		}
		if wait.For(ctx, time.Second) != nil {
			return err
		}
	}
}

// Install takes ownership of ring, also if it fails. byCustodians says that ring came from an unseal.
// The Manager must have no keys.
func (m *Manager) Install(ring *keyring.Keyring, byCustodians bool) error {
	records, err := record.New(record.Config{Keyring: ring, Memory: m.node.Memory, Cluster: m.node.ClusterID, Logger: m.node.Logger})
	if err != nil {
		ring.Close()
		return err
	}
	if lowest, highest := ring.Epochs(); lowest < highest {
		ring.Unswitch() // encrypt under the previous epoch until Follow, because other nodes may lack the newest
	}
	m.current.Store(&installed{ring: ring, records: records, at: m.node.Uptime(), byCustodians: byCustodians})
	return nil
}

// Close waits for the calls of Use, and wipes the keys. Afterwards the Manager accepts new ones.
func (m *Manager) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if k := m.current.Swap(nil); k != nil {
		k.records.Close()
		k.ring.Close()
	}
}

// Present reports whether the node has its keys.
func (m *Manager) Present() bool { return m.current.Load() != nil }

// Use calls f with the keyring, or returns [ErrNoKeys]. f must not keep the keyring or call Use.
func (m *Manager) Use(f func(*keyring.Keyring) error) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	k := m.current.Load()
	if k == nil {
		return ErrNoKeys
	}
	return f(k.ring)
}

// Keyring lends the keyring until Close. The node must have its keys.
func (m *Manager) Keyring() *keyring.Keyring { return m.current.Load().ring }

// Records lends the record codec until Close. The node must have its keys.
func (m *Manager) Records() *record.Codec { return m.current.Load().records }

// Check returns an error unless the keys have the version that the directory has committed, or its
// successor. Other nodes could not decrypt records that were encrypted with different keys.
func (m *Manager) Check(view *directory.View) error {
	if ring := m.Keyring(); view.KeyringHash != ring.Hash() && (view.KeyringHash != ring.Previous() || view.KeyringVersion == 0) {
		return fmt.Errorf("the keys taken over are version %d, and not what the directory has committed as version %d",
			ring.Version(), view.KeyringVersion)
	}
	return nil
}

// Follow makes the node encrypt under the keyring's newest epoch, if the directory has committed that version.
func (m *Manager) Follow() {
	if ring, c := m.Keyring(), m.node.Cluster; c != nil {
		hash, version := ring.Hash(), ring.Version() // in this order, so that version is not older than hash
		if view := c.Directory(); view.KeyringVersion > version || view.KeyringHash == hash {
			ring.SwitchVersion(hash)
		}
	}
}

// Confirm allows the node to give the keys to other nodes. Call it once they match the directory.
func (m *Manager) Confirm() { m.current.Load().confirmed.Store(true) }

// MayGive reports whether this node may give its keys to another. Keys that came from another node
// are not trusted until the directory has confirmed them.
func (m *Manager) MayGive() bool {
	k := m.current.Load()
	return k != nil && (k.byCustodians || k.confirmed.Load())
}

// SinceUnseal returns how long ago this node was unsealed. ok is false unless it got its keys that way.
func (m *Manager) SinceUnseal() (age time.Duration, ok bool) {
	k := m.current.Load()
	if k == nil || !k.byCustodians {
		return 0, false
	}
	return m.node.Uptime() - k.at, true
}

// Prove returns the MAC of statement, which proves that this node has the cluster's keys.
// ok is false if it has none.
func (m *Manager) Prove(statement []byte) (proof [32]byte, ok bool) {
	err := m.Use(func(ring *keyring.Keyring) error {
		ring.MemberMAC(&proof, statement)
		return nil
	})
	return proof, err == nil
}

// Copy returns a copy of the keyring for another node of the same process, whose configuration is cfg. The
// encoded keyring passes from the key region to a guarded buffer of that node, where it is decoded and
// wiped. So the keys are never on the heap.
func (m *Manager) Copy(ctx context.Context, cfg keyring.Config) (copied *keyring.Keyring, err error) {
	if !m.MayGive() {
		return nil, fmt.Errorf("node %s has none to give: %w", m.node.Name, cloakroom.ErrUnavailable)
	}
	err = m.Use(func(ring *keyring.Keyring) error {
		blob, err := ring.Encode()
		if err != nil {
			return err
		}
		defer blob.Destroy()
		buf, err := cfg.Memory.Pool().Get(ctx, blob.Len())
		if err != nil {
			return err
		}
		defer buf.Release()
		blob.Use(func(b []byte) { copy(buf.Bytes(), b) })
		copied, err = keyring.Decode(cfg, buf.Bytes())
		return err
	})
	return copied, err
}

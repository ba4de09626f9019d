package rotation

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/handover"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
)

const (
	busyInterval = 200 * time.Millisecond // between two rounds of a rotation
	idleInterval = time.Second            // between two rounds otherwise
	// retiredGrace is how long a retired key stays in memory. It is longer than a request may take.
	retiredGrace = 30 * time.Second
)

// Rotator is one node's part in rotations.
type Rotator struct {
	node     *self.Node
	keys     *keys.Manager
	unsealer *seal.Unsealer
	book     *membership.AddressBook

	report      atomic.Pointer[report] // the result of the last round
	rewrapFault atomic.Pointer[error]  // why the last rewrap of the shards that this node leads failed
	audited     atomic.Uint64          // 1 + the last directory.Keys.Step whose successor is in the audit log

	mu            wait.Mutex          // held while the keyring or its file changes
	savedHash     [32]byte            // hash of the keyring version in the keyring file
	savedRecovery *directory.Recovery // describes the shares that open that file
	savedAt       time.Duration       // uptime
}

// Config configures a [Rotator] and a [Rekeyer].
type Config struct {
	Node     *self.Node
	Keys     *keys.Manager
	Unsealer *seal.Unsealer
	Book     *membership.AddressBook
}

// New returns the components that rotate the data key and replace the shares.
func New(cfg Config) (*Rotator, *Rekeyer) {
	r := &Rotator{node: cfg.Node, keys: cfg.Keys, unsealer: cfg.Unsealer, book: cfg.Book}
	r.report.Store(&report{Waits: "it is starting"})
	return r, &Rekeyer{node: cfg.Node, save: r.Sync}
}

// Sync brings the keyring to the version that the directory has committed, and writes the keyring file.
func (r *Rotator) Sync(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.follow(ctx)
}

// CatchUp asks the other nodes for a newer keyring. A node calls it when it meets an unknown key epoch: the cluster may have
// switched keys after this node received its keyring and before it registered with the directory.
func (r *Rotator) CatchUp() {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.fetch(r.node.Context, directory.Digest{}) // a failure shows when the caller tries to decrypt again
}

func (r *Rotator) fetch(ctx context.Context, hash directory.Digest) error {
	return handover.Update(ctx, r.node, r.book.Others(), r.keys.Keyring(), hash)
}

// follow makes the keyring and its file match the newest view. It keeps a keyring that is one version ahead, because that may be
// staged, or may have encrypted records that a recovered directory does not know of. r.mu is held.
func (r *Rotator) follow(ctx context.Context) error {
	ring, view := r.keys.Keyring(), r.node.Cluster.Directory()
	if r.keys.Check(view) != nil {
		if hash, err := ring.RetiredHash(); err == nil && hash == view.KeyringHash {
			if err := ring.Retire(); err != nil {
				return err
			}
		} else if r.fetch(ctx, view.KeyringHash) != nil {
			_ = r.fetch(ctx, directory.Digest{}) // the others may already have staged the next version; Check validates it
		}
		if err := r.keys.Check(view); err != nil {
			return err
		}
	}
	r.keys.Follow()
	if ring.Hash() == r.savedHash && view.Recovery == r.savedRecovery {
		return nil
	}
	if err := r.unsealer.RewriteKeyring(view); err != nil {
		return err
	}
	r.savedHash, r.savedRecovery, r.savedAt = ring.Hash(), view.Recovery, r.node.Uptime()
	return nil
}

// Run does this node's part of each phase, and drives the rotation while the node leads the directory. It
// returns when ctx ends.
func (r *Rotator) Run(ctx context.Context) {
	r.repeat(ctx, func(view *directory.View) {
		done := &report{Step: view.Keys.Step, Seen: view.Epoch}
		if err := r.work(ctx, view); err != nil {
			done.Waits = err.Error()
		}
		r.report.Store(done)
		if r.node.Cluster.Budgets().Leads() {
			if err := r.drive(ctx, view); err != nil {
				r.node.Logger.Debug("the key rotation does not go on yet", "error", err)
			}
		}
	})
}

// repeat calls round with each new view, and at intervals, until ctx ends.
func (r *Rotator) repeat(ctx context.Context, round func(*directory.View)) {
	timer := time.NewTimer(idleInterval)
	defer timer.Stop()
	for ctx.Err() == nil {
		news := r.node.Cluster.ViewChanged() // subscribe first, or a change during the round is missed
		view := r.node.Cluster.Directory()
		round(view)
		if view.Keys.Phase == directory.Idle || view.AwaitsBackup() {
			timer.Reset(idleInterval)
		} else {
			timer.Reset(busyInterval)
		}
		select {
		case <-timer.C:
		case <-news:
		case <-ctx.Done():
		}
	}
}

// work takes one step of this node's part of the phase. It returns nil if that part is done, and otherwise
// an error that tells operators what is left.
func (r *Rotator) work(ctx context.Context, view *directory.View) error {
	if err := r.updateKeyring(ctx, view); err != nil {
		return err
	}
	switch view.Keys.Phase {
	case directory.Rewrap:
		return r.rewrapped(view)
	case directory.Forget:
		return errors.Join(r.rewrapFaultOrNil(), r.node.Cluster.Epochs().Forget(ctx, view, r.activeEpoch()))
	}
	return nil
}

// updateKeyring gets the version that view stages or commits, and stores it.
func (r *Rotator) updateKeyring(ctx context.Context, view *directory.View) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	ring := r.keys.Keyring()
	if ring.Hash() == r.savedHash && r.node.Uptime()-r.savedAt > retiredGrace {
		ring.WipeRetired()
	}
	var err error
	if staged := view.Keys.Staged; staged != (directory.Digest{}) && staged != ring.Hash() {
		err = r.fetch(ctx, staged)
	}
	return errors.Join(err, r.follow(ctx))
}

// activeEpoch returns the epoch that this node encrypts under.
func (r *Rotator) activeEpoch() cloakroom.Epoch {
	r.keys.Follow()
	epoch, _ := r.keys.Keyring().SnapshotRecipient()
	return epoch
}

// rewrapped returns nil once each of this node's shard replicas holds and accepts only records of the new key epoch.
func (r *Rotator) rewrapped(view *directory.View) error {
	epoch, left := r.activeEpoch(), 0
	for _, s := range view.Shards {
		if lowest, _ := r.node.Cluster.Epochs().Count(s.ID, epoch); lowest < epoch && view.Lists(directory.ShardGroup(s.ID), r.node.Name) {
			left++
		}
	}
	if left == 0 {
		return nil
	}
	if err := r.rewrapFaultOrNil(); err != nil {
		return err
	}
	return fmt.Errorf("%d of its shards are not rewrapped yet", left)
}

func (r *Rotator) rewrapFaultOrNil() error {
	if fault := r.rewrapFault.Load(); fault != nil {
		return *fault
	}
	return nil
}

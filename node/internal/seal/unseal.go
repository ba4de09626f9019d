package seal

import (
	"context"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/self"
	"cloakroom/node/internal/stage"
	"cloakroom/securemem"
	"cloakroom/securemem/keyring"
	"cloakroom/securemem/recovery"
)

// UnsealerConfig configures an Unsealer, and names the node's own shares.
type UnsealerConfig struct {
	Node      *self.Node
	Keys      *keys.Manager
	Files     []string // paths of files that hold one share each
	Commands  []string // programs, with their arguments, that print one share each
	Suspended bool     // the cluster was sealed by order, so neither counts
	// Older returns further keyring files that the shares open. Their epochs are merged into the node's.
	Older func() [][]byte
}

// Unsealer turns shares into the node's keyring.
type Unsealer struct {
	node     *self.Node
	keys     *keys.Manager
	cfg      UnsealerConfig
	unsealed chan *keyring.Keyring // holds the keyring of an unseal until the node takes it
	commands sync.WaitGroup        // see StartCommands

	mu        sync.Mutex
	collector *recovery.Collector // nil before the first share
	file      []byte              // the keyring file that the shares must open
	own       ownShares
	closed    bool

	stopCommands context.CancelFunc // nil until the share commands have started
	faults       []string           // why each share command has given no share, or ""
	logged       []string           // the last error of each share command in the log
}

// NewUnsealer returns an Unsealer, and reads the share files into guarded memory. Harden the process first.
func NewUnsealer(cfg UnsealerConfig) (*Unsealer, error) {
	u := &Unsealer{node: cfg.Node, keys: cfg.Keys, cfg: cfg, unsealed: make(chan *keyring.Keyring, 1)}
	if err := u.readShareFiles(); err != nil {
		u.Close()
		return nil, err
	}
	return u, nil
}

// Unsealed returns the channel that delivers the keyring after an unseal. The receiver owns the keyring.
func (u *Unsealer) Unsealed() <-chan *keyring.Keyring { return u.unsealed }

// Close wipes the shares and a keyring that nobody has taken, and refuses further shares.
func (u *Unsealer) Close() {
	defer u.commands.Wait()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.closed = true
	if u.stopCommands != nil {
		u.stopCommands()
	}
	u.own.wipe()
	if u.collector != nil {
		u.collector.Close()
	}
	select {
	case ring := <-u.unsealed:
		ring.Close()
	default:
	}
}

// Unseal accepts one share, in guarded memory. With the last share needed, it decrypts this node's keyring
// file and gives the node the keys. A wrong or repeated share returns [cloakroom.ErrShare] with the reason,
// and changes nothing. A node that has its keys reports that, and ignores the share.
func (u *Unsealer) Unseal(ctx context.Context, share []byte) (sysapi.UnsealStatus, error) {
	switch u.node.Stage.Get() {
	case stage.Sealed, stage.Pending:
	case stage.Starting, stage.Ready:
		return sysapi.UnsealStatus{}, nil
	default:
		return sysapi.UnsealStatus{Sealed: true}, cloakroom.Because(cloakroom.ErrState, "this node is "+u.node.Stage.Get().String()+" and has no keys to unseal")
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.beginUnseal(); err != nil {
		return sysapi.UnsealStatus{Sealed: true}, err
	}
	if len(u.own.list) < u.own.needed && u.own.has(share) {
		return u.gathered(), cloakroom.Because(cloakroom.ErrShare, "this node has that share in a file or from a command: bring another one")
	}
	have, seed, err := u.collector.Offer(share)
	if err == nil && seed == nil {
		have, seed, err = u.own.addTo(u.collector) // every time, because a collector expires
	}
	status := u.StatusOf(have)
	if err != nil || seed == nil {
		return status, err
	}
	if err := u.openWith(ctx, seed, "custodians"); err != nil {
		return status, err
	}
	status.Sealed, status.LapsesSec = false, 0
	return status, nil
}

// openWith decrypts the keyring file with seed, gives the node the keys, and destroys the seed.
// The caller holds u.mu.
func (u *Unsealer) openWith(ctx context.Context, seed *securemem.Secret, source string) error {
	defer seed.Destroy()
	if err := u.recordOwnShares(ctx); err != nil {
		return err
	}
	ring, err := u.OpenKeyring(u.file, seed)
	if err != nil {
		return err
	}
	version := ring.Version()
	u.own.used = len(u.own.list) > 0
	if !u.Deliver(ring) {
		ring.Close()
	}
	u.node.Logger.Info("unsealed by its "+source, "version", version)
	return nil
}

// beginUnseal creates the collector of shares if there is none. The caller holds u.mu.
func (u *Unsealer) beginUnseal() (err error) {
	if u.closed {
		return cloakroom.ErrUnavailable
	}
	if u.collector == nil {
		u.collector, u.file, err = u.NewCollector()
	}
	return err
}

// Progress returns the progress of the unseal.
func (u *Unsealer) Progress() sysapi.UnsealStatus {
	u.mu.Lock()
	defer u.mu.Unlock()
	if at := u.node.Stage.Get(); at != stage.Sealed && at != stage.Pending {
		return sysapi.UnsealStatus{}
	}
	if u.beginUnseal() != nil {
		return sysapi.UnsealStatus{Sealed: true}
	}
	return u.gathered()
}

// gathered returns the progress of the unseal, including share files. The caller holds u.mu.
func (u *Unsealer) gathered() sysapi.UnsealStatus {
	p := u.collector.Progress()
	p.Have = max(p.Have, min(len(u.own.list), p.Threshold))
	return u.StatusOf(p)
}

// StatusOf converts the progress of a collector to the document for operators.
func (u *Unsealer) StatusOf(p recovery.Progress) sysapi.UnsealStatus {
	s := sysapi.UnsealStatus{Sealed: true, Given: p.Have, Needed: p.Threshold}
	if !p.Until.IsZero() {
		s.LapsesSec = max(int(p.Until.Sub(u.node.Now()).Round(time.Second)/time.Second), 1)
	}
	return s
}

// Deliver sends ring to the channel of [Unsealer.Unsealed]. It returns false if an earlier keyring still
// waits there; the caller then still owns ring.
func (u *Unsealer) Deliver(ring *keyring.Keyring) bool {
	select {
	case u.unsealed <- ring:
		return true
	default:
		return false
	}
}

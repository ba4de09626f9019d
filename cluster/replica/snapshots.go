package replica

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// snapshots is the replica's raft.SnapshotStore.
//
// Without a [Store], a local snapshot is only metadata: index, term and configuration. The state is in
// memory anyway, so taking a snapshot writes nothing. Opening it streams the current state, with the
// current index. Only a snapshot received from the leader holds bytes, until the machine has read them.
//
// With a Store, local and received snapshots are also written to disk. The file is read only to restore
// the machine, at the start or after receiving it. Followers are still sent the current state.
type snapshots struct {
	cfg      *Config
	fsm      *fsm
	floor    func() uint64      // returns the state's index; no older snapshot may replace the state
	disk     raft.SnapshotStore // nil: none
	finishMu chanMutex          // held while a snapshot becomes the newest; take it before mu

	mu        sync.Mutex
	serial    uint64
	latest    *stored       // nil: none
	recording chan struct{} // not nil while raft has yet to record a local snapshot; closed by recorded
}

// stored describes the newest finished snapshot.
type stored struct {
	meta     raft.SnapshotMeta
	received *spool // nil once read, and for local snapshots
	unread   bool   // the snapshot is on disk and the machine has yet to read it
	plain    bool   // the snapshot was received unencrypted
}

func newSnapshots(cfg *Config, fsm *fsm) *snapshots {
	s := &snapshots{cfg: cfg, fsm: fsm, floor: fsm.command.Load, finishMu: newChanMutex()}
	if cfg.Store != nil {
		s.disk = cfg.Store.Snapshots()
	}
	return s
}

// load makes the snapshot on disk the newest one, when the replica starts.
func (s *snapshots) load() error {
	metas, err := s.disk.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	s.latest = &stored{meta: *metas[0], unread: true}
	return nil
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(version raft.SnapshotVersion, index, term uint64,
	config raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	k := &sink{store: s, meta: raft.SnapshotMeta{
		Version: version, Index: index, Term: term, Configuration: config, ConfigurationIndex: configIndex}}
	if s.disk != nil {
		file, err := s.disk.Create(version, index, term, config, configIndex, trans)
		if err != nil {
			return nil, s.failed(err)
		}
		k.file, k.meta.ID = file, file.ID()
		return k, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.serial++
	k.meta.ID = fmt.Sprintf("%d-%d-%d", term, index, s.serial)
	k.spool = spool{mapMem: s.cfg.MapLog, unmapMem: s.cfg.UnmapLog}
	return k, nil
}

// failed parks the replica if the store has found that its log cannot be trusted.
func (s *snapshots) failed(err error) error {
	if s.cfg.Store != nil && s.cfg.Store.Retired() != nil {
		s.fsm.park(err)
	}
	return err
}

// List implements raft.SnapshotStore: the newest finished one.
func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil {
		return nil, nil
	}
	meta := s.latest.meta
	return []*raft.SnapshotMeta{&meta}, nil
}

// Open implements raft.SnapshotStore. The first Open of a received or loaded snapshot returns its bytes.
// Every other Open streams the current state, and returns the metadata of that state.
func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	if s.latest == nil || s.latest.meta.ID != id {
		s.mu.Unlock()
		return nil, nil, fmt.Errorf("open snapshot %s: not the newest", id)
	}
	latest := *s.latest
	s.latest.received, s.latest.unread = nil, false
	s.mu.Unlock()
	meta := latest.meta
	if latest.received != nil {
		return &meta, s.openReceived(&spoolReader{spool: latest.received}, latest.plain, meta), nil
	}
	if latest.unread {
		_, file, err := s.disk.Open(id)
		if err != nil {
			return nil, nil, err
		}
		return &meta, s.openReceived(file, false, meta), nil
	}
	stream, err := s.openLive(&meta, 64<<10)
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot %s: %w", id, err)
	}
	return &meta, stream, nil
}

// openReceived returns a reader for a received snapshot, which decrypts it unless plain is set.
func (s *snapshots) openReceived(from io.ReadCloser, plain bool, meta raft.SnapshotMeta) *receivedReader {
	r := &receivedReader{from: from, fsm: s.fsm, meta: meta, floor: s.floor}
	if !plain && s.cfg.OpenSnapshot != nil {
		r.open = func(encrypted io.Reader) (io.Reader, error) {
			return s.cfg.OpenSnapshot(encrypted, s.info(&meta, nil))
		}
	}
	return r
}

// OpenSnapshot returns the current state as an encrypted snapshot, and its length. The stream holds a view
// until it is closed. The caller must keep the machine's memory alive for that long.
func (r *Replica) OpenSnapshot() (_ io.ReadCloser, size int64, _ error) {
	var meta raft.SnapshotMeta
	stream, err := r.snaps.openLive(&meta, 1<<20) // the next piece of a backup is encrypted while the last one is hashed and sent
	return stream, meta.Size, err
}

// openLive streams the current state, and updates meta to describe it. It encrypts up to ahead bytes before they are read.
func (s *snapshots) openLive(meta *raft.SnapshotMeta, ahead int64) (io.ReadCloser, error) {
	view, at, err := s.fsm.live()
	if err != nil {
		return nil, err
	}
	meta.Index, meta.Term = at.Index, at.Term
	meta.Configuration, meta.ConfigurationIndex = at.Configuration, at.ConfigurationIndex
	encrypted := &encryptedView{view: view, encrypt: s.cfg.SealSnapshot, info: s.info(meta, view)}
	// raft needs the length first. A view does not change, so it can be written once just to count
	// the bytes, instead of being buffered.
	if meta.Size, err = encrypted.size(s.cfg.SnapshotSize); err != nil {
		view.Release()
		return nil, err
	}
	size := meta.Size
	return streamView(view, func(w io.Writer) error {
		buffered := bufio.NewWriterSize(w, int(min(size, ahead)))
		exact := &exactWriter{w: buffered, left: size}
		if err := encrypted.writeTo(exact); err != nil {
			return err
		}
		if err := exact.done(); err != nil {
			return err
		}
		return buffered.Flush()
	}), nil
}

func (s *snapshots) info(meta *raft.SnapshotMeta, view View) SnapshotInfo {
	return SnapshotInfo{Group: s.cfg.Group, Generation: s.cfg.Generation,
		Index: meta.Index, Term: meta.Term, View: view}
}

// recorded is called once raft has recorded a local snapshot, or has failed to take it. It unblocks
// finishReceived.
func (s *snapshots) recorded() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recording != nil {
		close(s.recording)
		s.recording = nil
	}
}

// liveSnapshot is the raft.FSMSnapshot of a local snapshot.
type liveSnapshot struct{ view View } // nil without a store

// Persist implements raft.FSMSnapshot. It flags the sink as local, and writes the view to it if there is
// one. raft closes the sink itself.
func (l liveSnapshot) Persist(to raft.SnapshotSink) error {
	k, ok := to.(*sink)
	if !ok {
		return errors.New("persist snapshot: not one of ours")
	}
	k.local = true
	if l.view == nil {
		return nil
	}
	markOwn(k.file)
	encrypted := &encryptedView{view: l.view, encrypt: k.store.cfg.SealSnapshot, info: k.store.info(&k.meta, l.view)}
	if _, err := encrypted.size(k.store.cfg.SnapshotSize); err != nil { // size sets info.Payload
		return err
	}
	return encrypted.writeTo(k)
}

// markOwn tells a store's file that its content is not received, so that the store need not check the signature.
func markOwn(file raft.SnapshotSink) {
	if f, ok := file.(interface{ MarkOwn() }); ok {
		f.MarkOwn()
	}
}

// Release implements raft.FSMSnapshot.
func (l liveSnapshot) Release() {
	if l.view != nil {
		l.view.Release()
	}
}

// sink is a snapshot being written. It appears in List only after Close.
type sink struct {
	store *snapshots
	meta  raft.SnapshotMeta
	local bool // taken from this replica's machine, not received
	plain bool // not encrypted
	spool spool
	file  raft.SnapshotSink // the snapshot's file; nil without a store
}

func (k *sink) ID() string { return k.meta.ID }

// errPlainOnDisk prevents an unencrypted state from being written to disk.
var errPlainOnDisk = errors.New("a state that is not encrypted can't be restored into a group with a store")

func (k *sink) Write(p []byte) (int, error) {
	switch {
	case k.file == nil:
		return k.spool.write(p)
	case k.plain:
		return 0, errPlainOnDisk
	}
	n, err := k.file.Write(p)
	if err != nil {
		return n, k.store.failed(err)
	}
	return n, nil
}

// Cancel implements raft.SnapshotSink.
func (k *sink) Cancel() error {
	k.spool.free()
	if k.file != nil {
		return k.file.Cancel()
	}
	return nil
}

// Close implements raft.SnapshotSink.
//
// raft takes a local snapshot outside its main loop and records its index afterwards. It does not check
// whether a later snapshot was installed in the meantime (raft issue 248). The replica's last index could
// then decrease, and it could vote for a leader that lacks acknowledged entries. So a local snapshot
// below the newest one is refused, and a received one waits while raft records a local one.
func (k *sink) Close() error {
	if k.local {
		return k.store.finishLocal(k)
	}
	return k.store.finishReceived(k)
}

// finish makes the sink's file durable, if it has one.
func (k *sink) finish() error {
	if k.file == nil {
		return nil
	}
	if err := k.file.Close(); err != nil {
		return k.store.failed(err)
	}
	return nil
}

// finishLocal makes a snapshot of the machine's own state the newest, unless a later one exists.
func (s *snapshots) finishLocal(out *sink) error {
	s.finishMu.lock()
	defer s.finishMu.unlock()
	s.mu.Lock()
	if s.latest != nil && s.latest.meta.Index > out.meta.Index {
		s.mu.Unlock()
		return errors.Join(fmt.Errorf("snapshot at %d: a later one was installed", out.meta.Index), out.Cancel())
	}
	if s.recording == nil {
		s.recording = make(chan struct{})
	}
	s.mu.Unlock()
	if err := out.finish(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest = &stored{meta: out.meta}
	return nil
}

// finishReceived makes a received snapshot the newest. One that is older than the state parks the replica.
func (s *snapshots) finishReceived(out *sink) error {
	s.finishMu.lock()
	defer s.finishMu.unlock()
	for recording := s.pendingRecord(); recording != nil; recording = s.pendingRecord() {
		s.finishMu.unlock()
		<-recording
		s.finishMu.lock()
	}
	if at := s.floor(); out.meta.Index < at {
		// Installing it would make raft delete entries that this replica has acknowledged.
		err := fmt.Errorf("received snapshot at %d: the state is at %d", out.meta.Index, at)
		s.fsm.park(err)
		return errors.Join(err, out.Cancel())
	}
	if err := out.finish(); err != nil {
		return err
	}
	next := &stored{meta: out.meta, plain: out.plain, unread: out.file != nil}
	if out.file == nil {
		next.meta.Size, next.received = out.spool.size, &out.spool
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.latest; old != nil && old.received != nil {
		old.received.free()
	}
	s.latest = next
	return nil
}

// pendingRecord returns a channel that is closed once raft has recorded its local snapshot, or nil if
// none is pending.
func (s *snapshots) pendingRecord() chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recording
}

// close frees a received snapshot that was never read.
func (s *snapshots) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest != nil && s.latest.received != nil {
		s.latest.received.free()
		s.latest.received = nil
	}
}

package wal

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"

	"cloakroom"
	"cloakroom/cluster/disk"
	"cloakroom/internal/checksum"

	"github.com/hashicorp/raft"
)

// Snapshots keeps the newest snapshot of a replica. It implements raft.SnapshotStore.
//
// A snapshot's file name is its term, its index and a serial number, in hex, and ".snap".
//
//	offset  bytes  what (little endian)
//	0       8      magic "cksnap01", or "cksnap02" if its checksum is signed
//	8       4      length of the metadata, n
//	12      n      metadata, JSON
//	12+n    …      the snapshot, as the caller encrypted it
//	end-32  32     SHA-256 over all before it
//
// A file is written under a temporary name, synced, read back and checked, and then renamed. Only then
// is the older snapshot removed.
type Snapshots struct {
	store *Store

	writeMu        chan struct{} // held while a snapshot is finished; take it before mu
	toRemove       []string      // older snapshots whose removal failed; guarded by writeMu
	mu             sync.Mutex
	latest         *snapshotFile // nil: none
	serial         uint64
	abandonedTemps []string // temporary files of failed snapshots that may still exist
}

// snapshotFile is a finished snapshot.
type snapshotFile struct {
	name string // path of the file
	meta raft.SnapshotMeta
	from int64 // where the content begins
}

const (
	snapshotMagic  = "cksnap01"
	snapshotSuffix = ".snap"
	maxMeta        = 1 << 20
)

// snapshotMeta is the metadata in a snapshot's file.
type snapshotMeta struct {
	Replica       []byte `json:"replica"` // hash of the identity, so that no other replica adopts the file
	Index         uint64 `json:"index"`
	Term          uint64 `json:"term"`
	Configuration []byte `json:"configuration"` // the Raft configuration, as raft encodes it
	ConfigIndex   uint64 `json:"configuration_index"`
}

// errOlder is returned for a snapshot that is older than the newest one.
var errOlder = errors.New("a later snapshot is there")

// openSnapshots checks the newest snapshot. It removes older ones without reading them, so damage to
// them does not matter.
func openSnapshots(s *Store) (*Snapshots, error) {
	k := &Snapshots{store: s, writeMu: make(chan struct{}, 1)}
	entries, err := ownFiles(s.cfg.FS, s.cfg.Dir)
	if err != nil {
		return nil, err
	}
	newest, last := "", uint64(0)
	for _, entry := range entries { // sorted by name, which is by term and then by index
		if !strings.HasSuffix(entry.Name(), snapshotSuffix) {
			continue
		}
		_, index, serial, err := parseSnapshotName(entry.Name())
		if err != nil {
			return nil, fmt.Errorf("snapshot %s: %w", entry.Name(), err)
		}
		k.serial = max(k.serial, serial)
		older := entry.Name()
		if newest == "" || index >= last {
			older, newest, last = newest, entry.Name(), index
		}
		if older != "" {
			k.toRemove = append(k.toRemove, filepath.Join(s.cfg.Dir, older))
		}
	}
	if newest != "" {
		if k.latest, err = k.read(filepath.Join(s.cfg.Dir, newest)); err != nil {
			return nil, fmt.Errorf("snapshot %s: %w", newest, err)
		}
	}
	k.toRemove = s.remove(k.toRemove) // left by a crash
	return k, nil
}

func parseSnapshotName(name string) (term, index, serial uint64, err error) {
	_, err = fmt.Sscanf(name, "%016x-%016x-%08x"+snapshotSuffix, &term, &index, &serial)
	if err != nil || snapshotName(term, index, serial) != name {
		return 0, 0, 0, fmt.Errorf("%w: its name", ErrDamaged)
	}
	return term, index, serial, nil
}

func snapshotName(term, index, serial uint64) string {
	return fmt.Sprintf("%016x-%016x-%08x%s", term, index, serial, snapshotSuffix)
}

// newest returns the position of the newest snapshot, or zero if there is none.
func (k *Snapshots) newest() Snapshot {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.latest == nil {
		return Snapshot{}
	}
	return Snapshot{k.latest.meta.Index, k.latest.meta.Term}
}

// read verifies a finished snapshot, and checks that its file name matches its metadata.
func (k *Snapshots) read(name string) (*snapshotFile, error) {
	base := filepath.Base(name)
	term, index, _, err := parseSnapshotName(base)
	if err != nil {
		return nil, err
	}
	file, err := k.verify(name, k.store.cfg.CheckSnapshot, checksum.New(), func(sum, end []byte, sign Signer) bool {
		want := sign.apply([sha256.Size]byte(sum))
		return bytes.Equal(end, want[:])
	})
	if err != nil {
		return nil, err
	}
	if file.meta.Term != term || file.meta.Index != index {
		return nil, fmt.Errorf("%w: it is of another entry", ErrDamaged)
	}
	file.meta.ID = strings.TrimSuffix(base, snapshotSuffix)
	return file, nil
}

// verify reads a whole snapshot file. It checks the identity, and passes the content to check, unless that is nil.
// It writes everything but the file's last 32 bytes to sum, and calls valid with the result and those bytes.
func (k *Snapshots) verify(
	name string, check func(io.Reader, Snapshot) error, sum hash.Hash, valid func(sum, end []byte, sign Signer) bool,
) (*snapshotFile, error) {
	f, err := k.store.cfg.FS.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	meta, from, sign, err := decodeMeta(io.TeeReader(f, sum), k.store.self, k.store.signerOf)
	if err != nil {
		return nil, err
	}
	meta.Size = info.Size() - from - sha256.Size
	if meta.Size < 0 {
		return nil, fmt.Errorf("%w: short", ErrDamaged)
	}
	content := &checkedReader{from: io.TeeReader(io.LimitReader(f, meta.Size), sum), check: func() error {
		end, err := io.ReadAll(f)
		if err == nil && !valid(sum.Sum(nil), end, sign) {
			return fmt.Errorf("%w: checksum", ErrDamaged)
		}
		return err
	}}
	var refused error
	if check != nil {
		refused = check(content, Snapshot{meta.Index, meta.Term})
	}
	if _, err := io.Copy(io.Discard, content); err != nil {
		return nil, err
	}
	switch {
	case errors.Is(refused, cloakroom.ErrNoKey):
		return nil, fmt.Errorf("open: %w", refused)
	case refused != nil:
		return nil, fmt.Errorf("%w: open: %w", ErrDamaged, refused)
	}
	return &snapshotFile{name: name, meta: *meta, from: from}, nil
}

// checkedReader returns io.EOF only if check then succeeds. It repeats its first error.
type checkedReader struct {
	from  io.Reader
	check func() error
	err   error
}

func (r *checkedReader) Read(p []byte) (n int, _ error) {
	if r.err != nil {
		return 0, r.err
	}
	n, r.err = r.from.Read(p)
	if r.err == io.EOF {
		if err := r.check(); err != nil {
			r.err = err
		}
	}
	return n, r.err
}

func encodeMeta(meta *raft.SnapshotMeta, id Identity, sign Signer) []byte {
	text, err := json.Marshal(snapshotMeta{Replica: id.hash(), Index: meta.Index, Term: meta.Term,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigIndex: meta.ConfigurationIndex})
	if err != nil {
		panic(err) // bytes and numbers always marshal
	}
	head := binary.LittleEndian.AppendUint32([]byte(sign.magic(snapshotMagic)), uint32(len(text)))
	return append(head, text...)
}

// decodeMeta reads the part of a snapshot file that precedes the content. It returns the metadata, the
// length of that part, and the file's Signer.
func decodeMeta(r io.Reader, id Identity, signed func(magic, plain string) (Signer, error)) (meta *raft.SnapshotMeta, length int64, sign Signer, err error) {
	defer func() {
		if recover() != nil { // raft.DecodeConfiguration panics on malformed input
			err = fmt.Errorf("%w: configuration", ErrDamaged)
		}
	}()
	head := make([]byte, len(snapshotMagic)+4)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, 0, nil, eofAsDamage(err)
	}
	if sign, err = signed(string(head[:len(snapshotMagic)]), snapshotMagic); err != nil {
		return nil, 0, nil, err
	}
	n := binary.LittleEndian.Uint32(head[len(snapshotMagic):])
	if string(head[:len(snapshotMagic)]) != sign.magic(snapshotMagic) || n > maxMeta {
		return nil, 0, nil, fmt.Errorf("%w: head", ErrDamaged)
	}
	text := make([]byte, n)
	if _, err := io.ReadFull(r, text); err != nil {
		return nil, 0, nil, eofAsDamage(err)
	}
	var m snapshotMeta
	if err := json.Unmarshal(text, &m); err != nil {
		return nil, 0, nil, fmt.Errorf("%w: meta data: %w", ErrDamaged, err)
	}
	if !bytes.Equal(m.Replica, id.hash()) {
		return nil, 0, nil, fmt.Errorf("%w: it is another replica's", ErrDamaged)
	}
	return &raft.SnapshotMeta{Version: 1, Index: m.Index, Term: m.Term,
		Configuration: raft.DecodeConfiguration(m.Configuration), ConfigurationIndex: m.ConfigIndex,
	}, int64(len(head) + len(text)), sign, nil
}

// eofAsDamage turns an early end of file into [ErrDamaged].
func eofAsDamage(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: short", ErrDamaged)
	}
	return err
}

// List implements raft.SnapshotStore: the newest one.
func (k *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.latest == nil {
		return nil, nil
	}
	meta := k.latest.meta
	return []*raft.SnapshotMeta{&meta}, nil
}

// Open implements raft.SnapshotStore. It returns the encrypted content. The file was verified when it was
// written or when the store was opened.
func (k *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.latest == nil || k.latest.meta.ID != id {
		return nil, nil, fmt.Errorf("open snapshot %s: not the newest", id)
	}
	f, err := k.store.cfg.FS.Open(k.latest.name)
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot %s: %w", id, err)
	}
	meta := k.latest.meta
	return &meta, &snapshotReader{Reader: io.NewSectionReader(f, k.latest.from, meta.Size), file: f}, nil
}

// snapshotReader reads the content of a snapshot's file.
type snapshotReader struct {
	io.Reader
	file disk.File
}

func (c *snapshotReader) Close() error { return c.file.Close() }

// Create implements raft.SnapshotStore.
func (k *Snapshots) Create(_ raft.SnapshotVersion, index, term uint64,
	config raft.Configuration, configIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if reason := k.store.writable(); reason != nil {
		return nil, reason
	}
	k.mu.Lock()
	k.serial++
	name := snapshotName(term, index, k.serial)
	k.mu.Unlock()
	w := &snapshotWriter{store: k, sum: checksum.New(), crc: crc32.NewIEEE(), sign: k.store.signer(), name: filepath.Join(k.store.cfg.Dir, name),
		meta: raft.SnapshotMeta{Version: 1, ID: strings.TrimSuffix(name, snapshotSuffix),
			Index: index, Term: term, Configuration: config, ConfigurationIndex: configIndex}}
	f, err := k.store.cfg.FS.Create(w.name + disk.TempSuffix)
	if err != nil {
		return nil, k.store.failed("create snapshot", err)
	}
	w.f = f
	if _, err := w.Write(encodeMeta(&w.meta, k.store.self, w.sign)); err != nil {
		return nil, errors.Join(err, w.Cancel())
	}
	return w, nil
}

// snapshotWriter is a snapshot being written.
type snapshotWriter struct {
	store *Snapshots
	f     disk.File // nil: closed
	sum   hash.Hash
	crc   hash.Hash // of the same bytes, for reading them back
	sign  Signer
	name  string
	meta  raft.SnapshotMeta
	dirty int  // bytes since the last fsync
	own   bool // see MarkOwn
}

// snapshotSyncBytes limits the data of a snapshot that other fsyncs on the same disk may have to wait for.
const snapshotSyncBytes = 4 << 20

// ID implements raft.SnapshotSink.
func (w *snapshotWriter) ID() string { return w.meta.ID }

// MarkOwn says that this process encrypts and signs the content itself. See [Config.CheckOwnSnapshot].
func (w *snapshotWriter) MarkOwn() { w.own = true }

func (w *snapshotWriter) Write(p []byte) (int, error) {
	n, err := w.f.Write(p)
	w.sum.Write(p[:n])
	w.crc.Write(p[:n])
	w.dirty += n
	if err == nil && w.dirty >= snapshotSyncBytes {
		w.dirty, err = 0, w.f.Sync()
	}
	if err != nil {
		return n, w.store.store.failed("write snapshot", err)
	}
	return n, nil
}

// Cancel implements raft.SnapshotSink.
func (w *snapshotWriter) Cancel() error {
	if w.f == nil {
		return nil
	}
	err := w.f.Close()
	w.f = nil
	if gone := w.store.store.cfg.FS.Remove(w.name + disk.TempSuffix); gone != nil && !errors.Is(gone, fs.ErrNotExist) {
		err = errors.Join(err, gone)
		w.removeLater(w.name + disk.TempSuffix)
	}
	return err
}

// removeLater records a file for [Store.Forgotten] to remove.
func (w *snapshotWriter) removeLater(name string) {
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	w.store.abandonedTemps = append(w.store.abandonedTemps, name)
}

// Close implements raft.SnapshotSink: it makes the snapshot the newest, durably.
// One that is older than the newest is refused.
func (w *snapshotWriter) Close() error {
	if w.f == nil {
		return fs.ErrClosed
	}
	w.store.writeMu <- struct{}{}
	defer func() { <-w.store.writeMu }()
	return w.commit()
}

// commit is Close for a caller that holds writeMu.
func (w *snapshotWriter) commit() error {
	k := w.store
	if newest := k.newest(); newest.Index > w.meta.Index {
		return errors.Join(fmt.Errorf("snapshot at %d: %w", w.meta.Index, errOlder), w.Cancel())
	}
	file, err := w.finish()
	if err != nil {
		return errors.Join(err, w.Cancel())
	}
	k.mu.Lock()
	old := k.latest
	k.latest = file
	k.mu.Unlock()
	if old != nil {
		k.toRemove = k.store.remove(append(k.toRemove, old.name))
	}
	return nil
}

// finish makes the file durable, checks it, and gives it its name.
func (w *snapshotWriter) finish() (*snapshotFile, error) {
	s := w.store.store
	end := w.sign.apply([sha256.Size]byte(w.sum.Sum(nil)))
	if _, err := w.f.Write(end[:]); err != nil {
		return nil, s.failed("write snapshot", err)
	}
	if err := w.f.Sync(); err != nil {
		return nil, s.failed("write snapshot", err)
	}
	check := s.cfg.CheckSnapshot
	if w.own && s.cfg.CheckOwnSnapshot != nil {
		check = s.cfg.CheckOwnSnapshot
	}
	// This read looks for faults of the disk, so a CRC will do. If somebody changes the file on purpose, its signed checksum fails.
	file, err := w.store.verify(w.name+disk.TempSuffix, check, crc32.NewIEEE(), func(crc, stored []byte, _ Signer) bool {
		return bytes.Equal(crc, w.crc.Sum(nil)) && bytes.Equal(stored, end[:])
	})
	if err == nil && !bytes.Equal(encodeMeta(&file.meta, s.self, w.sign), encodeMeta(&w.meta, s.self, w.sign)) {
		err = fmt.Errorf("%w: meta data", ErrDamaged)
	}
	if err != nil {
		return nil, fmt.Errorf("check snapshot: %w", err)
	}
	file.name, file.meta.ID = w.name, w.meta.ID
	err = w.f.Close()
	w.f = nil
	if err == nil {
		err = s.cfg.FS.Rename(w.name+disk.TempSuffix, w.name)
	}
	if err == nil {
		err = syncDir(s.cfg.FS, s.cfg.Dir)
	}
	if err != nil {
		w.removeLater(w.name + disk.TempSuffix)
		return nil, s.failed("finish snapshot", err)
	}
	return file, nil
}

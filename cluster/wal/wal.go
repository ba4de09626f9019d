// Package wal stores a replica's Raft log, term, vote and newest snapshot in one folder on disk. The
// caller encrypts entries and snapshots before it passes them in.
//
// [Create] makes a new folder, and [Open] opens an existing one after checking all of it. Both return a
// [Store], for use as the store of package replica. [Store.Headers] lists the entries, and [Store.GetLogs]
// reads them. Writes are durable when they return. An error that matches syscall.ENOSPC means that nothing
// was written; after any other disk error, close the store and open it again.
//
// A folder that has lost or changed any acknowledged data is damaged ([ErrDamaged]), and its replica's
// identity must never be used again. Move the folder away with [SetAside], and join the group with a new
// identity. [Read] gets the content of an old or retired folder for recovery.
//
// A Store is safe for concurrent use. DESIGN.md describes the files, and what a crash may leave of them.
package wal

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync/atomic"

	"cloakroom/cluster/disk"

	"github.com/hashicorp/raft"
)

var (
	// ErrDamaged means that the folder lacks acknowledged data, or cannot be trusted to have it. The
	// replica's [Identity] is then retired, and must never be used again: set the folder aside ([SetAside])
	// and join with a new one.
	ErrDamaged = errors.New("the log on disk is damaged")
	// ErrNone means that the folder holds no replica. None was created, or a crash interrupted Create.
	ErrNone = errors.New("no replica in the folder")
)

// Identity names the replica that owns a folder. ID and Addr must not be reused once its log is lost.
type Identity struct {
	Group      string `json:"group"`
	Generation uint32 `json:"generation"`
	ID         string `json:"id"`
	Addr       string `json:"addr"`
}

// Snapshot identifies a snapshot by its position in the log.
type Snapshot struct {
	Index, Term uint64 // position of the last entry in the snapshot
}

// Position is a term and an index that a replica is known to have reached.
type Position struct {
	Term  uint64 // the replica's current term
	Index uint64 // index of a committed entry
}

// Config configures a [Store].
type Config struct {
	FS  disk.FS
	Dir string // used only by this replica; its parent must exist
	// Identity is the replica that owns the folder. If it is zero, Open accepts any identity. Otherwise
	// another identity is damage, since the folder must have been copied.
	Identity Identity
	// Boot numbers this start of the node, and only grows. Open refuses a folder that a later boot has
	// opened, since the node's own files must then be an old copy.
	Boot uint64
	// Seen is the latest boot that opened the folder, as the caller recorded it elsewhere after Open
	// returned. 0 means unknown. A folder with an earlier boot was restored from a copy, which is damage.
	Seen uint64
	// Reached is the position that other nodes know this log to have reached. A folder that is behind
	// it was restored from a copy, which is damage.
	Reached Position

	// Check verifies an encrypted command. Open calls it for each command in the log, in order, including
	// those that the snapshot covers. An error is damage, unless it wraps [cloakroom.ErrNoKey]: then the
	// caller's keys are too old, and the log is left as it is. If Check is nil, only checksums are checked.
	Check func(index uint64, entry []byte) error
	// CheckSnapshot returns an error if an encrypted snapshot cannot be decrypted. It must check the signature of a new one.
	// It is called by Open, and for each new snapshot before the older one is removed. If it is nil, only
	// checksums are checked. r returns io.EOF only if the file's checksum is right.
	CheckSnapshot func(r io.Reader, of Snapshot) error
	// CheckOwnSnapshot, if set, replaces CheckSnapshot for a new snapshot that this process has encrypted and signed itself.
	// It need not check the signature, because the file is compared with what was written.
	CheckOwnSnapshot func(r io.Reader, of Snapshot) error

	// Sign signs and verifies checksums. Without it, a signed folder cannot be opened. Signed makes Create
	// make a signed folder, and makes Open treat an unsigned one as damaged. See [Store.Sign].
	Sign   Signer
	Signed bool

	SegmentSize int    // bytes of one file of the log; default 1 MiB
	Floor       uint64 // free bytes under which the store is [Store.Full]; default 256 MiB
	Logger      *slog.Logger
}

const (
	// A log takes up to two segments more than its entries. With 16 shards and the directory, a node has seventeen logs.
	defaultSegment = 1 << 20
	minSegment     = 4 << 10
)

// DefaultFloor is the default of [Config.Floor].
const DefaultFloor = 256 << 20

// check fills in defaults and reports all invalid settings.
func (c *Config) check() error {
	if c.SegmentSize == 0 {
		c.SegmentSize = defaultSegment
	}
	if c.Floor == 0 {
		c.Floor = DefaultFloor
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	var faults []error
	fault := func(bad bool, text string) {
		if bad {
			faults = append(faults, errors.New("wal: "+text))
		}
	}
	fault(c.FS == nil, "FS is missing")
	fault(c.Dir == "", "Dir is missing")
	fault(c.Boot == 0, "Boot is 0")
	fault(c.Signed && c.Sign == nil, "Sign is missing")
	fault(c.SegmentSize < minSegment, fmt.Sprintf("SegmentSize is under %d bytes", minSegment))
	return errors.Join(faults...)
}

// Store is the open folder of a replica. Only that replica may use it.
type Store struct {
	cfg    Config
	self   Identity
	signed atomic.Bool // all checksums are signed
	log    *log
	term   *termFile
	mark   *marker
	snaps  *Snapshots

	quickHash func(rec []byte) uint64

	retired  atomic.Pointer[error]
	writeErr atomic.Pointer[error] // the disk error that stops all writes until the store is opened again
}

// Create creates the folder of a new replica and opens it. It removes the files of an earlier Create that
// a crash interrupted. It fails if the folder already holds a replica.
func Create(cfg Config) (*Store, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if cfg.Identity.ID == "" || cfg.Identity.Addr == "" || cfg.Identity.Generation == 0 {
		return nil, errors.New("wal: Identity is incomplete")
	}
	if err := create(&cfg); err != nil {
		return nil, fmt.Errorf("make replica folder %s: %w", cfg.Dir, err)
	}
	return Open(cfg)
}

// Open reads and checks a replica's whole folder, and opens it for writing. It returns [ErrNone] if the
// folder holds no replica, and [ErrDamaged] if the replica must be replaced. After any other error, the
// caller may try again later.
func Open(cfg Config) (*Store, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	s := &Store{cfg: cfg, quickHash: newQuickHash()}
	err := s.open()
	if err == nil {
		err = syncDirAndParent(cfg.FS, cfg.Dir)
	}
	if err != nil {
		if s.mark != nil {
			s.mark.halt()
		}
		s.closeFiles()
		return nil, fmt.Errorf("open replica folder %s: %w", cfg.Dir, classifyReadError(cfg.FS, cfg.Dir, err))
	}
	return s, nil
}

// open reads, checks and repairs the folder. It updates identity.json last, so that the file records only
// a boot that could use the folder.
func (s *Store) open() error {
	label, err := readLabel(s.cfg.FS, s.cfg.Dir, s.cfg.Sign)
	if err != nil {
		return err
	}
	if err := label.validate(&s.cfg); err != nil {
		return err
	}
	s.signed.Store(label.Format == formatSigned)
	if s.signed.Load() && s.cfg.Sign == nil {
		return errNoSigner
	}
	s.self = label.Identity
	if err := checkNotRetired(s.cfg.FS, s.cfg.Dir); err != nil {
		return err
	}
	if err := removeTemps(s.cfg.FS, s.cfg.Dir); err != nil {
		return err
	}
	if s.term, err = openTerm(s); err != nil {
		return err
	}
	if s.snaps, err = openSnapshots(s); err != nil {
		return err
	}
	if s.mark, err = openMark(s); err != nil {
		return err
	}
	if s.log, err = openLog(s); err != nil {
		return err
	}
	if err := s.checkReached(s.cfg.Reached); err != nil {
		return err
	}
	if label.Boot != s.cfg.Boot {
		label.Boot = s.cfg.Boot
		return writeLabel(s.cfg.FS, s.cfg.Dir, label, s.cfg.Sign)
	}
	return nil
}

// checkReached returns [ErrDamaged] if the folder's term or last index is below want.
func (s *Store) checkReached(want Position) error {
	_, last := s.log.span()
	has := Position{Term: s.term.now.term, Index: max(last, s.snaps.newest().Index)}
	if has.Term < want.Term || has.Index < want.Index {
		return fmt.Errorf("%w: it is at term %d and entry %d, and was at term %d and entry %d before: it is an old copy",
			ErrDamaged, has.Term, has.Index, want.Term, want.Index)
	}
	return nil
}

// syncDirAndParent makes the names in a folder durable, and the folder's own name. The process that
// created them may have died before it synced them.
func syncDirAndParent(fsys disk.FS, dir string) error {
	return errors.Join(fsys.SyncDir(dir), fsys.SyncDir(filepath.Dir(dir)))
}

// Snapshots returns the folder's snapshot store.
func (s *Store) Snapshots() raft.SnapshotStore { return s.snaps }

// Full reports whether the disk has less than [Config.Floor] bytes free, or its free space is unknown.
// Only urgent writes, and writes that free space, should be made then.
func (s *Store) Full() bool { return !s.Fits(0) }

// Fits reports whether size bytes can be written before the store is [Store.Full].
func (s *Store) Fits(size int64) bool {
	free, err := s.cfg.FS.Free(s.cfg.Dir)
	return err == nil && free >= s.cfg.Floor+uint64(size)
}

// Retired returns why the replica's [Identity] must not be used any more, or nil if it may be used.
func (s *Store) Retired() error {
	if reason := s.retired.Load(); reason != nil {
		return *reason
	}
	return nil
}

// writable returns nil if the store accepts writes, and otherwise the reason why it does not.
func (s *Store) writable() error {
	if reason := s.writeErr.Load(); reason != nil {
		return *reason
	}
	return s.Retired()
}

// retire records that the log cannot be trusted, so that the replica never rejoins its group under the same
// [Identity]. It records that in memory, and on disk if it can. It keeps and returns the first reason.
func (s *Store) retire(reason error) error {
	if !s.retired.CompareAndSwap(nil, &reason) {
		return *s.retired.Load()
	}
	s.cfg.Logger.Error("a replica's log on disk cannot be trusted, so the replica must be replaced", "group", s.self.Group, "replica", s.self.ID, "error", reason)
	if err := noteRetired(s.cfg.FS, s.cfg.Dir, reason); err != nil {
		s.cfg.Logger.Error("cannot mark a replica's log on disk as unusable", "group", s.self.Group, "replica", s.self.ID, "error", err)
	}
	return reason
}

// Close saves the mark, which is the position up to which the log is known to be durable, and closes the files.
// It must not run concurrently with other methods.
func (s *Store) Close() error {
	s.mark.halt()
	var err error
	if s.writable() == nil {
		err = s.mark.flush()
	}
	return errors.Join(err, s.closeFiles())
}

func (s *Store) closeFiles() error {
	var faults []error
	if s.log != nil {
		faults = append(faults, s.log.close())
	}
	if s.mark != nil {
		faults = append(faults, s.mark.file.close())
	}
	if s.term != nil {
		faults = append(faults, s.term.file.close())
	}
	return errors.Join(faults...)
}

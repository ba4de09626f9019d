package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"cloakroom/cluster/disk"

	"github.com/hashicorp/raft"
)

// ReadIdentity returns the identity in a folder, even a retired one. It checks no signature, so trust the result
// only once [Read] has succeeded.
func ReadIdentity(fsys disk.FS, dir string) (Identity, error) {
	l, err := readLabel(fsys, dir, nil)
	return l.Identity, err
}

// Signed returns [ErrDamaged] unless the folder's checksums are all signed.
func Signed(cfg Config) error {
	l, err := readLabel(cfg.FS, cfg.Dir, cfg.Sign)
	if err == nil && l.Format != formatSigned {
		return errUnsigned
	}
	return err
}

// Read reads a folder's content for recovery, without using its identity or writing anything. It passes
// the newest snapshot to cfg.CheckSnapshot, and every later command, committed or not, to cfg.Check. It
// returns the position of the last entry.
//
// The folder may be an old copy or retired. Apart from that, log and snapshot are checked as by [Open].
// After an error, the caller must discard all that the callbacks received.
func Read(cfg Config) (last Snapshot, err error) {
	cfg.FS, cfg.Boot = readOnly{cfg.FS}, 1
	if err := cfg.check(); err != nil {
		return last, err
	}
	apply := cfg.Check
	cfg.Check = nil
	r, err := (&Store{cfg: cfg, quickHash: newQuickHash()}).readAll()
	if err != nil {
		return last, fmt.Errorf("read replica folder %s: %w", cfg.Dir, err)
	}
	if last = r.store.snaps.newest(); r.abandoned(last) {
		return last, nil
	}
	_, end := r.span()
	err = r.store.readLogs(r.live, last.Index+1, end, func(entry *raft.Log) error {
		if entry.Type == raft.LogCommand {
			if err := apply(entry.Index, entry.Data); err != nil {
				return fmt.Errorf("entry %d: %w", entry.Index, err)
			}
		}
		last = Snapshot{entry.Index, entry.Term}
		return nil
	})
	if err != nil {
		return last, fmt.Errorf("read replica folder %s: %w", cfg.Dir, err)
	}
	return last, nil
}

// readAll reads and checks identity.json, the snapshot, the durability mark and the segments.
func (s *Store) readAll() (*recovery, error) {
	label, err := readLabel(s.cfg.FS, s.cfg.Dir, s.cfg.Sign)
	if err != nil {
		return nil, err
	}
	s.self = label.Identity
	s.signed.Store(label.Format == formatSigned)
	switch {
	case s.cfg.Signed && !s.signed.Load():
		return nil, errUnsigned
	case s.signed.Load() && s.cfg.Sign == nil:
		return nil, errNoSigner
	}
	if s.snaps, err = openSnapshots(s); err != nil {
		return nil, err
	}
	file, at, err := readMark(s)
	if err != nil {
		return nil, err
	}
	s.mark = &marker{want: at, written: at}
	r, _, err := readSegments(s)
	return r, errors.Join(err, file.close())
}

// readMark opens the file of the durability mark (see [marker]), and returns the file and the position that it holds.
func readMark(s *Store) (*slots, position, error) {
	file, value, err := openSlots(s, filepath.Join(s.cfg.Dir, markName))
	switch {
	case err != nil:
		return nil, position{}, fmt.Errorf("mark: %w", missingAsDamage(err))
	case len(value) == 0:
		return file, position{}, nil
	case len(value) != 16:
		return nil, position{}, errors.Join(fmt.Errorf("%w: mark", ErrDamaged), file.close())
	}
	return file, position{binary.LittleEndian.Uint64(value), binary.LittleEndian.Uint64(value[8:])}, nil
}

// readOnly is a file system that keeps the code shared with Open from changing or removing files.
type readOnly struct{ disk.FS }

func (r readOnly) Edit(name string) (disk.File, error) { return r.Open(name) }
func (readOnly) Remove(string) error                   { return fs.ErrPermission }

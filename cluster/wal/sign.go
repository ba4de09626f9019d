package wal

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Signer returns the MAC of a checksum, which only a holder of the keys can compute. A file's magic says
// whether its checksums are signed. If identity.json says that a folder is signed, all its files must be.
type Signer func(sum [sha256.Size]byte) [sha256.Size]byte

// apply returns the checksum as it is stored in a file: signed, or unchanged if s is nil.
func (s Signer) apply(sum [sha256.Size]byte) [sha256.Size]byte {
	if s == nil {
		return sum
	}
	return s(sum)
}

// magic returns the magic of a file written with s, given the magic of an unsigned file.
func (s Signer) magic(plain string) string {
	if s == nil {
		return plain
	}
	return plain[:len(plain)-1] + "2"
}

func unkeyed(sum [sha256.Size]byte) [sha256.Size]byte { return sum }

var (
	errUnsigned = fmt.Errorf("%w: its checksums are not signed", ErrDamaged)
	errNoSigner = errors.New("its checksums are signed, and there are no keys to check them")
)

// signerOf returns the Signer of a file with the given magic, or nil if the file is unsigned. plain is
// the magic of an unsigned file. An unsigned file in a signed folder is an error.
func (s *Store) signerOf(magic, plain string) (Signer, error) {
	switch {
	case magic == plain && s.signed.Load():
		return nil, errUnsigned
	case magic == plain:
		return nil, nil
	case magic != Signer(unkeyed).magic(plain):
		return nil, fmt.Errorf("%w: magic", ErrDamaged)
	case s.cfg.Sign == nil:
		return nil, errNoSigner
	}
	return s.cfg.Sign, nil
}

// signer returns the Signer for new files, or nil if the folder is not signed.
func (s *Store) signer() Signer {
	if s.signed.Load() {
		return s.cfg.Sign
	}
	return nil
}

// Signed reports whether all checksums in the folder are signed.
func (s *Store) Signed() bool { return s.signed.Load() }

// Sign converts an unsigned folder into a signed one, by writing all its content again. If a crash
// interrupts it, the folder opens as an unsigned one, which may contain signed files. No other method
// changes whether a folder is signed.
func (s *Store) Sign() error {
	if s.cfg.Sign == nil {
		return nil
	}
	s.log.writeMu <- struct{}{}
	defer func() { <-s.log.writeMu }()
	if s.signed.Load() { // checked under the lock, since a concurrent Sign sets the flag early and clears it if it fails
		return nil
	}
	s.snaps.writeMu <- struct{}{}
	defer func() { <-s.snaps.writeMu }()
	s.mark.writeMu <- struct{}{}
	defer func() { <-s.mark.writeMu }()
	s.term.writeMu <- struct{}{}
	defer func() { <-s.term.writeMu }()
	if reason := s.writable(); reason != nil {
		return reason
	}
	s.signed.Store(true)
	err := s.signAll()
	if err != nil {
		s.signed.Store(false)
		return fmt.Errorf("sign the log: %w", err)
	}
	return nil
}

func (s *Store) signAll() error {
	if err := s.snaps.sign(); err != nil {
		return err
	}
	if err := s.log.sign(); err != nil {
		return err
	}
	for _, file := range []*slots{s.mark.file, s.term.file} {
		file.sign = s.cfg.Sign
	}
	s.mark.mu.Lock()
	at := s.mark.written
	s.mark.mu.Unlock()
	if err := s.mark.file.putBoth(at.encode()); err != nil {
		return s.failed("write mark", err)
	}
	s.term.mu.Lock()
	now := s.term.now
	s.term.mu.Unlock()
	if err := s.term.file.putBoth(now.encode()); err != nil {
		return s.failed("write term", err)
	}
	s.log.toRemove, s.snaps.toRemove = s.remove(s.log.toRemove), s.remove(s.snaps.toRemove)
	if left := len(s.log.toRemove) + len(s.snaps.toRemove); left > 0 { // a signed label promises that no unsigned file is left
		return fmt.Errorf("%d files without signed checksums can't be removed now", left)
	}
	return writeLabel(s.cfg.FS, s.cfg.Dir, label{Format: formatSigned, Identity: s.self, Boot: s.cfg.Boot}, s.cfg.Sign)
}

// sign copies all entries into one new, signed segment. The caller holds writeMu.
func (l *log) sign() error {
	var logs []*raft.Log
	for i, g := range l.live {
		content, err := l.store.cfg.FS.ReadFile(g.name)
		if err != nil {
			return err
		}
		records, _ := scan(content, g)
		for j := range records {
			if i+1 < len(l.live) && records[j].Index >= l.live[i+1].base {
				break
			}
			logs = append(logs, &records[j].Log)
		}
	}
	first, last := l.span()
	for len(logs) > 0 && logs[0].Index < first {
		logs = logs[1:]
	}
	if last == 0 {
		return l.roll(l.store.snaps.newest().Index+1, false, nil)
	}
	if len(logs) == 0 || logs[0].Index != first || logs[len(logs)-1].Index != last {
		return l.store.retire(fmt.Errorf("%w: the files do not hold entries %d to %d", ErrDamaged, first, last))
	}
	return l.roll(first, false, logs)
}

// sign copies the newest snapshot into a new, signed file. The caller holds writeMu.
func (k *Snapshots) sign() error {
	k.mu.Lock()
	old := k.latest
	k.mu.Unlock()
	if old == nil {
		return nil
	}
	_, content, err := k.Open(old.meta.ID)
	if err != nil {
		return err
	}
	defer content.Close()
	to, err := k.Create(1, old.meta.Index, old.meta.Term, old.meta.Configuration, old.meta.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	w := to.(*snapshotWriter)
	if _, err := io.Copy(w, content); err != nil {
		return errors.Join(err, w.Cancel())
	}
	return w.commit()
}

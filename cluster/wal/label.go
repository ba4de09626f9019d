package wal

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"cloakroom/cluster/disk"
)

// The names of a folder's files, other than segments and snapshots.
const (
	labelName   = "identity.json" // names the replica; a folder without it holds no replica
	termName    = "term"
	markName    = "mark"
	retiredName = "retired" // exists only if the replica must be replaced, and holds the reason
)

const (
	format       = 1
	formatSigned = 2 // all checksums in the folder are signed, this file's too
)

// label is the content of identity.json. The file has one line of JSON, and one line with the SHA-256 of
// the first in hex.
type label struct {
	Format int `json:"format"`
	Identity
	Boot uint64 `json:"boot"` // the latest boot that opened the folder
}

func encodeLabel(l label, sign Signer) []byte {
	line, err := json.Marshal(l)
	if err != nil {
		panic(err) // strings and numbers always marshal
	}
	if l.Format == format {
		sign = nil
	}
	sum := sign.apply(sha256.Sum256(line))
	return fmt.Appendf(line, "\n%x\n", sum)
}

// decodeLabel is the inverse of encodeLabel. If sign is nil, the checksum of a signed label is not checked.
func decodeLabel(data []byte, sign Signer) (label, error) {
	var l label
	line, rest, _ := bytes.Cut(data, []byte("\n"))
	if err := json.Unmarshal(line, &l); err != nil {
		return l, fmt.Errorf("%w: %s: %w", ErrDamaged, labelName, err)
	}
	fits := func(by Signer) bool {
		sum := by.apply(sha256.Sum256(line))
		return string(rest) == hex.EncodeToString(sum[:])+"\n"
	}
	again, err := json.Marshal(l)
	if err != nil {
		panic(err) // strings and numbers always marshal
	}
	known := l.Format == format || l.Format == formatSigned
	switch {
	case known && !bytes.Equal(again, line):
		return l, fmt.Errorf("%w: %s is not as it was written", ErrDamaged, labelName)
	case l.Format == formatSigned && sign == nil:
		return l, nil
	case l.Format == format && !fits(nil), l.Format == formatSigned && !fits(sign), !fits(nil) && !fits(sign):
		return l, fmt.Errorf("%w: checksum of %s", ErrDamaged, labelName)
	case !known:
		return l, fmt.Errorf("%s has format %d, this version knows %d and %d", labelName, l.Format, format, formatSigned)
	}
	return l, nil
}

func readLabel(fsys disk.FS, dir string, sign Signer) (label, error) {
	data, err := fsys.ReadFile(filepath.Join(dir, labelName))
	if errors.Is(err, fs.ErrNotExist) {
		return label{}, ErrNone
	}
	if err != nil {
		return label{}, err
	}
	return decodeLabel(data, sign)
}

func writeLabel(fsys disk.FS, dir string, l label, sign Signer) error {
	return disk.Replace(fsys, filepath.Join(dir, labelName), encodeLabel(l, sign))
}

// validate rejects a folder that lacks required signatures, belongs to another replica, or has a boot
// number that is older or newer than the node expects.
func (l *label) validate(cfg *Config) error {
	if cfg.Signed && l.Format != formatSigned {
		return errUnsigned
	}
	if cfg.Identity != (Identity{}) && cfg.Identity != l.Identity {
		return fmt.Errorf("%w: the folder is replica %s of %s, generation %d", ErrDamaged, l.ID, l.Group, l.Generation)
	}
	if l.Boot > cfg.Boot {
		return fmt.Errorf("%w: used at boot %d, this is boot %d: the node's folder is an old copy", ErrDamaged, l.Boot, cfg.Boot)
	}
	if l.Boot < cfg.Seen {
		return fmt.Errorf("%w: last used at boot %d, it was at boot %d: the folder is an old copy", ErrDamaged, l.Boot, cfg.Seen)
	}
	return nil
}

// Inspect returns the identity in a folder and the latest boot that opened it, without opening the store.
// It returns [ErrNone] if the folder holds no replica, and [ErrDamaged] if the identity is unreadable or
// retired. Inspect checks no signature, so trust its result for a signed folder only once Open has succeeded.
func Inspect(fsys disk.FS, dir string) (Identity, uint64, error) {
	l, err := readLabel(fsys, dir, nil)
	if err == nil {
		err = checkNotRetired(fsys, dir)
	}
	if err != nil {
		return Identity{}, 0, fmt.Errorf("look at replica folder %s: %w", dir, classifyReadError(fsys, dir, err))
	}
	return l.Identity, l.Boot, nil
}

// create creates the folder and its files, identity.json last.
func create(cfg *Config) error {
	if _, err := readLabel(cfg.FS, cfg.Dir, cfg.Sign); !errors.Is(err, ErrNone) {
		if err == nil {
			err = fs.ErrExist
		}
		return err
	}
	if err := removeFolder(cfg.FS, cfg.Dir); err != nil {
		return err
	}
	if err := cfg.FS.MkdirAll(cfg.Dir); err != nil {
		return err
	}
	kind, sign := format, Signer(nil)
	if cfg.Signed {
		kind, sign = formatSigned, cfg.Sign
	}
	for _, name := range []string{termName, markName} {
		if err := createSlots(cfg.FS, filepath.Join(cfg.Dir, name), sign); err != nil {
			return err
		}
	}
	if err := writeLabel(cfg.FS, cfg.Dir, label{Format: kind, Identity: cfg.Identity, Boot: cfg.Boot}, sign); err != nil {
		return err
	}
	return cfg.FS.SyncDir(filepath.Dir(cfg.Dir))
}

// checkNotRetired returns [ErrDamaged] if the folder is marked as unusable; see [Retire].
func checkNotRetired(fsys disk.FS, dir string) error {
	reason, err := fsys.ReadFile(filepath.Join(dir, retiredName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%w: retired: %s", ErrDamaged, bytes.TrimSpace(reason))
}

// Remove permanently removes a replica's folder. It removes identity.json first, so that the files left
// by a crash do not count as a replica.
func Remove(fsys disk.FS, dir string) error {
	failed := func(err error) error { return fmt.Errorf("remove %s: %w", dir, err) }
	if _, err := fsys.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := fsys.Remove(filepath.Join(dir, labelName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return failed(err)
	}
	if err := fsys.SyncDir(dir); err != nil {
		return failed(err)
	}
	if err := removeFolder(fsys, dir); err != nil {
		return failed(err)
	}
	if err := fsys.SyncDir(filepath.Dir(dir)); err != nil {
		return failed(err)
	}
	return nil
}

// Stamp records a boot number in a replica's folder, as Open does, without opening the store. That lets a
// node record its start in all its folders before it uses any of them.
func Stamp(fsys disk.FS, dir string, boot uint64, sign Signer) error {
	l, err := readLabel(fsys, dir, sign)
	if err == nil && l.Boot < boot {
		l.Boot = boot
		err = writeLabel(fsys, dir, l, sign)
	}
	if err != nil {
		return fmt.Errorf("stamp %s: %w", dir, err)
	}
	return nil
}

// Retire records in a replica's folder that its [Identity] must not be used any more. It changes no other file.
func Retire(fsys disk.FS, dir string, reason error) error {
	if err := noteRetired(fsys, dir, reason); err != nil {
		return fmt.Errorf("retire %s: %w", dir, err)
	}
	return nil
}

func noteRetired(fsys disk.FS, dir string, reason error) error {
	return disk.Replace(fsys, filepath.Join(dir, retiredName), []byte(reason.Error()+"\n"))
}

// removeTemps removes the temporary files that a crash left behind.
func removeTemps(fsys disk.FS, dir string) error {
	entries, err := ownFiles(fsys, dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), disk.TempSuffix) {
			if err := fsys.Remove(filepath.Join(dir, entry.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// asideKept is how many set-aside folders are kept for later diagnosis. A node that founds a new cluster
// sets three aside in one parent folder.
const asideKept = 3

// AsideMark precedes the boot number in the name of a folder that was set aside.
const AsideMark = ".aside-"

// asideAt returns the boot number from the name of a folder that was set aside.
func asideAt(name string) string { return name[strings.LastIndex(name, AsideMark)+len(AsideMark):] }

// SetAside renames the folder of a retired identity to dir + ".aside-" + boot. The folder is never read
// again. Only the newest three set-aside folders in the parent are kept, whatever their original names,
// since each identity has a folder name of its own. It is not an error if dir does not exist.
func SetAside(fsys disk.FS, dir string, boot uint64) error {
	failed := func(err error) error { return fmt.Errorf("set %s aside: %w", dir, err) }
	parent := filepath.Dir(dir)
	to := fmt.Sprintf("%s%s%020d", filepath.Base(dir), AsideMark, boot)
	if _, err := fsys.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := fsys.RemoveAll(filepath.Join(parent, to)); err != nil { // it exists if dir was already set aside in this boot
		return failed(err)
	}
	if err := fsys.Rename(dir, filepath.Join(parent, to)); err != nil {
		return failed(err)
	}
	if err := fsys.SyncDir(parent); err != nil {
		return failed(err)
	}
	entries, err := fsys.ReadDir(parent)
	if err != nil {
		return failed(err)
	}
	var aside []string
	for _, entry := range entries {
		if name := entry.Name(); asideName.MatchString(name) && name != to {
			aside = append(aside, name)
		}
	}
	slices.SortFunc(aside, func(a, b string) int { return strings.Compare(asideAt(a), asideAt(b)) })
	aside = append(aside, to)
	for _, name := range aside[:max(0, len(aside)-asideKept)] {
		remove := fsys.RemoveAll // for a file or tree left by an unfinished founding
		if IsFolderName(name) {
			remove = func(dir string) error { return removeFolder(fsys, dir) }
		}
		if err := remove(filepath.Join(parent, name)); err != nil {
			return failed(err)
		}
	}
	return nil
}

package upcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"cloakroom/internal/osfile"
	"cloakroom/internal/wholefile"
	"cloakroom/node"
	"cloakroom/securemem"
)

// The names of the files and subfolders in the folder of 'cloakroom up'.
const (
	configFile  = "node.yaml"
	shareFile   = "share"
	dataDir     = "data"
	foundingDir = ".cloakroom-founding" // becomes dataDir
)

// AppBudget is the budget of the application's token. It is enough for a shop of 200,000 people in
// the hour of its import, when every login that finds no person also counts.
const AppBudget = "500000/1h"

// upFolder is a folder that this process has locked.
type upFolder struct {
	dir  string
	lock *os.File
}

// openUpFolder makes the folder if there is none, and locks it until Close. It writes nothing into
// it. The error is [node.ErrTaken] if another process has the lock.
func openUpFolder(dir string) (*upFolder, error) {
	if dir == "" {
		return nil, errors.New("the name of the folder is empty")
	}
	dir, err := filepath.Abs(dir) // the printed commands must work in any terminal
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make folder: %w", err)
	}
	lock, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("open folder: %w", err)
	}
	if err = osfile.Lock(lock); errors.Is(err, osfile.ErrLocked) {
		err = node.ErrTaken
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), lock.Close())
	}
	return &upFolder{dir, lock}, nil
}

// Close releases the lock.
func (f *upFolder) Close() error { return f.lock.Close() }

// Config returns the path of the node's configuration file.
func (f *upFolder) Config() string { return f.path(configFile) }

// Share returns where releases up to 0.12.0 wrote the share. Its owner may have moved the file elsewhere.
func (f *upFolder) Share() string { return f.path(shareFile) }

// Token returns the path of the token of app, operator, access or auditor.
func (f *upFolder) Token(principal string) string { return f.path(principal + ".token") }

// SaveCA writes the certificates that callers need for an API with internal TLS, and returns the path.
func (f *upFolder) SaveCA(pem []byte) (string, error) {
	return f.path("ca.pem"), wholefile.Replace(f.path("ca.pem"), 0o644, pem)
}

func (f *upFolder) path(name string) string { return filepath.Join(f.dir, name) }

// Founded reports whether the folder has a node's configuration, and is not half founded.
// It returns an error for a folder that holds something else.
func (f *upFolder) Founded() (bool, error) {
	entries, err := os.ReadDir(f.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("read folder: %w", err)
	}
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == "lost+found" || name == ".DS_Store" })
	switch {
	case len(names) == 0, slices.Contains(names, foundingDir) && !slices.Contains(names, dataDir):
		return false, nil
	case slices.Contains(names, configFile):
		return true, nil
	case slices.Contains(names, dataDir) && slices.Contains(names, "app.token"):
		return false, fmt.Errorf("%s has lost its %s: restore that file, or copy it from a new folder of `cloakroom up`", f.dir, configFile)
	}
	return false, fmt.Errorf("%s holds other files, such as %s: name a new or empty folder", f.dir, names[0])
}

// HasJoined reports whether the folder has a node that has no tokens, and no share beside them.
func (f *upFolder) HasJoined() bool {
	own := []string{f.Token("app"), f.Token("access"), f.Token("operator"), f.Share()}
	return exists(f.Config()) && !slices.ContainsFunc(own, exists)
}

// Found founds a single-person cluster. [upFolder.Founded] must have reported false. config is the
// text of the configuration file, and cfg names the node and its first schema. Found saves s, and writes the share
// to a new file at s.ShareFile. That comes last, so [upFolder.resumeFounding] can complete every attempt that has written one.
func (f *upFolder) Found(config []byte, cfg node.InitConfig, s settings) error {
	cfg.Folder, cfg.SinglePerson, cfg.AppBudgets = f.path(foundingDir), true, []string{AppBudget}
	cfg.KeepDumpable = true // the node hardens this process next, and its self-tests need /proc/self
	if err := f.resetFounding(); err != nil {
		return err
	}
	made, err := node.Init(cfg)
	if err != nil {
		return err
	}
	defer made.Close() // it only wipes memory
	s.Founding = made.Recovery
	errs := []error{s.save(), f.writeConfig(config)}
	for _, t := range made.Tokens {
		errs = append(errs, writeSecret(f.Token(t.Principal), t.Token))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	share, err := wholefile.Create(s.ShareFile)
	if err != nil {
		return err
	}
	if err := commitSecret(share, made.Shares[0]); err != nil {
		return err
	}
	return f.commit()
}

// resumeFounding completes the folder if an interrupted [upFolder.Found] has written the share at that path. Its owner may have
// copied the file since, so another attempt must not replace it.
func (f *upFolder) resumeFounding(share string) error {
	s, err := f.readSettings()
	if err != nil || s.Founding == "" {
		return err
	}
	if founded, err := f.Founded(); founded || err != nil || !exists(f.path(foundingDir)) {
		return nil // a later step reports err
	}
	if !isShareOf(share, s.Founding) {
		return nil
	}
	return f.commit()
}

// Restore is like [upFolder.Found], but builds the node from backups. The folder gets new tokens, and no share. Restore replaces
// a restore that has not finished, and returns [node.ErrNotEmpty] for any other node.
func (f *upFolder) Restore(config []byte, cfg node.RestoreConfig) (*node.PreparedRestore, error) {
	if node.RestoreIsReplaceable(f.path(dataDir)) {
		if err := errors.Join(os.Rename(f.path(dataDir), f.path(foundingDir)), osfile.SyncFolder(f.lock)); err != nil {
			return nil, err
		}
	}
	founded, err := f.Founded()
	if err != nil {
		return nil, err
	}
	if founded {
		return nil, fmt.Errorf("%s: %w", f.dir, node.ErrNotEmpty)
	}
	cfg.Folder = f.path(foundingDir)
	var tokens []string
	cfg.SaveToken = func(t node.RoleToken) error {
		tokens = append(tokens, f.Token(t.Principal))
		return writeSecret(f.Token(t.Principal), t.Token)
	}
	if err := errors.Join(os.MkdirAll(cfg.Folder, 0o700), f.resetFounding()); err != nil {
		return nil, err
	}
	made, err := node.PrepareRestore(cfg)
	if err != nil {
		f.discard(tokens)
		return nil, err
	}
	return made, f.finish(config)
}

// discard removes the files of a refused restore. If that fails, the next attempt overwrites them.
func (f *upFolder) discard(tokens []string) {
	for _, path := range append(tokens, f.Config(), f.path(".gitignore")) {
		_ = os.Remove(path)
	}
	_ = f.resetFounding()
	if left, _ := os.ReadDir(f.dir); len(left) == 1 { // beside other files it must stay; see resetFounding
		_ = os.Remove(f.path(foundingDir))
	}
}

// Join is [upFolder.Found] for a node that joins a cluster. The folder gets no share and no tokens. Join reuses the
// TLS key of an interrupted attempt with the same node name, because the join token may already be bound to that key.
func (f *upFolder) Join(ctx context.Context, config []byte, cfg node.Config) error {
	cfg.Folder, cfg.KeepDumpable = f.path(foundingDir), true
	cfg.AuditFile = filepath.Join(cfg.Folder, filepath.Base(cfg.AuditFile))
	if _, unusable := node.CheckFolder(cfg.Folder, cfg.Name); unusable != nil || node.Restoring(cfg.Folder) {
		if err := f.resetFounding(); err != nil {
			return err
		}
	}
	if _, err := node.Join(ctx, cfg); err != nil {
		return err
	}
	return f.finish(config)
}

// finish writes the configuration, and marks the folder as complete.
func (f *upFolder) finish(config []byte) error {
	if err := f.writeConfig(config); err != nil {
		return err
	}
	return f.commit()
}

func (f *upFolder) writeConfig(config []byte) error {
	ignore := wholefile.Replace(f.path(".gitignore"), 0o600, []byte("*\n")) // the folder is often in an application's repository
	return errors.Join(ignore, wholefile.Replace(f.Config(), 0o600, config))
}

// commit renames foundingDir to dataDir, which marks the folder as complete.
func (f *upFolder) commit() error {
	if err := os.Rename(f.path(foundingDir), f.path(dataDir)); err != nil {
		return err
	}
	return osfile.SyncFolder(f.lock)
}

// resetFounding removes the settings of an interrupted attempt, and its files in foundingDir. That folder itself stays: it tells
// [upFolder.Founded] that the files beside it are leftovers, which may be overwritten.
func (f *upFolder) resetFounding() error {
	if os.Remove(f.path(settingsFile)) == nil { // first, so that nothing resumes a half removed attempt
		if err := osfile.SyncFolder(f.lock); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(f.path(foundingDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(f.path(foundingDir), entry.Name())))
	}
	return err
}

// writeSecret writes a secret to path, and replaces any file there.
func writeSecret(path string, secret *securemem.Secret) error {
	file, err := wholefile.Overwrite(path, 0o600)
	if err != nil {
		return err
	}
	return commitSecret(file, secret)
}

// commitSecret writes a line straight from guarded memory, so that the node's heap gets no copy.
func commitSecret(file *wholefile.File, secret *securemem.Secret) (err error) {
	secret.Use(func(text []byte) { err = file.CommitWith(text, []byte("\n")) })
	return err
}

// Package folder owns the files that a node keeps on disk beside its logs: its identity, the addresses of
// its peers, its TLS key and certificate, and the encrypted keyring. DESIGN.md lists the files.
//
// [Create] and [Open] return a [Folder] and lock it, so that only one process uses it at a time. The lock
// ends with [Folder.Close] or with the process. Every write replaces a file atomically and is on disk when
// the method returns. [Inspect] reads the identity of a running node without the lock.
//
// The package sees no PII and no key but the node's TLS key; it gets the keyring as ciphertext.
// A Folder is safe for concurrent use.
package folder

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"cloakroom/cluster/disk"
)

// The names of the files and subfolders.
const (
	nodeFile        = "node.json"
	keyFile         = "node.key"
	certificateFile = "node.crt"
	apiFile         = "api.crt"
	keyringFile     = "keyring.age"
	foundingFile    = "founding.json"
	membersFile     = "members.json"
	removedFile     = "removed"
	sealFile        = "seal.json"
	countFile       = "count"
	historyFile     = "history"
	formerFile      = "former"
	stoppedFile     = "stopped"
	upgradeFile     = "upgrade.json"
	lockFile        = "lock"
	directoryDir    = "directory"
	shardsDir       = "shards"
	lostAndFound    = "lost+found" // not the node's: a new file system has it
)

var (
	// ErrTaken says that another process has locked the folder.
	ErrTaken = errors.New("another process runs on this folder")
	// ErrNone says that the folder holds no node.
	ErrNone = errors.New("no node was made in this folder")
	// ErrEmpty is the [ErrNone] of a folder that exists, and holds nothing else either.
	ErrEmpty = fmt.Errorf("the folder is empty: %w", ErrNone)
	// ErrExists says that the folder already holds a node.
	ErrExists = errors.New("a node is in this folder already")
	// ErrMissing says that the requested file is not in the folder.
	ErrMissing = errors.New("the folder does not have it")
	// ErrDamagedFile says that node.json, node.key or node.crt cannot be parsed.
	ErrDamagedFile = errors.New("the file is damaged")
)

// Folder is an open folder of a node.
type Folder struct {
	fs     disk.FS
	dir    string
	lock   io.Closer
	locked fs.FileInfo // the file of the lock; see Check
	seen   sync.Map    // the names of the files that Check has found

	mu     sync.Mutex // held while node.json is replaced
	closed bool
	node   atomic.Pointer[Node] // stored under mu, so that readers do not wait for the disk
}

// Create creates dir if necessary, locks it and writes node.json. It returns [ErrExists] if the folder
// already holds a node, and [ErrTaken] if it is locked.
func Create(fsys disk.FS, dir string, node Node) (*Folder, error) {
	node.Format = Format
	if err := node.check(); err != nil {
		return nil, fmt.Errorf("create folder %s: %w", dir, err)
	}
	if err := errors.Join(fsys.MkdirAll(dir), fsys.SyncDir(filepath.Dir(dir))); err != nil {
		return nil, fmt.Errorf("create folder: %w", err)
	}
	f, err := lockFolder(fsys, dir)
	if err != nil {
		return nil, fmt.Errorf("create folder %s: %w", dir, err)
	}
	_, err = f.read(nodeFile)
	if err == nil {
		err = ErrExists
	} else if errors.Is(err, ErrMissing) {
		err = f.save(node)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create folder %s: %w", dir, err), f.Close())
	}
	return f, nil
}

// Open locks the folder of a node and reads node.json. It returns [ErrNone] if there is no node, and
// [ErrTaken] if the folder is locked.
func Open(fsys disk.FS, dir string) (*Folder, error) {
	if err := checkHasNode(fsys, dir); err != nil {
		return nil, err
	}
	f, err := lockFolder(fsys, dir)
	if err != nil {
		return nil, fmt.Errorf("open folder %s: %w", dir, err)
	}
	node := new(Node)
	data, err := f.read(nodeFile)
	if err == nil {
		err = node.decode(data)
	}
	f.node.Store(node)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open folder %s: %s: %w", dir, nodeFile, err), f.Close())
	}
	return f, nil
}

func lockFolder(fsys disk.FS, dir string) (*Folder, error) {
	lock, err := fsys.Lock(filepath.Join(dir, lockFile))
	switch {
	case errors.Is(err, disk.ErrLocked):
		return nil, ErrTaken
	case err != nil:
		return nil, fmt.Errorf("lock: %w", err)
	}
	locked, err := fsys.Stat(filepath.Join(dir, lockFile))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock: %w", err), lock.Close())
	}
	return &Folder{fs: fsys, dir: dir, lock: lock, locked: locked}, nil
}

// Close releases the lock.
func (f *Folder) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil
	}
	f.closed = true
	return f.lock.Close()
}

// Dir returns the path of the folder.
func (f *Folder) Dir() string { return f.dir }

// Node returns the content of node.json. The caller must not modify its slices.
func (f *Folder) Node() Node { return *f.node.Load() }

// Update changes node.json and returns once the change is on disk. After an error [Folder.Node] returns the
// old content, although the new one may appear after a crash.
func (f *Folder) Update(change func(*Node)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := f.Node()
	change(&next)
	next.Format = f.Node().Format
	if err := next.check(); err != nil {
		return fmt.Errorf("change %s: %w", nodeFile, err)
	}
	return f.save(next)
}

// RaiseLevel sets the format of node.json for that cluster level, so that programs that do not know the level
// refuse the folder. It never lowers the format. The change is on disk when RaiseLevel returns.
func (f *Folder) RaiseLevel(level uint32) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := f.Node()
	next.Format = Format + int(level)
	if next.Format <= f.Node().Format {
		return nil
	}
	if err := next.check(); err != nil {
		return fmt.Errorf("change %s: %w", nodeFile, err)
	}
	return f.save(next)
}

// save writes node.json. The caller holds f.mu, or has not shared f yet.
func (f *Folder) save(node Node) error {
	data, err := node.encode()
	if err != nil {
		return err
	}
	if err := f.write(nodeFile, data); err != nil {
		return err
	}
	f.node.Store(&node)
	return nil
}

// DirectoryDir returns the folder for the logs of this node's replicas of the
// directory. It need not exist.
func (f *Folder) DirectoryDir() string { return filepath.Join(f.dir, directoryDir) }

// ShardsDir returns the folder for the logs of this node's replicas of shards. It
// need not exist.
func (f *Folder) ShardsDir() string { return filepath.Join(f.dir, shardsDir) }

// HistoryFile returns the file in which package cluster remembers the starts of this folder.
func (f *Folder) HistoryFile() string { return filepath.Join(f.dir, historyFile) }

// FormerFile returns the path of the list of former members whose leases have expired.
func (f *Folder) FormerFile() string { return filepath.Join(f.dir, formerFile) }

// StoppedFile returns the path of the record of the node's last orderly stop. It need not exist.
func (f *Folder) StoppedFile() string { return filepath.Join(f.dir, stoppedFile) }

// KeyringFile returns the path of the encrypted keyring. It need not exist.
func (f *Folder) KeyringFile() string { return filepath.Join(f.dir, keyringFile) }

// FS returns the file system that the folder is on.
func (f *Folder) FS() disk.FS { return f.fs }

// Key returns the node's TLS key, as PKCS #8 in PEM.
func (f *Folder) Key() ([]byte, error) { return f.read(keyFile) }

// SaveKey writes the TLS key. It returns [ErrExists] instead of replacing a key, because the directory
// identifies the node by it.
func (f *Folder) SaveKey(pem []byte) error {
	if _, err := f.read(keyFile); !errors.Is(err, ErrMissing) {
		return errors.Join(fmt.Errorf("save %s: %w", keyFile, ErrExists), err)
	}
	return f.write(keyFile, pem)
}

// Certificate returns the node's certificate and its root, in PEM.
func (f *Folder) Certificate() ([]byte, error) { return f.read(certificateFile) }

// SaveCertificate replaces the certificate.
func (f *Folder) SaveCertificate(pem []byte) error { return f.write(certificateFile, pem) }

// APICertificate returns the certificate under the API's P-256 root, and that root, PEM.
func (f *Folder) APICertificate() ([]byte, error) { return f.read(apiFile) }

// SaveAPICertificate replaces api.crt.
func (f *Folder) SaveAPICertificate(pem []byte) error { return f.write(apiFile, pem) }

// Keyring returns the encrypted keyring.
func (f *Folder) Keyring() ([]byte, error) { return f.read(keyringFile) }

// SaveKeyring replaces the encrypted keyring.
func (f *Folder) SaveKeyring(encrypted []byte) error { return f.write(keyringFile, encrypted) }

// Members returns the content of members.json, the node's saved list of members.
func (f *Folder) Members() ([]byte, error) { return f.read(membersFile) }

// SaveMembers replaces members.json.
func (f *Folder) SaveMembers(data []byte) error { return f.write(membersFile, data) }

// Seal returns the content of seal.json, the node's seal epoch and the order to seal that is in force.
func (f *Folder) Seal() ([]byte, error) { return f.read(sealFile) }

// SaveSeal replaces seal.json.
func (f *Folder) SaveSeal(data []byte) error { return f.write(sealFile, data) }

// Upgrade returns the content of upgrade.json, which says for how much longer this node holds the cluster's level.
func (f *Folder) Upgrade() ([]byte, error) { return f.read(upgradeFile) }

// SaveUpgrade replaces upgrade.json.
func (f *Folder) SaveUpgrade(data []byte) error { return f.write(upgradeFile, data) }

// Founding returns the content of founding.json, which 'node init' writes for the first start.
func (f *Folder) Founding() ([]byte, error) { return f.read(foundingFile) }

// SaveFounding writes founding.json.
func (f *Folder) SaveFounding(data []byte) error { return f.write(foundingFile, data) }

// RemoveFounding removes founding.json. A missing file is no error.
func (f *Folder) RemoveFounding() error { return f.remove(foundingFile) }

// Removed reports whether the folder has the file that records this node's removal. It returns true after a read error.
func (f *Folder) Removed() bool {
	_, err := f.read(removedFile)
	return !errors.Is(err, ErrMissing)
}

// MarkRemoved records that the cluster has removed this node.
func (f *Folder) MarkRemoved() error { return f.write(removedFile, nil) }

// MarkMember deletes the file that records this node's removal from the cluster, if there is one.
func (f *Folder) MarkMember() error {
	if !f.Removed() {
		return nil
	}
	return f.remove(removedFile)
}

// remove deletes a file durably.
func (f *Folder) remove(name string) error {
	if err := f.fs.Remove(filepath.Join(f.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	if err := f.fs.SyncDir(f.dir); err != nil {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return nil
}

// read returns the content of a file, or [ErrMissing] if it does not exist.
func (f *Folder) read(name string) ([]byte, error) {
	data, err := f.fs.ReadFile(filepath.Join(f.dir, name))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("read %s: %w", name, ErrMissing)
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return data, nil
}

// write replaces a file; it is on disk when write returns.
func (f *Folder) write(name string, data []byte) error {
	if err := disk.Replace(f.fs, filepath.Join(f.dir, name), data); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

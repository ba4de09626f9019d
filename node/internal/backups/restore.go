package backups

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/internal/backup"
	"cloakroom/node/audittrail"
	"cloakroom/node/folder"
	"cloakroom/securemem/keyring"
)

// Source is a backup to restore.
type Source struct {
	Name string // for errors
	Open func() (io.ReadCloser, error)
}

// File is a backup in a node's folder.
type File struct {
	*backup.Archive
	Name string // as given to Prepare, or the path
	path string
}

// Set is the backups of one restore.
type Set struct {
	Files  []File // the newest first
	Shards File   // the newest that has shards
	// OlderKeyrings are the keyring files of the backups that need an epoch which the newest lacks.
	OlderKeyrings [][]byte
	// TokenHashes has the SHA-256 of a new token for some of the roles of `cloakroom up`.
	TokenHashes map[string]directory.Digest
}

// tokensFile holds Set.TokenHashes, as JSON. Only the program that wrote it reads it.
const tokensFile = "tokens.json"

// Order says what [Prepare] makes.
type Order struct {
	FS           disk.FS
	Folder, Name string
	Sources      []Source
	Fingerprint  string // of the cluster; "" accepts any
	TokenHashes  map[string]directory.Digest
	Progress     func(done, of int) // may be nil
}

// Prepare checks backups and copies them into the empty folder of a new node. The caller closes the folder.
func Prepare(o Order) (f *folder.Folder, set *Set, err error) {
	f, err = folder.CreateForRestore(o.FS, o.Folder, func(dir string) (folder.Node, error) {
		files := make([]File, len(o.Sources))
		for i, source := range o.Sources {
			files[i] = File{Name: source.Name, path: filepath.Join(dir, fmt.Sprintf("%d.tar", i))}
			if err := o.copy(source, &files[i]); err != nil {
				return folder.Node{}, fmt.Errorf("%s: %w", source.Name, err)
			}
		}
		if set, err = newSet(files, o.TokenHashes); err != nil {
			return folder.Node{}, err
		}
		text, _ := json.Marshal(o.TokenHashes) // these types cannot fail
		return folder.Node{Name: o.Name, Cluster: folder.Cluster(set.Shards.Cluster)}, disk.Replace(o.FS, filepath.Join(dir, tokensFile), text)
	})
	return f, set, err
}

func (o *Order) copy(source Source, to *File) error {
	in, err := source.Open()
	if err != nil {
		return err
	}
	defer in.Close() //nolint:errcheck // it was only read
	var unusable error
	err = disk.ReplaceBy(o.FS, to.path, func(w io.Writer) error {
		to.Archive, unusable = backup.Read(io.TeeReader(in, w), o.Progress)
		return unusable
	})
	switch {
	case unusable != nil:
		return unusable
	case err == nil && o.Fingerprint != "" && to.Fingerprint() != o.Fingerprint:
		return fmt.Errorf("it is of another cluster, whose fingerprint is %s; --cluster wants the one that 'backup save' printed, and not a node's", to.Fingerprint())
	}
	return err
}

// newSet orders backups, and checks that they fit together.
func newSet(files []File, tokens map[string]directory.Digest) (*Set, error) {
	slices.SortFunc(files, func(a, b File) int { return b.Compare(a.Archive) })
	at := slices.IndexFunc(files, func(f File) bool { return f.Shards > 0 })
	if at < 0 {
		return nil, errors.New("no backup has shards: add one that was taken without --directory-only")
	}
	s, newest := &Set{Files: files, Shards: files[at], TokenHashes: tokens}, files[0]
	for i, f := range files[1:] {
		switch before := files[i]; {
		case f.Cluster != newest.Cluster || f.Fingerprint() != newest.Fingerprint():
			return nil, fmt.Errorf("%s and %s are of different clusters: name the backups of one", newest.Name, f.Name)
		case f.Recoveries == before.Recoveries && f.Lineage != before.Lineage:
			return nil, fmt.Errorf("%s and %s are of clusters that went on from different recoveries or restores, such as a drill: name the backups of one", before.Name, f.Name)
		}
	}
	if err := s.findOlderKeyrings(); err != nil {
		return nil, err
	}
	if len(tokens) > 0 && !newest.SinglePerson {
		return nil, errors.New("the backup is of a cluster with custodians: use 'cloakroom backup restore'")
	}
	return s, nil
}

// directories returns the newest backup of each lineage. Its ledger has every row of the older ones.
func (s *Set) directories() []File {
	return slices.CompactFunc(slices.Clone(s.Files), func(a, b File) bool { return a.Lineage == b.Lineage })
}

func (s *Set) findOlderKeyrings() error {
	newest, read := s.Files[0], append(s.directories(), s.Shards)
	if audit, ok := s.Audit(); ok {
		read = append(read, audit)
	}
	for _, f := range read {
		if f.Lowest >= newest.Oldest && f.Highest <= newest.Highest {
			continue
		}
		if f.KeyringHeader.Recovery.Recipient != newest.KeyringHeader.Recovery.Recipient {
			return fmt.Errorf("%s needs a key that %s no longer has, and opens with other shares: leave out one of them", f.Name, newest.Name)
		}
		s.OlderKeyrings = append(s.OlderKeyrings, f.Keyring)
	}
	return nil
}

// Load checks the backups in the folder of a node that has not finished its restore, and makes the newest
// one's keyring file the node's.
func Load(f *folder.Folder) (*Set, error) {
	entries, err := f.FS().ReadDir(f.RestoreDir())
	if err != nil {
		return nil, err
	}
	var files []File
	for _, entry := range entries {
		if path := filepath.Join(f.RestoreDir(), entry.Name()); strings.HasSuffix(path, ".tar") {
			a, err := ReadFile(f.FS(), path)
			if err != nil {
				return nil, err
			}
			files = append(files, File{a, path, path})
		}
	}
	var tokens map[string]directory.Digest
	text, err := f.FS().ReadFile(filepath.Join(f.RestoreDir(), tokensFile))
	if err == nil {
		err = json.Unmarshal(text, &tokens)
	}
	if err != nil {
		return nil, err
	}
	s, err := newSet(files, tokens)
	if err != nil {
		return nil, err
	}
	return s, f.SaveKeyring(s.Files[0].Keyring)
}

// ReadFile checks a backup file.
func ReadFile(fsys disk.FS, path string) (*backup.Archive, error) {
	file, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // it was only read
	a, err := backup.Read(file, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return a, nil
}

// Known returns the time of the newest backup, in Unix milliseconds.
func (s *Set) Known() int64 { return s.Files[0].Created }

// Check returns an error unless the keys in the backups have signed them.
func (s *Set) Check(ring *keyring.Keyring) error {
	if !s.Shards.SignedBy(ring) {
		return errForged
	}
	return nil
}

// Restore describes the set to package cluster.
func (s *Set) Restore(commands func(*directory.View) []directory.Command) *cluster.Restore {
	r := &cluster.Restore{Shards: s.Shards.path, Known: s.Known(), Commands: commands}
	for _, f := range s.directories() {
		r.Files = append(r.Files, f.path)
	}
	return r
}

// seekable lets a tar reader skip the parts that it does not need.
func seekable(file disk.File) io.Reader { return io.NewSectionReader(file, 0, math.MaxInt64) }

// OpenPart opens the snapshot of a group in a backup file. It implements cluster.Config.OpenBackup.
func OpenPart(fsys disk.FS, path string, id directory.ID, g directory.GroupID, ring *keyring.Keyring) (*cluster.BackupPart, error) {
	file, err := fsys.Open(path)
	if err != nil {
		return nil, fmt.Errorf("%v", err) // not wrapped: fs.ErrNotExist means that the backup lacks the group
	}
	part, err := backup.Find(seekable(file), g)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	r, err := backup.OpenPart(part, id, g, ring)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	h := r.Header()
	return &cluster.BackupPart{Reader: r, Closer: file, Generation: h.Generation, Index: h.Index, Term: h.Term, Subjects: int(h.Living)}, nil
}

// Audit returns the newest backup that has audit logs.
func (s *Set) Audit() (File, bool) {
	if at := slices.IndexFunc(s.Files, func(f File) bool { return f.Audit }); at >= 0 {
		return s.Files[at], true
	}
	return File{}, false
}

// RestoreAudit writes the audit logs beside the node's own, as the logs of removed nodes. It can be repeated.
func (s *Set) RestoreAudit(fsys disk.FS, auditFile string, ring *keyring.Keyring) error {
	from, ok := s.Audit()
	if !ok || auditFile == "" {
		return nil
	}
	file, err := fsys.Open(from.path)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // it was only read
	begun := map[string]bool{}
	return backup.WalkAudit(seekable(file), from.Cluster, ring, func(node string, number, _ int, data io.Reader) error {
		dir := audittrail.RemovedDir(auditFile, node)
		path, flags := filepath.Join(dir, fmt.Sprintf("restored.%d", number)), os.O_WRONLY|os.O_CREATE|os.O_APPEND
		if !begun[path] {
			begun[path], flags = true, flags|os.O_TRUNC
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		out, err := os.OpenFile(path, flags, 0o600)
		if err != nil {
			return err
		}
		_, err = io.Copy(out, data)
		return errors.Join(err, out.Sync(), out.Close(), disk.OS().SyncDir(dir), disk.OS().SyncDir(filepath.Dir(dir)))
	})
}

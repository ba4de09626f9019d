package backups

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/internal/backup"
	"cloakroom/node/folder"
	"cloakroom/node/internal/seal"
	"cloakroom/securemem/keyring"
)

// Input is a backup to restore.
type Input struct {
	Name string // for errors
	Open func() (io.ReadCloser, error)
}

// Set is the backups of one restore, in a node's folder. Each backup's Name is its file path, except in [Prepare].
type Set struct {
	*backup.Set
	// TokenHashes has the SHA-256 of a new bearer token for some of the roles of `cloakroom up`.
	TokenHashes map[string]directory.Digest
	AuditTime   int64 // when the newest piece was saved, in Unix milliseconds; only [Prepare] sets it
	HasLogs     bool  // RestoreAudit has written a file
	Choices
}

// Choices is what the operator has decided about the former cluster and the new one.
type Choices struct {
	RevokeOldTokens bool `json:"revoke_old_tokens"` // the new tokens replace those of the roles of `cloakroom up`
	OldDisksWiped   bool `json:"old_disks_wiped"`   // the disks of the former nodes are wiped or destroyed
	Nodes           int  `json:"nodes"`             // how many nodes the new cluster has, or 0
}

// choicesFile holds Set.Choices, as JSON. A restore that 0.5.0 has prepared lacks it.
const choicesFile = "choices.json"

// tokensFile holds Set.TokenHashes, as JSON. Only the program that wrote it reads it.
const tokensFile = "tokens.json"

// beforeFile holds Order.Before, if that is set.
const beforeFile = "before"

// Order says what [Prepare] makes.
type Order struct {
	FS           disk.FS
	Folder, Name string
	Sources      []Input
	Pieces       []backup.StoredPiece
	Before       time.Time // if set, take the shards from a backup completed before this time
	Fingerprint  string    // of the cluster; "" accepts any
	TokenHashes  map[string]directory.Digest
	Progress     func(done, of int) // may be nil
	Check        func(*Set) error   // may refuse the backups, or be nil
	Choices
}

// Prepare checks backups and copies them into the empty folder of a new node. The caller closes the folder.
func Prepare(o Order) (f *folder.Folder, set *Set, err error) {
	f, err = folder.CreateForRestore(o.FS, o.Folder, func(dir string) (folder.Node, error) {
		files := make([]*backup.Archive, len(o.Sources))
		for i, source := range o.Sources {
			if files[i], err = o.copy(source, dir); err != nil {
				return folder.Node{}, fmt.Errorf("%s: %w", source.Name, err)
			}
		}
		set, err = newSet(files, o.TokenHashes, o.Before)
		if err != nil {
			return folder.Node{}, err
		}
		if o.Check != nil {
			if err := o.Check(set); err != nil {
				return folder.Node{}, err
			}
		}
		if err := o.copyPieces(set, dir); err != nil {
			return folder.Node{}, err
		}
		if err := o.writeOptions(dir); err != nil {
			return folder.Node{}, err
		}
		return folder.Node{Name: o.Name, Cluster: folder.Cluster(set.People.Cluster)}, nil
	})
	return f, set, err
}

// writeOptions stores o.Before, o.TokenHashes and o.Choices in dir, for [Load].
func (o *Order) writeOptions(dir string) error {
	if !o.Before.IsZero() {
		before := []byte(o.Before.Format(time.RFC3339Nano))
		if err := disk.Replace(o.FS, filepath.Join(dir, beforeFile), before); err != nil {
			return err
		}
	}
	tokens, _ := json.Marshal(o.TokenHashes) // these types cannot fail
	choices, _ := json.Marshal(o.Choices)
	return errors.Join(
		disk.Replace(o.FS, filepath.Join(dir, tokensFile), tokens),
		disk.Replace(o.FS, filepath.Join(dir, choicesFile), choices),
	)
}

// copyName returns the name of a backup in the folder of a node that restores it. The name is the backup's hash. The
// cluster's directory records the path for each shard that is not loaded yet, so every node can tell backups apart.
func copyName(a *backup.Archive) string { return fmt.Sprintf("%x.tar", a.Hash[:]) }

var copyNames = regexp.MustCompile(`/[0-9a-f]{64}\.tar$`)

// IsCopyOfAnother reports whether path names a node's copy of another backup than a.
func IsCopyOfAnother(path string, a *backup.Archive) bool {
	return copyNames.MatchString(path) && filepath.Base(path) != copyName(a)
}

// copy copies a backup into dir, and checks it in the same pass.
func (o *Order) copy(source Input, dir string) (a *backup.Archive, err error) {
	path := filepath.Join(dir, "copy")
	in, err := source.Open()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	var unusable error
	err = disk.ReplaceBy(o.FS, path, func(w io.Writer) error {
		from, to := io.Pipe()
		var checking sync.WaitGroup
		checking.Go(func() { // hashes one piece while the next is copied; it ends with the pipe
			a, unusable = backup.Read(from, o.Progress)
			from.Close()
		})
		_, err := io.CopyBuffer(to, io.TeeReader(in, w), make([]byte, 256<<10))
		to.CloseWithError(err)
		checking.Wait()
		return unusable
	})
	if unusable != nil {
		return nil, unusable
	}
	if err != nil {
		return nil, err
	}
	a.Name = source.Name
	if err := a.CheckCluster(o.Fingerprint); err != nil {
		return nil, err
	}
	return a, o.FS.Rename(path, filepath.Join(dir, copyName(a)))
}

func newSet(files []*backup.Archive, tokens map[string]directory.Digest, before time.Time) (*Set, error) {
	if len(files) == 0 {
		return nil, backup.ErrNoPeople
	}
	s, err := backup.NewSetBefore(files, before)
	if err != nil {
		return nil, err
	}
	if len(tokens) > 0 && !s.Files[0].SinglePerson {
		return nil, errors.New("the backup is of a cluster with custodians: use 'cloakroom backup restore'")
	}
	return &Set{Set: s, TokenHashes: tokens}, nil
}

// Load checks the backups in the folder of a node that has not finished its restore, and makes the newest
// one's keyring file the node's. If this process has just checked them in [Prepare], Load reads only their manifests
// and headers. In both cases, each part is checked against its own signature when it is loaded.
func Load(f *folder.Folder, justChecked bool) (*Set, error) {
	entries, err := f.FS().ReadDir(f.RestoreDir())
	if err != nil {
		return nil, err
	}
	var files []*backup.Archive
	var pieces []backup.StoredPiece
	for _, entry := range entries {
		if path := filepath.Join(f.RestoreDir(), entry.Name()); strings.HasSuffix(path, ".tar") {
			a, err := readFile(f.FS(), path, justChecked)
			if err != nil {
				return nil, err
			}
			files = append(files, a)
		} else if p, ok := backup.ParsePiece(entry.Name()); ok {
			read := func() ([]byte, error) { return f.FS().ReadFile(path) }
			pieces = append(pieces, backup.StoredPiece{Piece: p, Read: read})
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
	var before time.Time
	if text, err = f.FS().ReadFile(filepath.Join(f.RestoreDir(), beforeFile)); err == nil {
		err = before.UnmarshalText(text)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	s, err := newSet(files, tokens, before)
	if err != nil {
		return nil, err
	}
	if text, err = f.FS().ReadFile(filepath.Join(f.RestoreDir(), choicesFile)); err == nil {
		err = json.Unmarshal(text, &s.Choices)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	s.Pieces = pieces
	return s, f.SaveKeyring(s.Files[0].Keyring)
}

// ReadFile checks a backup file.
func ReadFile(fsys disk.FS, path string) (*backup.Archive, error) { return readFile(fsys, path, false) }

func readFile(fsys disk.FS, path string, skim bool) (a *backup.Archive, _ error) {
	file, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if skim {
		a, err = backup.Skim(seekable(file))
	} else {
		a, err = backup.Read(file, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	a.Name = path
	return a, nil
}

// Check returns an error unless the keys in the backups have signed them.
func (s *Set) Check(ring *keyring.Keyring) error {
	if !s.People.SignedBy(ring) {
		return errForged
	}
	return nil
}

// Restore describes the set to package cluster.
func (s *Set) Restore(
	commands func(*directory.View) []directory.Command, amend func(*directory.Machine),
) *cluster.Restore {
	r := &cluster.Restore{
		Shards:   s.People.Name,
		Known:    s.Known(),
		Memory:   s.People.Memory(),
		Nodes:    s.Nodes,
		Shares:   seal.DirectoryRecovery(&s.Files[0].KeyringHeader.Recovery),
		Commands: commands,
		Amend:    amend,
	}
	for _, f := range s.Directories() {
		r.Files = append(r.Files, f.Name)
	}
	return r
}

// seekable lets a tar reader skip the parts that it does not need.
func seekable(file disk.File) io.ReadSeeker { return io.NewSectionReader(file, 0, math.MaxInt64) }

// OpenPart opens the snapshot of a group in a backup file. It implements cluster.Config.OpenBackup.
func OpenPart(
	fsys disk.FS, path string, id directory.ID, g directory.GroupID, ring *keyring.Keyring,
) (*cluster.BackupPart, error) {
	open := func() (io.ReadSeekCloser, error) {
		file, err := fsys.Open(path)
		return struct {
			io.ReadSeeker
			io.Closer
		}{seekable(file), file}, err
	}
	return OpenPartWith(open, id, g, ring)
}

// OpenPartWith is [OpenPart] for a backup that need not be a file.
func OpenPartWith(
	open func() (io.ReadSeekCloser, error), id directory.ID, g directory.GroupID, ring *keyring.Keyring,
) (*cluster.BackupPart, error) {
	file, err := open()
	if err != nil {
		return nil, fmt.Errorf("%v", err) // not wrapped: fs.ErrNotExist means that the backup lacks the group
	}
	part, err := backup.Find(file, g)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	r, err := backup.OpenPart(part, id, g, ring)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	h := r.Header()
	return &cluster.BackupPart{
		Reader:     r,
		Closer:     file,
		Generation: h.Generation,
		Index:      h.Index,
		Term:       h.Term,
		Subjects:   int(h.Living),
	}, nil
}

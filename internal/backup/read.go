package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/checksum"
	"cloakroom/securemem/keyring"
	"cloakroom/snapshot"
)

// Archive describes a backup whose hash and signature are right.
type Archive struct {
	Manifest
	ManifestText, Signature []byte
	Hash                    directory.Digest // SHA-256 of ManifestText; it identifies the backup
	Keyring                 []byte           // the keyring file
	KeyringHeader           keyring.FileHeader
	Size                    int64
	Subjects                uint64          // people in the shards who are not erased
	Index                   uint64          // log index of the directory's snapshot
	Lowest                  cloakroom.Epoch // the lowest key epoch that any part needs
	Name                    string          // for messages; the caller sets it

	shards []snapshot.Header
	visit  func(directory.GroupID, io.Reader) // see [ReadShards]
}

const (
	// HeaderBytes is how much of a backup's start [ReadHeader] needs.
	HeaderBytes = 4 * blockBytes
	maxEnding   = 64 << 10
)

// ReadHeader reads the header from the start of a backup. Only [Read] authenticates it.
func ReadHeader(start []byte) (Header, error) {
	return readHeader(tar.NewReader(bytes.NewReader(start)))
}

func readHeader(t *tar.Reader) (h Header, err error) {
	if file, err := t.Next(); err != nil || file.Name != headerName {
		return h, ErrFormat
	}
	text, err := io.ReadAll(io.LimitReader(t, HeaderBytes))
	if err != nil {
		return h, err
	}
	err = json.Unmarshal(text, &h) // sets the format even if another member has changed its type
	switch {
	case h.Format > Format || h.Level > directory.Level:
		return h, ErrNewer
	case err != nil || h.Format != Format || h.Shards < 0 || h.Shards > cloakroom.MaxShards:
		return h, ErrDamaged
	}
	return h, nil
}

// source counts and hashes a stream, and remembers its failure.
type source struct {
	from io.Reader
	sum  hash.Hash // may be nil
	size int64
	err  error
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.from.Read(p)
	if s.sum != nil {
		s.sum.Write(p[:n])
	}
	s.size += int64(n)
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}

// Read reads a backup to its end, and checks every byte. It needs no keys. progress may be nil. It gets
// the number of groups that were read, and their total. The error is one of this package, or that of r.
func Read(r io.Reader, progress func(done, of int)) (*Archive, error) {
	return new(Archive).read(r, progress)
}

// ReadShards is [Read] that also decrypts the snapshot of each shard of that cluster, and passes it to visit. unopened is the first
// error of those steps. The snapshots' own signatures are not checked, so trust what visit got only if both errors are nil
// and [Manifest.SignedBy] holds: the manifest has the hash of every byte.
func ReadShards(r io.Reader, cluster directory.ID, ring *keyring.Keyring, visit func(state io.Reader) error) (a *Archive, unopened, err error) {
	const chunkBytes = 1 << 20 // smaller chunks took a sixth longer
	chunks := bufio.NewWriterSize(nil, chunkBytes)
	buffered := bufio.NewReaderSize(nil, chunkBytes)
	a, err = (&Archive{visit: func(g directory.GroupID, part io.Reader) {
		from, to := io.Pipe()
		chunks.Reset(to)
		buffered.Reset(from)
		var hashing sync.WaitGroup
		// Reading hashes the file, which takes as long as the rest.
		hashing.Go(func() { // ends with the part, or when from is closed
			_, err := chunks.ReadFrom(part)
			flushErr := chunks.Flush() // the bytes before a read error are passed on too
			if err == nil {
				err = flushErr
			}
			to.CloseWithError(err)
		})
		plain, err := openPart(buffered, cluster, g, ring, true)
		if err == nil {
			err = visit(plain)
		}
		from.Close()
		hashing.Wait()
		if unopened == nil {
			unopened = err
		}
	}}).read(r, nil)
	return a, unopened, err
}

// Lacks reports whether a backup with shards was taken before the erasure e, and so does not include it.
func (a *Archive) Lacks(e *directory.Erasure) bool {
	s := &a.shards[e.Shard]
	return e.Generation > s.Generation || e.Generation == s.Generation && e.Index > s.Index
}

// PeopleBytes returns the size of the snapshots of the shards.
func (a *Archive) PeopleBytes() (n int64) {
	for _, s := range a.shards {
		n += snapshot.Size(s.Payload)
	}
	return n
}

// Memory estimates the record memory in which a node holds all shards. The mapped memory was 1.2 to 1.6 times the size of the
// snapshots, for records of 100 to 700 bytes with up to two indexed fields.
func (a *Archive) Memory() int64 { return a.PeopleBytes()*3/2 + 4<<20 }

func (a *Archive) read(r io.Reader, progress func(done, of int)) (*Archive, error) {
	src := &source{from: bufio.NewReaderSize(r, 256<<10), sum: checksum.New()}
	if progress == nil {
		progress = func(int, int) {}
	}
	h, err := a.readParts(tar.NewReader(src), progress)
	if err == nil {
		err = a.readEnding(src, h)
	}
	a.Size = src.size
	return a.result(src.err, err)
}

// Skim is [Read] that seeks past the content of the parts. It finds a file that is cut short or unsigned, but not
// every damage.
func Skim(r io.ReadSeeker) (*Archive, error) {
	src, a := &source{from: r}, new(Archive)
	t := tar.NewReader(struct {
		io.Reader
		io.Seeker
	}{src, r})
	h, err := a.readParts(t, func(int, int) {})
	if err == nil {
		a.Size, src.err = r.Seek(0, io.SeekCurrent)
		err = a.readManifest(t, h)
	}
	if err == nil {
		var end []byte
		end, err = ending(len(a.Keyring), a.ManifestText, a.Signature)
		a.Size += int64(len(end))
	}
	return a.result(src.err, err)
}

// result returns a, or else failure (an I/O error of the source), or else err translated into an error of this package.
func (a *Archive) result(failure, err error) (*Archive, error) {
	switch {
	case failure != nil:
		return nil, failure
	case err == nil:
		return a, nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return nil, ErrTruncated
	case errors.Is(err, ErrFormat), errors.Is(err, ErrNewer):
		return nil, err
	}
	return nil, ErrDamaged
}

// readParts reads up to the end of the keyring file. It accepts only the names of the format, in their order.
func (a *Archive) readParts(t *tar.Reader, progress func(done, of int)) (Header, error) {
	h, err := readHeader(t)
	for done := 0; err == nil; done++ {
		progress(min(done, h.Shards+1), h.Shards+1)
		var file *tar.Header
		if file, err = t.Next(); err != nil {
			break
		}
		g := directory.GroupID((done + 1) % (h.Shards + 1)) // the shards, and then the directory
		switch _, _, _, audit := ParseAuditName(file.Name); {
		case file.Typeflag != tar.TypeReg || len(file.PAXRecords) > 1: // the only valid PAX record is the size of a very large part
			err = ErrDamaged
		case done <= h.Shards && file.Name == PartName(g):
			err = a.readSnapshot(t, g)
		case done > h.Shards && audit:
			err = a.readSnapshot(t, auditGroup)
		case done > h.Shards && file.Name == keyringName && file.Size <= keyring.MaxFileBytes:
			a.Keyring, err = io.ReadAll(t)
			return h, err
		default:
			err = ErrDamaged
		}
	}
	return h, err
}

func (a *Archive) readSnapshot(part io.Reader, g directory.GroupID) error {
	start := make([]byte, blockBytes)
	if _, err := io.ReadFull(part, start); err != nil {
		return err
	}
	h, err := snapshot.ReadHeader(bytes.NewReader(start))
	a.Subjects += h.Living
	a.Lowest = min(cmp.Or(a.Lowest, h.Epoch), h.Epoch)
	if g != directory.DirectoryGroup && g != auditGroup {
		a.shards = append(a.shards, h)
		if a.visit != nil {
			a.visit(g, io.MultiReader(bytes.NewReader(start), part))
		}
	}
	if g == directory.DirectoryGroup {
		a.Index = h.Index
	} else if h.Lowest != 0 {
		a.Lowest = min(a.Lowest, h.Lowest)
	}
	return err
}

// readEnding reads the manifest and its signature, and compares the manifest with what came before.
func (a *Archive) readEnding(src *source, h Header) error {
	content := directory.Digest(src.sum.Sum(nil))
	end, err := io.ReadAll(io.LimitReader(src, maxEnding))
	if err != nil {
		return err
	}
	if err := a.readManifest(tar.NewReader(bytes.NewReader(end[min(len(end), padding(len(a.Keyring))):])), h); err != nil {
		return err
	}
	want, err := ending(len(a.Keyring), a.ManifestText, a.Signature)
	if len(end) < len(want) && bytes.HasPrefix(want, end) {
		return io.ErrUnexpectedEOF
	}
	if err != nil || !bytes.Equal(end, want) || a.Content != content {
		return ErrDamaged
	}
	return nil
}

// readManifest reads the last two files, and checks the signature.
func (a *Archive) readManifest(t *tar.Reader, h Header) (err error) {
	for _, into := range []*[]byte{&a.ManifestText, &a.Signature} {
		if _, err := t.Next(); err != nil {
			return err
		}
		if *into, err = io.ReadAll(io.LimitReader(t, maxEnding)); err != nil {
			return err
		}
	}
	m, err := OpenManifest(a.ManifestText, a.Signature)
	if err != nil || m.Header != h {
		return ErrDamaged
	}
	a.Manifest, a.Hash = *m, sha256.Sum256(a.ManifestText)
	a.KeyringHeader, err = keyring.ReadFileHeader(a.Keyring)
	return err
}

// Find returns a reader of the snapshot of a group, or [fs.ErrNotExist]. It skips the parts before it
// unread, if r can seek.
func Find(r io.Reader, g directory.GroupID) (io.Reader, error) {
	for t := tar.NewReader(r); ; {
		switch file, err := t.Next(); {
		case err == io.EOF:
			return nil, fs.ErrNotExist
		case err != nil:
			return nil, err
		case file.Name == PartName(g):
			return t, nil
		}
	}
}

// OpenPart decrypts the snapshot of a group of that cluster. The reader returns io.EOF only after it has
// checked the snapshot's own signature.
func OpenPart(part io.Reader, cluster directory.ID, g directory.GroupID, ring *keyring.Keyring) (*snapshot.Reader, error) {
	return openPart(part, cluster, g, ring, false)
}

func openPart(part io.Reader, cluster directory.ID, g directory.GroupID, ring *keyring.Keyring, skipSignature bool) (*snapshot.Reader, error) {
	var start bytes.Buffer
	h, err := snapshot.ReadHeader(io.TeeReader(part, &start))
	if err != nil {
		return nil, err
	}
	h.Cluster, h.Group = cluster, uint32(g)
	return snapshot.NewReader(io.MultiReader(&start, part), snapshot.Open{Want: h.Origin, Identity: ring.SnapshotIdentity, Verify: ring.VerifyNamed, SkipSignature: skipSignature})
}

// WalkAudit decrypts the pieces of the audit logs in a backup, and passes them to visit in order.
func WalkAudit(r io.Reader, cluster directory.ID, ring *keyring.Keyring, visit func(node string, file, piece int, data io.Reader) error) error {
	for t := tar.NewReader(r); ; {
		entry, err := t.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		node, file, piece, ok := ParseAuditName(entry.Name)
		if !ok {
			continue
		}
		data, err := OpenPart(t, cluster, auditGroup, ring)
		if err == nil {
			err = visit(node, file, piece, data)
		}
		if err != nil {
			return fmt.Errorf("audit log of %s: %w", node, err)
		}
	}
}

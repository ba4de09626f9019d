package backup

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"regexp"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/securemem/keyring"
	"cloakroom/snapshot"
)

// MaxPieceBytes bounds the stored size of a [Piece].
const MaxPieceBytes = 5 << 20

// Piece describes a range of bytes of one file of an audit log, which is stored beside the backups as a snapshot of its own.
// docs/reference/storage-format.md#pieces-of-audit-logs has the format.
type Piece struct {
	Node     string // the node that wrote the log
	Start    int64  // time of the file's first entry, in Unix seconds
	File     string // the file's id; it ends in "z" if the file is compressed
	Version  int    // rises if the node's file no longer has the bytes that were saved
	Epoch    cloakroom.Epoch
	From, To int64
	Tag      string // lets the cluster recognise the bytes just before To
}

// StoredPiece is a piece that can be read.
type StoredPiece struct {
	Piece
	Read   func() ([]byte, error)
	Folder PieceFolder // nil if nothing can replace the piece
}

// PieceFolder is a folder in which a running backup replaces pieces. Its values must be comparable.
type PieceFolder interface {
	List() ([]StoredPiece, error)
}

// ReadPieces yields the pieces in the order of [Piece.Compare]. It has read each, so Read only returns that result. If a piece
// has been deleted, ReadPieces continues with those pieces that its folder has now and that it has not yielded yet.
func ReadPieces(pieces []StoredPiece) iter.Seq[StoredPiece] {
	return func(yield func(StoredPiece) bool) {
		tried := map[Piece]bool{}
		for rest := SortPieces(slices.Clone(pieces)); len(rest) > 0; {
			p := rest[0]
			rest = rest[1:]
			if tried[p.Piece] {
				continue
			}
			tried[p.Piece] = true
			data, err := p.Read()
			if errors.Is(err, fs.ErrNotExist) && p.Folder != nil {
				now, _ := p.Folder.List() // without a list, the piece counts as missing
				if len(now) > 0 && !slices.ContainsFunc(now, func(q StoredPiece) bool { return q.Piece == p.Piece }) {
					rest = SortPieces(append(slices.DeleteFunc(rest, func(q StoredPiece) bool { return q.Folder == p.Folder }), now...))
					continue
				}
			}
			p.Read = func() ([]byte, error) { return data, err }
			if !yield(p) {
				return
			}
		}
	}
}

// Name returns the name under which the piece is stored.
func (p Piece) Name() string {
	return fmt.Sprintf("%s.%d.%s.%d.%d.%d-%d.%s.snap", p.Node, p.Start, p.File, p.Version, p.Epoch, p.From, p.To, p.Tag)
}

var pieceName = regexp.MustCompile(`^(.+)\.(\d+)\.([0-9a-f]{32}r?z?)\.(\d+)\.(\d+)\.(\d+)-(\d+)\.([0-9a-f]{16})\.snap$`)

// ParsePiece reverses [Piece.Name]. The node and the file of a valid piece are safe to use in a path.
func ParsePiece(name string) (p Piece, ok bool) {
	m := pieceName.FindStringSubmatch(name)
	if m == nil {
		return p, false
	}
	_, err := fmt.Sscan(strings.Join(m[1:], " "), &p.Node, &p.Start, &p.File, &p.Version, &p.Epoch, &p.From, &p.To, &p.Tag)
	return p, err == nil && cloakroom.ValidName(p.Node) && p.From < p.To && p.To-p.From < MaxPieceBytes && p.Name() == name
}

// Compare orders pieces by file, the newest first, and then by position. Of two that begin together, the longer comes first.
func (p Piece) Compare(q Piece) int {
	return cmp.Or(cmp.Compare(q.Start, p.Start), cmp.Compare(p.Node, q.Node), cmp.Compare(p.File, q.File), cmp.Compare(q.Version, p.Version),
		cmp.Compare(p.From, q.From), cmp.Compare(q.To, p.To), cmp.Compare(q.Epoch, p.Epoch))
}

// SortPieces sorts pieces by [Piece.Compare], and returns them.
func SortPieces(pieces []StoredPiece) []StoredPiece {
	slices.SortFunc(pieces, func(a, b StoredPiece) int { return a.Compare(b.Piece) })
	return pieces
}

// origin puts the node, the file and the position into the signed header, so that a renamed piece is refused.
func (p Piece) origin(cluster directory.ID) snapshot.Origin {
	sum := sha256.Sum256([]byte(p.Node + "/" + p.File))
	return snapshot.Origin{Cluster: cluster, Group: uint32(auditGroup), Generation: 1, Index: uint64(p.From), Term: binary.BigEndian.Uint64(sum[:])}
}

// Encrypt returns the stored form of a piece. created is a time in Unix milliseconds.
func (p Piece) Encrypt(data []byte, cluster directory.ID, created int64, ring *keyring.Keyring) ([]byte, error) {
	var out bytes.Buffer
	err := encryptAudit(&out, p.origin(cluster), created, data, ring)
	return out.Bytes(), err
}

func encryptAudit(dst io.Writer, origin snapshot.Origin, created int64, data []byte, ring *keyring.Keyring) error {
	epoch, recipient := ring.SnapshotRecipient()
	h := snapshot.Header{Origin: origin, Created: created, Epoch: epoch, Payload: int64(len(data))}
	encrypted, err := snapshot.NewWriter(dst, h, snapshot.Seal{Recipient: recipient, Sign: ring.SignNamed})
	if err != nil {
		return err
	}
	if _, err := encrypted.Write(data); err != nil {
		return err
	}
	return encrypted.Close()
}

// Decrypt returns the bytes of the log, after it has checked the piece's signature.
func (p StoredPiece) Decrypt(cluster directory.ID, ring *keyring.Keyring) ([]byte, error) {
	stored, err := p.Read()
	if err != nil {
		return nil, err
	}
	r, err := snapshot.NewReader(bytes.NewReader(stored), snapshot.Open{Want: p.origin(cluster), Identity: ring.SnapshotIdentity, Verify: ring.VerifyNamed})
	if err != nil {
		return nil, err
	}
	if r.Header().Payload != p.To-p.From {
		return nil, snapshot.ErrFormat
	}
	return io.ReadAll(r)
}

// StoredSize returns the length of the piece's stored form.
func (p Piece) StoredSize() int64 { return snapshot.Size(p.To - p.From) }

// Intact checks a stored piece with the public key that has signed a. In a piece of another epoch that names another
// key, it can check only the header and the length.
func (a *Archive) Intact(p Piece, stored []byte) bool {
	h, unread := snapshot.ReadHeader(bytes.NewReader(stored))
	signer, err := x509.ParseCertificate(a.Signer)
	if unread != nil || err != nil || h.Origin != p.origin(a.Cluster) || int64(len(stored)) != p.StoredSize() {
		return false
	}
	public, _ := signer.PublicKey.(ed25519.PublicKey)
	return snapshot.Signed(stored, func(key [8]byte, context string, message, sig []byte) bool {
		if key != keyring.KeyID(public) {
			return p.Epoch != a.Highest
		}
		return keyring.Verify(public, context, message, sig)
	})
}

// Holes describes each piece that is damaged, and each range that the pieces of a file leave out. It needs no shares.
func (a *Archive) Holes(pieces []StoredPiece) (holes []string) {
	ends := map[Piece]int64{}
	for p := range ReadPieces(pieces) {
		file := Piece{Node: p.Node, File: p.File, Version: p.Version}
		if p.From > ends[file] {
			holes = append(holes, fmt.Sprintf("the saved audit log of %s lacks %d bytes before the piece %s", p.Node, p.From-ends[file], p.Name()))
		}
		if stored, err := p.Read(); err != nil || !a.Intact(p.Piece, stored) {
			holes = append(holes, fmt.Sprintf("the saved audit log of %s has a piece that is damaged or cannot be read: %s", p.Node, p.Name()))
		}
		ends[file] = max(ends[file], p.To)
	}
	return holes
}

// HasKey reports whether the keyring of a has the key of that epoch.
func (a *Archive) HasKey(epoch cloakroom.Epoch) bool { return a.Oldest <= epoch && epoch <= a.Highest }

// SameShares reports whether the same shares open two backups.
func (a *Archive) SameShares(b *Archive) bool {
	return a.KeyringHeader.Recovery.Recipient == b.KeyringHeader.Recovery.Recipient
}

// Package backup defines the file that holds a backup: encrypted snapshots, the keyring file, and a signed
// manifest, in one tar archive.
//
// A node writes one with a [Writer]. [Read] checks a whole file without keys. [Find] and [WalkAudit] give access
// to its parts, and [OpenPart] decrypts one. All of them stream, and none writes a file. [NewSet] decides what
// a restore takes from several backups. DESIGN.md has the reasons.
package backup

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/securemem/keyring"
)

// Format 1 of a backup is a tar archive of regular files. docs/reference/storage-format.md#the-archive lists them.
// Manifest.Content covers every byte up to the end of keyring.age. The rest has exactly one encoding,
// and nothing may follow it.
const Format = 1

// The names of the parts.
const (
	headerName    = "backup.json"
	directoryName = "directory.snap"
	keyringName   = "keyring.age"
	manifestName  = "manifest.json"
	signatureName = "manifest.sig"
)

const (
	signatureContext = "backup"
	// signerName is the subject of the signer's certificate. No node can have a name with a space.
	signerName = "cloakroom backups"
	// auditGroup is the group in the snapshot header of a piece of an audit log.
	auditGroup directory.GroupID = math.MaxUint32
)

// The errors for a file that cannot be used. Each says what to do.
var (
	ErrFormat = errors.New("it is not a backup: name a file of `cloakroom backup save`")
	ErrNewer  = errors.New("a newer version of Cloakroom wrote it, after the cluster's level was raised, and this program is too old: " +
		"use the version that the nodes ran then, or a later one")
	ErrTruncated = errors.New("it is cut short: copy it again, or use another backup")
	ErrDamaged   = errors.New("it is damaged or was changed: copy it again, or use another backup")
)

// Header is what is known when a backup begins. It is not encrypted.
type Header struct {
	Format       int          `json:"format"`
	Level        uint32       `json:"level"`
	Cluster      directory.ID `json:"cluster"`
	Lineage      directory.ID `json:"lineage"`
	Recoveries   uint32       `json:"recoveries"` // how many recoveries and restores the directory has had
	Created      int64        `json:"created_ms"` // the backup has every change that was acknowledged before
	Began        uint64       `json:"began"`      // the directory's epoch when the backup began
	Shards       int          `json:"shards"`     // 0 in a backup of the directory alone
	Audit        bool         `json:"audit"`
	SinglePerson bool         `json:"single_person"`

	// Release 0.3.0 neither writes nor reads the members below.

	Restarts     uint64 `json:"restarts,omitempty"`   // how often any shard has begun a new generation
	Loss         bool   `json:"loss,omitempty"`       // a shard has a loss that nobody has accepted
	UnknownSince int64  `json:"unknown_ms,omitempty"` // after an unaccepted restore: erasures since then are unknown
}

// NewHeader describes a backup with shards that begins at a time in Unix milliseconds.
func NewHeader(view *directory.View, at int64) Header {
	h := Header{Level: view.Settings.Level, Cluster: view.ClusterID, Lineage: view.Lineage.ID, Recoveries: view.Lineage.Serial,
		Created: at, Began: view.Epoch, Shards: len(view.Shards), SinglePerson: view.Settings.SinglePerson, Restarts: view.Restarts()}
	h.Loss = slices.ContainsFunc(view.Shards, func(s directory.ShardInfo) bool { return s.Loss != nil })
	if view.AwaitsAcceptance() {
		h.UnknownSince = view.Restore.Known
	}
	return h
}

// Manifest is the signed description of a backup.
type Manifest struct {
	Header
	KeyringVersion uint64 `json:"keyring_version"`
	// Oldest and Highest bound the key epochs in the keyring.
	Oldest  cloakroom.Epoch `json:"oldest_epoch"`
	Highest cloakroom.Epoch `json:"highest_epoch"`

	// Indexes has, for each group, a log index up to which the backup has every entry. Overwrites counts the writes to stored people
	// that the node has applied in that Incarnation. 0.4.0 neither writes nor reads these three.
	Indexes     []uint64 `json:"indexes,omitempty"`
	Overwrites  uint64   `json:"overwrites,omitempty"`
	Incarnation string   `json:"incarnation,omitempty"`
	// Budgets has the windows, in seconds, of the budgets for changes and erasures that principals had reached.
	// 0.5.0 neither writes nor reads it.
	Budgets []uint32 `json:"budgets,omitempty"`
	// Starts and RestoredFrom place the backup in the history of its cluster. 0.5.0 neither writes nor reads them.
	Starts       directory.Starts  `json:"starts,omitempty"`
	RestoredFrom *directory.Origin `json:"restored_from,omitempty"`
	// Restores is [directory.View.Restores]. 0.11.0 neither writes nor reads it.
	Restores directory.RestoreHistory `json:"restores,omitzero"`
	// Setup has the settings of a node that `cloakroom up` runs. 0.6.0 neither writes nor reads it.
	Setup map[string]string `json:"setup,omitempty"`

	AuditGaps []string         `json:"audit_gaps,omitempty"` // nodes whose audit logs are incomplete
	Content   directory.Digest `json:"content"`              // SHA-256
	CA        []byte           `json:"ca"`                   // the cluster's CA key, as a SubjectPublicKeyInfo
	Signer    []byte           `json:"signer"`               // a certificate of the signing key under CA, in DER
}

// Fingerprint returns the fingerprint of the cluster that signed the manifest.
func (m *Manifest) Fingerprint() string { return cert.Fingerprint(sha256.Sum256(m.CA)) }

// SignedBy reports whether the manifest is signed under the CA key of ring.
func (m *Manifest) SignedBy(ring *keyring.Keyring) bool {
	ca, err := x509.ParsePKIXPublicKey(m.CA)
	return err == nil && ring.CAPublicKey().Equal(ca)
}

// OpenManifest checks a manifest against the keys that it names itself. Anybody can make such a manifest,
// so the caller must compare its fingerprint too.
func OpenManifest(text, signature []byte) (*Manifest, error) {
	var m Manifest
	if json.Unmarshal(text, &m) != nil {
		return nil, ErrDamaged
	}
	key, _ := x509.ParsePKIXPublicKey(m.CA)
	ca, _ := key.(ed25519.PublicKey)
	signer, err := x509.ParseCertificate(m.Signer)
	if ca == nil || err != nil || signer.Subject.CommonName != signerName || !ed25519.Verify(ca, signer.RawTBSCertificate, signer.Signature) {
		return nil, ErrDamaged
	}
	if public, _ := signer.PublicKey.(ed25519.PublicKey); !keyring.Verify(public, signatureContext, text, signature) {
		return nil, ErrDamaged
	}
	return &m, nil
}

// PartName returns the name of the snapshot of a group.
func PartName(g directory.GroupID) string {
	if shard, ok := g.Shard(); ok {
		return fmt.Sprintf("shard-%d.snap", shard)
	}
	return directoryName
}

func auditName(node string, file, piece int) string {
	return fmt.Sprintf("audit/%s/%d-%d.snap", node, file, piece)
}

// ParseAuditName parses the name of a piece of an audit log. A valid node is safe to use in a path.
func ParseAuditName(name string) (node string, file, piece int, ok bool) {
	node, rest, _ := strings.Cut(strings.TrimPrefix(name, "audit/"), "/")
	_, err := fmt.Sscanf(rest, "%d-%d.snap", &file, &piece)
	return node, file, piece, err == nil && cloakroom.ValidName(node) && file >= 0 && piece >= 0 && name == auditName(node, file, piece)
}

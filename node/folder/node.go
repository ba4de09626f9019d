package folder

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"cloakroom/internal/feature"
)

// The formats of node.json: one JSON object with the members of [Node] and no others.
// The number is the cluster's level plus one, and is all that differs. It keeps a program
// from opening a folder whose logs have a level that the program does not know.
const (
	Format        = 1 // format for cluster level 0, and before the node has joined
	restoreFormat = 3 // the first that has [Node.Restoring]
	lastFormat    = Format + feature.Newest
)

// maxNodeBytes bounds node.json.
const maxNodeBytes = 1 << 20

// MaxPeers bounds the addresses of peers that are remembered.
const MaxPeers = 64

// Cluster is a cluster id; its text form is hex.
type Cluster [16]byte

// MarshalText returns 32 hex digits.
func (c Cluster) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, c[:]), nil }

// UnmarshalText reads what MarshalText wrote.
func (c *Cluster) UnmarshalText(text []byte) error {
	if len(text) != 2*len(c) {
		return errors.New("a cluster id has 32 hex digits")
	}
	if _, err := hex.Decode(c[:], text); err != nil {
		return errors.New("a cluster id has 32 hex digits")
	}
	return nil
}

// Node is the content of node.json. None of it is secret.
type Node struct {
	Format  int     `json:"format"`
	Cluster Cluster `json:"cluster"` // zero: it has not joined one yet
	Name    string  `json:"name"`
	// Boot is the number of the latest start. It is on disk before the cluster port opens. The directory
	// remembers the highest number it has seen, so a number that is not higher exposes a copied or
	// rolled-back folder.
	Boot uint64 `json:"boot"`
	// DirectoryBoot is the latest Boot with which the directory's log was opened, or 0. It is on disk
	// before the directory learns of that start, and the next start has a higher number. A log that knows
	// only lower numbers was restored from a copy.
	DirectoryBoot uint64 `json:"directory_boot,omitempty"`
	// SealEpoch is always 0, because older releases give no keys to a node with another. See seal.json.
	SealEpoch uint64 `json:"seal_epoch"`
	// Peers are the cluster addresses to try first. The directory is authoritative.
	Peers []string `json:"peers,omitempty"`
	// CA holds the cluster's root certificates in DER, concatenated, the current one first. It is empty if
	// the node has not joined, or is founding a cluster.
	CA []byte `json:"ca,omitempty"`
	// Restoring says that the node has yet to load every shard from the backups in its folder.
	Restoring bool `json:"restoring,omitempty"`
}

// Joined reports whether the node belongs to a cluster.
func (n *Node) Joined() bool { return n.Cluster != Cluster{} }

func (n *Node) check() error {
	var faults []error
	if n.Format < Format || n.Format > lastFormat {
		faults = append(faults, fmt.Errorf("format %d is not known to this version: want %d to %d", n.Format, Format, lastFormat))
	}
	if n.Name == "" {
		faults = append(faults, errors.New("the name of the node is missing"))
	}
	if len(n.Peers) > MaxPeers {
		faults = append(faults, fmt.Errorf("%d peers: want at most %d", len(n.Peers), MaxPeers))
	}
	return errors.Join(faults...)
}

// levelError says that a folder has a level that this program lacks, and what to do.
func levelError(level int) error {
	return fmt.Errorf("the cluster's level was raised to %d, and this program is too old, "+
		"because it knows no level above %d: install the newer program again. "+
		"The only way back to a lower level is to restore a backup from before", level, feature.Newest)
}

func (n *Node) encode() ([]byte, error) {
	data, err := json.MarshalIndent(n, "", "  ")
	if err == nil && len(data) >= maxNodeBytes {
		err = errors.New("too large")
	}
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", nodeFile, err)
	}
	return append(data, '\n'), nil
}

func (n *Node) decode(data []byte) error {
	*n = Node{}
	if len(data) > maxNodeBytes {
		return errors.New("too large")
	}
	if !json.Valid(data) {
		return fmt.Errorf("not readable: %w", ErrDamagedFile)
	}
	var head struct{ Format int } // a newer format may have members that this program does not know
	if json.Unmarshal(data, &head) == nil && head.Format > lastFormat {
		return fmt.Errorf("format %d is not known to this version: %w", head.Format, levelError(head.Format-Format))
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(n); err != nil {
		return fmt.Errorf("not readable: %w", err)
	}
	return n.check()
}

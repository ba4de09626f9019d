package node

import (
	"fmt"
	"io"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/snapshot"
)

// sealBatch and openBatch look up n.records at each call, because the cluster port opens before the
// node has its keys.
func (n *Node) sealBatch(dst []byte, group, generation uint32, batch []byte) ([]byte, error) {
	return n.records.SealBatch(dst, group, generation, batch)
}

func (n *Node) openBatch(dst []byte, group, generation uint32, sealed []byte) ([]byte, error) {
	return n.records.OpenBatch(dst, group, generation, sealed)
}

// signLog returns the MAC of a log checksum.
func (n *Node) signLog(sum [32]byte) (signed [32]byte) {
	n.keys.LogMAC(&signed, &sum)
	return signed
}

// sealDirectory and openDirectory encrypt and decrypt the commands in the directory's log, both in
// memory and on disk.
func (n *Node) sealDirectory(dst []byte, group, generation uint32, command []byte) ([]byte, error) {
	return n.keys.SealDirectory(dst, group, generation, command)
}

func (n *Node) openDirectory(dst []byte, group, generation uint32, sealed []byte) ([]byte, error) {
	return n.keys.OpenDirectory(dst, group, generation, sealed)
}

// A replica that is new or far behind gets its group's state as a snapshot. The records in it are already
// encrypted. The snapshot is also encrypted as a whole, to the epoch's snapshot identity, and signed. So the
// receiver knows that a node with the cluster's keys sent it, and an eavesdropper learns no storage token.

// sealSnapshot returns a writer that encrypts and signs a snapshot for another replica.
func (n *Node) sealSnapshot(w io.Writer, at cluster.SnapshotInfo) (io.WriteCloser, error) {
	origin, err := n.originOf(at)
	if err != nil {
		return nil, err
	}
	epoch, recipient := n.keys.SnapshotRecipient()
	h := snapshot.Header{Origin: origin, Created: n.cfg.Now().UnixMilli(), Epoch: epoch, Payload: at.Payload}
	if origin.Group != 0 { // the directory holds no records
		h.Lowest, h.Highest = n.keys.Epochs()
	}
	if counted, ok := at.View.(interface {
		Counts() (records, living, erased uint64)
	}); ok {
		h.Records, h.Living, h.Erased = counted.Counts()
	}
	sealed, err := snapshot.NewWriter(w, h, snapshot.Seal{Recipient: recipient, Sign: n.keys.SignNamed})
	if err != nil {
		return nil, err
	}
	return sealed, nil
}

// openSnapshot returns a reader that decrypts a snapshot from another replica. The reader returns
// io.EOF only after it has verified the signature.
func (n *Node) openSnapshot(r io.Reader, at cluster.SnapshotInfo) (io.Reader, error) {
	origin, err := n.originOf(at)
	if err != nil {
		return nil, err
	}
	opened, err := snapshot.NewReader(r, snapshot.Open{
		Want: origin, Identity: n.keys.SnapshotIdentity, Verify: n.keys.VerifyNamed,
	})
	if err != nil {
		return nil, err
	}
	return &countingReader{opened, &n.installed}, nil
}

// countingReader increments count once, when its reader returns io.EOF. For a snapshot, that means
// that the signature is valid.
type countingReader struct {
	io.Reader
	count *atomic.Uint64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	if err == io.EOF && c.count != nil {
		c.count.Add(1)
		c.count = nil // Read may return EOF again
	}
	return n, err
}

// originOf converts at to a snapshot.Origin.
func (n *Node) originOf(at cluster.SnapshotInfo) (snapshot.Origin, error) {
	for g := range directory.GroupID(1 + cloakroom.MaxShards) {
		if g.String() == at.Group {
			return snapshot.Origin{Cluster: n.entry.ClusterID(), Group: uint32(g), Generation: at.Generation, Index: at.Index, Term: at.Term}, nil
		}
	}
	return snapshot.Origin{}, fmt.Errorf("snapshot of %q, which is no group", at.Group)
}

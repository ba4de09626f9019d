package backups

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"

	"cloakroom"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/snapshot"
)

// tagBytes is how many bytes before the end of a piece its tag covers. They include the chain hash of a line that ends
// there.
const tagBytes = 128

// ListAudit lists the files of the audit logs.
func (s *Saver) ListAudit(ctx context.Context) (list sysapi.AuditFileList) {
	list = s.Trail.Files(ctx)
	list.Epoch, _ = s.Keys.Keyring().SnapshotRecipient()
	list.Lowest, _ = s.Keys.Keyring().Epochs()
	return list
}

// TakeAudit encrypts and signs the next range of bytes of an audit file, as a [backup.Piece]. If order.Tag shows that
// the caller's saved bytes end differently from those in the file, the result has only Differs set.
func (s *Saver) TakeAudit(ctx context.Context, order sysapi.AuditPieceOrder) (sysapi.EncryptedAuditPiece, error) {
	var piece sysapi.EncryptedAuditPiece
	f := &order.File
	ring := s.Keys.Keyring()
	if order.From < 0 || order.Saved < order.From || order.Saved-order.From > 1<<20 || f.Size <= order.Saved {
		return piece, cloakroom.Because(cloakroom.ErrMalformed,
			"saved must be below the file's size, and at most 1 MiB after from")
	}
	offset := max(order.From-tagBytes, 0)
	data, err := s.Trail.ReadFile(ctx, f, offset)
	if err != nil {
		return piece, err
	}
	tag := func(end int64) string { // keyed, because the caller could otherwise guess the log byte by byte
		var sum [32]byte
		covered := data[max(end-tagBytes-offset, 0) : end-offset]
		ring.RequestMAC(&sum, "backup/audit", fmt.Append(nil, f.ID(), end), covered)
		return hex.EncodeToString(sum[:8])
	}
	piece.To = min(offset+int64(len(data)), f.Size)
	if piece.To <= order.Saved {
		return piece, cloakroom.Because(cloakroom.ErrConflict, "the audit file was cut short meanwhile")
	}
	if order.Saved > 0 && tag(order.Saved) != order.Tag {
		return sysapi.EncryptedAuditPiece{Differs: true}, nil
	}
	piece.Tag = tag(piece.To)
	piece.Data, err = backup.Piece{Node: cmp.Or(f.Removed, f.Node), File: f.ID(), From: order.From}.
		Encrypt(data[order.From-offset:piece.To-offset], s.Node.ClusterID, s.Node.Cluster.Now().UnixMilli(), ring)
	if epoch, _ := ring.SnapshotRecipient(); epoch != order.Epoch {
		return sysapi.EncryptedAuditPiece{}, cloakroom.Because(cloakroom.ErrConflict, "the keys changed meanwhile")
	}
	return piece, err
}

// ReturnAudit checks the signature of a [backup.Piece] of a lost node's log, and adds its entries to this node's copy
// of that log. last says that no further piece of the log follows.
func (s *Saver) ReturnAudit(ctx context.Context, p backup.Piece, body io.Reader, last bool) error {
	data, _, err := s.decryptPiece(p, body)
	if err != nil {
		return err
	}
	return s.Trail.StoreReturned(ctx, p.Node, p.File, p.From, data, last)
}

// RewrapAudit checks the signature of a [backup.Piece], and returns it under the current key, of that epoch.
func (s *Saver) RewrapAudit(p backup.Piece, body io.Reader, epoch cloakroom.Epoch) ([]byte, error) {
	data, created, err := s.decryptPiece(p, body)
	if err != nil {
		return nil, err
	}
	ring := s.Keys.Keyring()
	stored, err := p.Encrypt(data, s.Node.ClusterID, created, ring)
	if current, _ := ring.SnapshotRecipient(); current != epoch {
		return nil, cloakroom.Because(cloakroom.ErrConflict, "the keys changed meanwhile")
	}
	return stored, err
}

// decryptPiece returns the bytes of the log that a stored piece has, and when it was saved, in Unix milliseconds.
func (s *Saver) decryptPiece(p backup.Piece, body io.Reader) (data []byte, created int64, _ error) {
	stored, err := io.ReadAll(io.LimitReader(body, backup.MaxPieceBytes))
	if err != nil {
		return nil, 0, err
	}
	piece := backup.StoredPiece{Piece: p, Read: func() ([]byte, error) { return stored, nil }}
	data, err = piece.Decrypt(s.Node.ClusterID, s.Keys.Keyring())
	if err != nil {
		return nil, 0, cloakroom.Because(cloakroom.ErrMalformed,
			"the piece is damaged, renamed, of another cluster, or under a retired key")
	}
	header, err := snapshot.ReadHeader(bytes.NewReader(stored))
	return data, header.Created, err
}
